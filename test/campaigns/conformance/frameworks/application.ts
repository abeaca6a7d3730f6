/** An application in a folder of its own, which a framework's real commands build and serve. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { buildSync } from "esbuild";
import { freePorts } from "../../../support/harness/ports.ts";
import { until } from "../adapters/setup.ts";

export const CONFORMANCE = resolve(import.meta.dirname, "..");
export const ROOT = resolve(CONFORMANCE, "../../..");
const NODE = process.execPath;
/** Ends a build that hangs, and a server that is left over. */
const PROCESS_TIMEOUT_MS = 290_000;
const ENV = {
  ...process.env,
  NEXT_TELEMETRY_DISABLED: "1",
  // Otherwise Next.js may rewrite the lockfile with data from a registry.
  NEXT_IGNORE_INCORRECT_LOCKFILE: "1",
  NO_COLOR: "1",
};
const ENTRY_POINTS = {
  client: "src/client/client.ts",
  coalesce: "src/client/coalesce/coalesce.ts",
  "rate-limit": "src/client/coordination/rate-limit.ts",
  unstorage: "src/adapters/unstorage.ts",
};

/** Texts by path. */
export type Files = Readonly<Record<string, string>>;

/** The text under a heading of a guide. */
export function sectionOf(guide: string, heading: string): string {
  const sections = readFileSync(join(ROOT, "docs/guides", guide), "utf8").split(/^#+ /m);
  const section = sections.find((each) => each.startsWith(`${heading}\n`));
  assert(section, `${guide} has no heading "${heading}"`);
  return section;
}

/** The examples whose first line is a comment with their path. */
export function filesIn(section: string): Files {
  const blocks = section.matchAll(/^```\w+\n\/\/ (\S+)\n(.*?)^```$/gms);
  return Object.fromEntries([...blocks].map(([, path, text]) => [path, text]));
}

/** Returns its folder, which is removed at exit. It lies where the frameworks resolve, and has `gyre-client` installed. */
export function createApplication(files: Files): string {
  mkdirSync(join(CONFORMANCE, ".cache"), { recursive: true });
  const folder = mkdtempSync(join(CONFORMANCE, ".cache/app-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
  const exports = { ".": "./client.js", "./*": "./*.js" };
  const manifest = { name: "gyre-client", version: "0.0.0", type: "module", exports };
  const all = {
    "package.json": '{ "type": "module" }',
    "node_modules/gyre-client/package.json": JSON.stringify(manifest),
    ...files,
  };
  for (const [path, text] of Object.entries(all)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  buildSync({
    absWorkingDir: ROOT,
    entryPoints: ENTRY_POINTS,
    outdir: join(folder, "node_modules/gyre-client"),
    bundle: true,
    splitting: true,
    format: "esm",
  });
  return folder;
}

/** Runs a script to its end. @throws if it fails, after printing its output. */
export async function run(cwd: string, args: readonly string[]): Promise<void> {
  const options = { cwd, env: ENV, timeout: PROCESS_TIMEOUT_MS };
  await promisify(execFile)(NODE, args, options).catch((cause) => {
    console.error(`${cause.stdout}${cause.stderr}`);
    throw new Error(`${args.join(" ")} failed`, { cause });
  });
}

/** Starts a script that listens on `HOST` and `PORT`, until this process exits. Returns its URL. */
export async function start(cwd: string, args: readonly string[], more = {}): Promise<string> {
  const [port] = await freePorts(1);
  const env = { ...ENV, ...more, HOST: "127.0.0.1", PORT: String(port) };
  const server = spawn(NODE, args, {
    cwd,
    env,
    stdio: ["ignore", "ignore", "inherit"],
    timeout: PROCESS_TIMEOUT_MS,
  });
  process.prependListener("exit", () => server.kill("SIGKILL"));
  const url = `http://127.0.0.1:${port}`;
  await until(() => {
    assert.equal(server.exitCode, null, "The server has ended");
    return fetch(`${url}/no-such-page`).catch(() => false);
  });
  return url;
}

export async function textAt(url: string): Promise<string> {
  const response = await fetch(url);
  assert.equal(response.status, 200, url);
  return await response.text();
}
