/**
 * Runs every `*.check.ts` below this folder against three nodes, and again with one of them killed. The programs drive
 * third-party clients and hosts, and always run on Node. With `--cores`, they use each machine's one address.
 * scripts/check/conformance.mjs starts this file.
 */
import { execFile } from "node:child_process";
import { globSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { readCommandLine } from "../../support/command-line.ts";
import type { Runtime } from "../../support/harness/dev-cluster.ts";
import { ServeCluster } from "../../support/harness/serve-cluster.ts";

const PROGRAM_TIMEOUT_MS = 600_000;
const OPERATION_TIMEOUT_MS = 100;

const values = await readCommandLine({
  name: "npm run campaign -- conformance",
  description: "Cloudflare's clients, and the adapters in their hosts, against real nodes",
  options: {
    only: { type: "text", hint: "TEXT", description: "Programs whose path has this, or: types" },
    runtime: {
      type: "choices",
      of: ["node", "bun", "deno"],
      default: "node,bun",
      description: "The nodes' runtimes",
    },
    nodes: { type: "choices", of: ["3", "2"], default: "3,2", description: "How many are up" },
    short: { type: "flag", description: "Three nodes on the first runtime, and two on the others" },
    operations: { type: "count", default: 300, description: "How many to compare with Miniflare" },
    seed: { type: "count", default: 1, description: "The seed of those operations" },
    cores: { type: "count", description: "Make each node a machine of this many cores" },
    https: { type: "flag", description: "Use the nodes' HTTPS listeners" },
    verbose: { type: "flag", description: "Also print the checks that pass" },
  },
});

const cwd = import.meta.dirname;
const programs = globSync("**/*.check.ts", { cwd, exclude: ["node_modules"] })
  .filter((path) => path.includes(values.only ?? ""))
  .sort();
/** A `*.once.check.ts` does not depend on the nodes' runtime or number, so it runs in one pass only. */
const started = new Set<string>();
const shape = values.cores === undefined ? "nodes" : `machines of ${values.cores} cores`;
let passed = 0;
let failed = 0;

interface Ran {
  readonly isOk: boolean;
  readonly output: string;
}

function run(command: string, args: readonly string[], more: object = {}): Promise<Ran> {
  const env = { ...process.env, ...more };
  const timeout = PROGRAM_TIMEOUT_MS + values.operations * OPERATION_TIMEOUT_MS;
  const options = { cwd, env, timeout, maxBuffer: 1 << 26 };
  return new Promise((resolve) => {
    execFile(command, args, options, (error, stdout, stderr) => {
      resolve({ isOk: error === null, output: `${stderr}${stdout}`.trimEnd() });
    });
  });
}

async function checkTypes(): Promise<void> {
  const { isOk, output } = await run("tsc", ["--project", "."]);
  if (isOk) passed++;
  else failed++;
  console.log(isOk ? "types: ok" : `${output}\nFAILED in conformance: types`);
}

async function runProgram(path: string, setting: string, env: object): Promise<void> {
  const startedMs = performance.now();
  const { isOk, output } = await run(process.execPath, [path], env);
  const [, good = 0, bad = 1] = /(?:^|\n)(\d+) passed, (\d+) failed$/.exec(output) ?? [];
  const failures = Math.max(Number(bad), isOk ? 0 : 1);
  passed += Number(good);
  failed += failures;
  if (values.verbose) console.log(output);
  else if (failures > 0) console.log(output.replaceAll(/^ok {6}.*\n/gm, ""));
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  const verdict = `${path}, ${setting}: ${good} passed, ${failures} failed   ${seconds} s`;
  console.log(failures > 0 ? `FAILED in conformance: ${verdict}` : verdict);
}

async function runOn(runtime: Runtime, index: number): Promise<void> {
  const passes = values.short ? [index === 0 ? "3" : "2"] : values.nodes.toSorted().reverse();
  // A saturated machine must not turn into a failed quorum.
  const flags = ["--request-timeout-ms", "30000"];
  const cluster = new ServeCluster({
    nodes: 3,
    regions: ["eu", "us", "ap"],
    runtime,
    flags,
    https: values.https,
    ...(values.cores !== undefined && { cores: values.cores }),
  });
  try {
    await cluster.start();
    const env: Record<string, string> = {
      GYRE_URLS: cluster.nodes.map((_, at) => cluster.clientUrlOf(at)).join(),
      GYRE_TOKEN: await cluster.createAdminToken(),
      ...(values.https && { NODE_EXTRA_CA_CERTS: join(cluster.directory, "ca.pem") }),
      E2E_RUNTIME: runtime,
      COMPARISON_OPERATIONS: String(values.operations),
      COMPARISON_SEED: String(values.seed),
    };
    for (const up of passes) {
      if (up === "2") {
        cluster.node(2).signal("SIGKILL");
        await cluster.node(2).ended;
        env["GYRE_DOWN_URL"] = cluster.clientUrlOf(2);
      }
      for (const path of programs) {
        const isTaken = started.has(path) || (values.short && index > 0);
        if (path.endsWith(".once.check.ts") && isTaken) continue;
        // These follow the guide's own addresses, or use no node.
        if (path.endsWith(".once.check.ts") && values.https) continue;
        started.add(path);
        await runProgram(path, `${up} ${shape} on ${runtime}`, env);
      }
    }
    // A client may hide a 500 by retrying.
    for (const line of cluster.nodes.flatMap(({ output }) => output.split("\n"))) {
      if (!line.includes('"request-failed"')) continue;
      failed++;
      console.log(`FAILED in conformance: a node on ${runtime} logged ${line}`);
    }
  } finally {
    await cluster.close();
  }
}

if ((values.only ?? "types") === "types") await checkTypes();
if (programs.length > 0) await Promise.all(values.runtime.map(runOn));
if (passed + failed === 0) console.error(`No program's path has "${values.only}"`);
console.log(`${passed} passed, ${failed} failed`);
process.exitCode = failed > 0 || passed === 0 ? 1 : 0;
