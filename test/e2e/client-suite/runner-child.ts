/**
 * Loads the suite's bundle into a runtime, then reads one job per line and prints one outcome per line. Ends, with any
 * process that it started, when its stdin closes.
 *
 *   runner-child.ts BUNDLE [edge-runtime | workerd PORT [COMPATIBILITY_DATE]]
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";

/** Takes and returns JSON. */
type Run = (job: string) => Promise<string>;

const [bundlePath = "", host, port = "", compatibilityDate] = process.argv.slice(2);
const bundle = readFileSync(bundlePath, "utf8");

function edgePackage<T>(name: string): T {
  const manifest = new URL("../../../scripts/packages/edge-runtimes/package.json", import.meta.url);
  try {
    return createRequire(manifest)(name);
  } catch (cause) {
    throw new Error(`Cannot load ${name}: run node scripts/check/test.mjs e2e-edge`, { cause });
  }
}

function inThisProcess(): Run {
  const suite = new Function(`${bundle}; return suite;`)();
  return async (job) => JSON.stringify(await suite.runCase(JSON.parse(job)));
}

function inEdgeRuntime(): Run {
  type Package = { EdgeRuntime: new () => { evaluate(code: string): Promise<string> } };
  const edge = new (edgePackage<Package>("edge-runtime").EdgeRuntime)();
  void edge.evaluate(bundle);
  return (job) => edge.evaluate(`suite.runCase(${job}).then(JSON.stringify)`);
}

async function inWorkerd(): Promise<Run> {
  const workerd = edgePackage<{ default: string; compatibilityDate: string }>("workerd");
  const handler = "async (request) => Response.json(await suite.runCase(await request.json()))";
  const script = `worker-${port}.js`;
  const config = join(dirname(bundlePath), `worker-${port}.capnp`);
  writeFileSync(join(dirname(config), script), `${bundle}; export default { fetch: ${handler} };`);
  // The service named "internet" receives the Worker's fetches. This one reaches loopback only.
  writeFileSync(
    config,
    `using Workerd = import "/workerd/workerd.capnp";
     const config :Workerd.Config = (
       services = [
         (name = "suite", worker = (
           modules = [(name = "worker.js", esModule = embed "${script}")],
           compatibilityDate = "${compatibilityDate ?? workerd.compatibilityDate}")),
         (name = "internet", network = (allow = ["local"]))],
       sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "suite")]);`,
  );
  const child = spawn(workerd.default, ["serve", config, "--control-fd=3"], {
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  });
  process.on("exit", () => child.kill("SIGKILL"));
  child.on("exit", () => process.exit(1));
  // It reports on the control descriptor when it listens.
  await once(child.stdio[3] as Readable, "data");
  return async (body) => (await fetch(`http://127.0.0.1:${port}`, { method: "POST", body })).text();
}

const load = { workerd: inWorkerd, "edge-runtime": inEdgeRuntime }[host ?? ""] ?? inThisProcess;
const run = await load();
const jobs = createInterface({ input: process.stdin });
jobs.on("line", (job) => {
  run(job).then(console.log, (error) => console.log(JSON.stringify({ failure: String(error) })));
});
jobs.on("close", () => process.exit(0));
console.log("ready");
