/** Runs the examples of docs/guides/cloudflare.md in order, and with them the Worker of deploy/workerd/. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { withSources } from "../../../support/entry-points.ts";
import { check, finish } from "../harness.ts";
import { assertExpiry, nowSeconds } from "./fixtures.ts";
import { listKeys, token, url } from "./rest-api.ts";
import { startWorkerd } from "./workerd.ts";
import { WRANGLER, WRANGLER_ENVIRONMENT } from "./wrangler.ts";

const ROOT = resolve(import.meta.dirname, "../../../..");
const SECTIONS = readFileSync(join(ROOT, "docs/guides/cloudflare.md"), "utf8").split(/^#+ /m);
const cwd = WRANGLER_ENVIRONMENT.HOME;
const env = { ...WRANGLER_ENVIRONMENT, PATH: process.env["PATH"], GYRE_TOKEN: token };

/** Points an example at the cluster. It must name the node, because a client's default is Cloudflare itself. */
function here(text: string): string {
  assert.match(text, /127\.0\.0\.1:7070/);
  return text.replaceAll("127.0.0.1:7070", new URL(url).host);
}

function blockOf(heading: string, index = 0): string {
  const section = SECTIONS.find((each) => each.startsWith(`${heading}\n`)) ?? "";
  const block = [...section.matchAll(/^```\w+\n(.*?)^```$/gms)][index]?.[1];
  return block ?? assert.fail(`The guide has no example ${index} under "${heading}"`);
}

async function run(command: string, ...words: string[]): Promise<string> {
  return (await promisify(execFile)(command, words, { cwd, env })).stdout.trim();
}

function runShell(script: string): Promise<string> {
  return run(
    "bash",
    "--norc",
    "-euc",
    `wrangler() { '${process.execPath}' '${WRANGLER}' "$@"; }\n${script}`,
  );
}

function runModule(text: string): Promise<string> {
  const source = withSources(text).replaceAll(
    /from "(.+?)"/g,
    (_, name) => `from "${import.meta.resolve(name)}"`,
  );
  return run(process.execPath, "--input-type=module", "--eval", source);
}

/** The comment on an example's last line is its output. */
async function assertOutput(example: string): Promise<void> {
  const output = await (example.startsWith("import") ? runModule(example) : runShell(example));
  assert.equal(output, / (?:\/\/|#) (.*)\n$/.exec(example)?.[1]);
}

await check("the namespace is created", () =>
  runShell(here(blockOf("Cloudflare's clients and Workers"))),
);

for (const heading of [
  "The SDK",
  "Wrangler",
  "unstorage",
  "Keyv",
  "A KVNamespace on any runtime",
]) {
  await check(`"${heading}" prints what it says`, () => assertOutput(here(blockOf(heading))));
}

await check("the Worker of deploy/workerd keeps its notes in Gyre", async () => {
  const start = nowSeconds();
  cpSync(join(ROOT, "deploy/workerd"), join(cwd, "deploy/workerd"), { recursive: true });
  const [setup = "", path = ""] = blockOf("A self-hosted Worker").split(/^workerd serve /m);
  await runShell(setup);
  const configuration = join(cwd, path.trim());
  writeFileSync(configuration, here(readFileSync(configuration, "utf8")));
  const worker = await startWorkerd(configuration);
  await assertOutput(
    blockOf("A self-hosted Worker", 1).replaceAll("http://127.0.0.1:8787", worker.url),
  );

  const [stored] = await listKeys("notes", "/plan");
  assertExpiry(stored?.expiration, start, 30 * 86_400);
  assert.deepEqual((await (await fetch(worker.url)).json()).keys[0], stored);
  assert.equal((await fetch(`${worker.url}/plan`, { method: "DELETE" })).status, 204);
  assert.equal((await fetch(`${worker.url}/plan`)).status, 404);
});

finish();
