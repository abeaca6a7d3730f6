/** Runs wrangler against the cluster, in an empty home folder and with all reporting off. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, resolve } from "node:path";
import { ACCOUNT, api, token } from "./rest-api.ts";
import { temporaryFolder } from "./temporary-folder.ts";

const MANIFEST = createRequire(import.meta.url).resolve("wrangler/package.json");
/** What the `wrangler` command would start in a second process. */
export const WRANGLER = join(dirname(MANIFEST), "wrangler-dist/cli.js");
/** Ends a running wrangler with this process, before its home folder is removed. */
const exiting = new AbortController();
process.on("exit", () => exiting.abort());
const home = temporaryFolder();

/** Only the authority of `--https` is inherited, so that no real login or proxy of the developer takes part. */
export const WRANGLER_ENVIRONMENT = {
  HOME: home,
  XDG_CONFIG_HOME: home,
  TMPDIR: home,
  NODE_COMPILE_CACHE: resolve(import.meta.dirname, "../../../../.cache/compile"),
  NODE_EXTRA_CA_CERTS: process.env["NODE_EXTRA_CA_CERTS"],
  CI: "1",
  NO_COLOR: "1",
  CLOUDFLARE_API_BASE_URL: api,
  CLOUDFLARE_ACCOUNT_ID: ACCOUNT,
  WRANGLER_SEND_METRICS: "false",
  WRANGLER_SEND_ERROR_REPORTS: "false",
  // The banner checks for updates.
  WRANGLER_HIDE_BANNER: "true",
};

// After an unexpected error wrangler checks for updates anyway, unless it has just done so.
mkdirSync(join(home, "update-check"));
file("update-check/wrangler-latest.json", { latest: null, lastUpdate: Date.now() });

/** Writes bytes or JSON to wrangler's working directory, and returns the name. */
export function file(name: string, content: unknown): string {
  writeFileSync(join(home, name), Buffer.isBuffer(content) ? content : JSON.stringify(content));
  return name;
}

interface Outcome {
  readonly failed: boolean;
  readonly stdout: Buffer;
  /** Standard output and standard error. */
  readonly output: string;
}

/** Runs `wrangler kv` with these arguments. */
export function attempt(words: readonly string[], apiToken = token): Promise<Outcome> {
  const env = { ...WRANGLER_ENVIRONMENT, CLOUDFLARE_API_TOKEN: apiToken };
  const options = {
    cwd: home,
    env,
    encoding: "buffer",
    timeout: 200_000,
    signal: exiting.signal,
    maxBuffer: 2 ** 26,
  } as const;
  return new Promise((done) => {
    execFile(process.execPath, [WRANGLER, "kv", ...words], options, (error, stdout, stderr) =>
      done({ failed: error !== null, stdout, output: `${stdout}${stderr}` }),
    ).stdin?.end();
  });
}

/** The standard output of a command that must succeed. */
export async function wrangler(...words: string[]): Promise<Buffer> {
  const { failed, stdout, output } = await attempt(words);
  assert.ok(!failed, `wrangler kv ${words.slice(0, 2).join(" ")}: ${output}`);
  return stdout;
}
