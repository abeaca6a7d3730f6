/**
 * The work budget: counts what a put and a get cost on three nodes (work-cluster.ts), and compares that with
 * budget.json, and the function calls with released-calls.json. The counts repeat exactly, however busy the machine is.
 * They miss native code and the socket adapters. It also compares the requests and scanned rows of the client's other
 * calls (calls.ts) with calls-budget.json.
 *
 *     npm run work [-- --update | --record-release | --supervised]
 *
 * With `--supervised`, the nodes are measured again as machines of `--cores 1`, which may cost at most 1 % more.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { promiseHooks } from "node:v8";
import { readCommandLine } from "../../support/command-line.ts";
import { type Calls, type Counts, judge, judgeCalls, storedFormOf, type Work } from "./budget.ts";
import type { Shape } from "./work-cluster.ts";

/** Without the optimizing compilers nothing is inlined, so no count depends on when they finish. */
const V8_FLAGS = ["--max-optimized-bytecode-size=0", "--no-maglev", "--no-flush-bytecode"];
const BUDGET = new URL("budget.json", import.meta.url);
const CALLS_BUDGET = new URL("calls-budget.json", import.meta.url);
const RELEASED_CALLS = new URL("released-calls.json", import.meta.url);
const MANIFEST = new URL("../../../package.json", import.meta.url);
/** Where Linux counts the bytes that a process writes. */
const IO = "/proc/self/io";
const KEYS = 2_000;
const REQUESTS = 3_000;

type ByRequest<Value> = Readonly<Record<"put" | "get", Value>>;
type Measured = ByRequest<Work>;
type ReleasedCalls = ByRequest<Calls> & { readonly version: string };

function readJson<Value>(file: URL): Value {
  return JSON.parse(readFileSync(file, "utf8"));
}

function writeJson(file: URL, value: object): void {
  writeFileSync(file, `${JSON.stringify(value, null, 2)}\n`);
}

async function startCounting(): Promise<Session> {
  const inspector = new Session();
  inspector.connect();
  await inspector.post("Profiler.enable");
  await inspector.post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
  return inspector;
}

async function measure(inspector: Session, directory: string, shape: Shape): Promise<Measured> {
  // V8 counts only in functions that are compiled after the counting has started.
  const { WorkCluster } = await import("./work-cluster.ts");
  const cluster = new WorkCluster(KEYS);
  await cluster.start(mkdtempSync(join(directory, "cluster-")), shape);
  await cluster.run("PUT", KEYS, (sent) => sent);
  let promises = 0;
  promiseHooks.onInit(() => void promises++);
  const totals = (): Record<string, number> => ({ promises, ...cluster.counts, ...fileBytes() });
  const workOf = async (method: "PUT" | "GET", warmUps: number): Promise<Work> => {
    await cluster.run(method, warmUps * REQUESTS);
    await takeCalls(inspector);
    const before = totals();
    await cluster.run(method, REQUESTS);
    const after = totals();
    const functions = await takeCalls(inspector);
    const callCount = Object.values(functions).reduce((sum, each) => sum + each, 0);
    const each = Object.entries(after).map(([name, total]) => {
      const count = (total - (before[name] ?? 0)) / REQUESTS;
      // Linux also counts the 8 bytes with which a helper thread wakes the event loop, which happens a varying number
      // of times. Whole bytes leave those out, and still show a single page that SQLite writes.
      return [name, name === "fileBytes" ? Math.floor(count) : count];
    });
    return { costs: Object.fromEntries(each), calls: { total: callCount, functions } };
  };
  // The gets begin only when the checkpoints and repairs after the puts have ended.
  return { put: await workOf("PUT", 1), get: await workOf("GET", 3) };
}

function fileBytes(): { fileBytes?: number } {
  if (!existsSync(IO)) return {};
  return { fileBytes: Number(/wchar: (\d+)/.exec(readFileSync(IO, "utf8"))?.[1]) };
}

/** The calls per request in the product and its dependencies, since the last call of this function. */
async function takeCalls(inspector: Session): Promise<Record<string, number>> {
  const root = new URL("../../..", import.meta.url).href;
  const { result } = await inspector.post("Profiler.takePreciseCoverage");
  const calls: Record<string, number> = {};
  for (const { url, functions } of result) {
    const file = url.includes("/node_modules/")
      ? url.split("/node_modules/").at(-1)
      : url.startsWith(root) && url.slice(root.length);
    if (!file || file.startsWith("test/")) continue;
    for (const { functionName, ranges } of functions) {
      const name = `${file} ${functionName || "(anonymous)"}`;
      calls[name] = (calls[name] ?? 0) + (ranges[0]?.count ?? 0) / REQUESTS;
    }
  }
  return calls;
}

function report(
  measured: Measured,
  supervised: Measured | undefined,
  calls: Record<string, Counts>,
): number {
  const budget = readJson<ByRequest<Counts>>(BUDGET);
  const released = readJson<ReleasedCalls>(RELEASED_CALLS);
  const verdicts = (["put", "get"] as const).flatMap((name) => {
    const against = (costs: Counts, title: string, work: Work) =>
      judge(title, { costs, calls: released[name] }, released.version, work);
    const alone = against(budget[name], name, measured[name]);
    if (supervised === undefined) return [alone];
    const { costs } = storedFormOf(measured[name]);
    return [alone, against(costs, `${name} with --cores 1`, supervised[name])];
  });
  verdicts.push(judgeCalls(readJson(CALLS_BUDGET), calls));
  const sum = (what: "passed" | "failed"): number =>
    verdicts.reduce((total, verdict) => total + verdict[what], 0);
  for (const line of verdicts.flatMap(({ lines }) => lines)) console.log(line);
  if (sum("failed") > 0) {
    console.log(
      "If a change of a cost is intended, run `npm run work -- --update`, and say in the commit why it rose. That does not raise the limit of the calls.",
    );
  }
  console.log(`${sum("passed")} passed, ${sum("failed")} failed`);
  return sum("failed") === 0 ? 0 : 1;
}

async function main(): Promise<number> {
  const { update, supervised, ...flags } = await readCommandLine({
    name: "npm run work --",
    description:
      "Counts the work of a put, a get and the client's other calls, and compares it with the budget",
    options: {
      update: {
        type: "flag",
        description: "Write the costs to the budgets in test/campaigns/work",
      },
      "record-release": {
        type: "flag",
        description: "After a release: write its calls to test/campaigns/work/released-calls.json",
      },
      supervised: {
        type: "flag",
        description: "Also compare machines of --cores 1 with these nodes",
      },
    },
  });
  if (!V8_FLAGS.every((flag) => process.execArgv.includes(flag))) {
    return (
      spawnSync(process.execPath, [...V8_FLAGS, ...process.argv.slice(1)], { stdio: "inherit" })
        .status ?? 1
    );
  }
  if (update && !existsSync(IO)) {
    console.error(
      "Cannot update the budget: only Linux counts the bytes that are written to files",
    );
    return 2;
  }
  const directory = mkdtempSync(join(tmpdir(), "gyre-work-"));
  try {
    const inspector = await startCounting();
    const measured = await measure(inspector, directory, {});
    const put = storedFormOf(measured.put);
    const get = storedFormOf(measured.get);
    if (update) writeJson(BUDGET, { put: put.costs, get: get.costs });
    if (flags["record-release"]) {
      const { version } = readJson<{ version: string }>(MANIFEST);
      writeJson(RELEASED_CALLS, { version, put: put.calls, get: get.calls });
    }
    const machines = supervised ? await measure(inspector, directory, { cores: 1 }) : undefined;
    await inspector.post("Profiler.stopPreciseCoverage");
    const calls = await (await import("./calls.ts")).countCalls(join(directory, "calls"));
    if (update) writeJson(CALLS_BUDGET, calls);
    return report(measured, machines, calls);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

// The nodes' clock stands still, so they need no stop.
process.exit(await main());
