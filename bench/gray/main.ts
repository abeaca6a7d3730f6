/**
 * What clients see while a peer is silent instead of dead, in Gyre and in etcd. Prints a Markdown table of the goals.
 *
 *     npm run bench -- gray [--stores node,etcd] [--only frozen,cut] [--seconds 8]
 *
 * Each store has one node in each of the regions a, b and c, behind relays that delay their peer traffic (regions.ts).
 * A client in a sends gets and puts in an open loop, without retries, and latency counts from the time that a request
 * was due. After a warm-up and a healthy second, a fault hits b, the nearest peer. It lasts until every request has
 * ended, and those that were under way when it began count too. Each fault meets a new cluster.
 *
 * The ideal is one round trip from a to its nearest healthy peer. etcd runs twice, with its leader in a and in b.
 *
 * Round trips take 30 ms between a and b, 80 ms between a and c, and 150 ms between b and c. The client sends 50 gets
 * and 50 puts a second, and gives up after 5 s. The median counts a failed request as infinitely slow, and the maximum
 * is that of the successful ones. etcd is asked over gRPC, with a heartbeat of 150 ms and an election timeout of 1,500
 * ms.
 *
 * - `frozen`: the node in b is stopped with SIGSTOP.
 * - `cut`: nothing passes between a and b. Connections open and stay open, as through a proxy, and both still reach c.
 * - `flapping`: the node in b is stopped for 1.5 s and runs for 1 s, again and again.
 */
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import { readCommandLine } from "../../test/support/command-line.ts";
import { GOALS_OPTION } from "../../test/support/goals.ts";
import { Clients, type Sample } from "../overload/clients.ts";
import { count, failures, quantileMs } from "../overload/figures.ts";
import { type Column, type Finding, latency, runAndReport } from "../overload/report.ts";
import { isGetOfMixed } from "../overload/workload.ts";
import { findProgram } from "../peers-stores.ts";
import type { Server } from "../servers.ts";
import { ms } from "../table.ts";
import { type Contender, type Regions, RTT_MS, startRegions } from "./regions.ts";

const STORES = ["node", "bun", "etcd"] as const;
const SCENARIOS = ["frozen", "cut", "flapping"] as const;

const values = await readCommandLine({
  name: "npm run bench -- gray",
  description: "Gyre and etcd in three regions, with a frozen node, a cut link or a flapping peer",
  options: {
    stores: {
      type: "choices",
      of: STORES,
      default: STORES.join(),
      description: "node and bun: Gyre on that runtime",
    },
    only: { type: "choices", of: SCENARIOS, default: SCENARIOS.join(), description: "Faults" },
    seconds: { type: "count", default: 8, description: "Length of the load during each fault" },
    etcd: { type: "text", hint: "PATH", description: "Path of etcd, if it is not on the PATH" },
    port: { type: "count", default: 7500, description: "First of the 100 ports used" },
    goals: GOALS_OPTION,
  },
});

/** Half gets and half puts. */
const PER_SECOND = 100;
const KEYS = 128;
const WARM_UP_MS = 2_000;
const FAULT_AT_MS = WARM_UP_MS + 1_000;
const PATIENCE_MS = 5_000;
const FLAP = { stoppedMs: 1_500, runningMs: 1_000 } as const;

interface Fault {
  readonly title: string;
  /** Lasts until the cluster is removed. It must leave the servers alone once `signal` is aborted. */
  begin(regions: Regions, signal: AbortSignal): void | Promise<void>;
}

const FAULTS: Readonly<Record<(typeof SCENARIOS)[number], Fault>> = {
  frozen: { title: "frozen node", begin: ({ b }) => send(b, "SIGSTOP") },
  cut: {
    title: "cut link",
    begin: ({ ab }) => {
      ab.isCut = true;
    },
  },
  flapping: {
    title: "flapping peer",
    begin: async ({ b }, signal) => {
      for (let isStopped = true; !signal.aborted; isStopped = !isStopped) {
        send(b, isStopped ? "SIGSTOP" : "SIGCONT");
        await pause(isStopped ? FLAP.stoppedMs : FLAP.runningMs);
      }
    },
  },
};

function send({ pid }: Server, signal: "SIGSTOP" | "SIGCONT"): void {
  if (pid === undefined) throw new Error(`Cannot send ${signal}: the server is not running`);
  process.kill(pid, signal);
}

interface Measured {
  readonly column: Column;
  readonly healthy: readonly Sample[];
  readonly faulty: readonly Sample[];
}

async function measure(contender: Contender, fault: Fault): Promise<Measured> {
  const regions = await startRegions(contender, values.port);
  const { cluster, a } = regions;
  const filled = await cluster.fill("gray", KEYS, [a]);
  const clients = new Clients({ ...filled, kind: "mixed" }, PATIENCE_MS);
  const over = new AbortController();
  const faulting = pause(FAULT_AT_MS).then(() => fault.begin(regions, over.signal));
  const seconds = FAULT_AT_MS / 1000 + values.seconds;
  const { samples } = await clients.openLoop({ perSecond: PER_SECOND, seconds });
  over.abort();
  clients.close();
  await Promise.all([faulting, regions.remove()]);
  const unsent = count(samples, "unsent");
  if (unsent > 0)
    console.error(`The machine is too busy: ${unsent} unsent requests count as failed`);
  const isFaulty = ({ dueMs, tookMs }: Sample): boolean => dueMs + tookMs >= FAULT_AT_MS;
  return {
    column: cluster.column,
    healthy: samples.filter((sample) => sample.dueMs >= WARM_UP_MS && !isFaulty(sample)),
    faulty: samples.filter(isFaulty),
  };
}

/** One row for the gets, and one for the puts. */
function findings(title: string, idealMs: number, samples: readonly Sample[]): Finding[] {
  // An eighth is for batching. The maximum leaves time to notice the fault, and to ask another node.
  const goal = { p50Ms: (idealMs * 9) / 8 + 45, maxMs: 2 * idealMs + 300 };
  return (["gets", "puts"] as const).map((kind) => {
    const some = samples.filter(({ n }) => isGetOfMixed(n) === (kind === "gets"));
    const succeeded = some.filter(({ outcome }) => outcome === "ok");
    const [failed, p50Ms, maxMs] = [
      failures(some),
      quantileMs(some, 0.5),
      quantileMs(succeeded, 1),
    ];
    return {
      title: `${title}, ideal ${idealMs} ms: failed ${kind}, p50, maximum`,
      measured: `${failed} of ${some.length}, ${latency(p50Ms)}, ${latency(maxMs)}`,
      goal: {
        text: `0, ${ms(goal.p50Ms)}, ${ms(goal.maxMs)}`,
        isMet: failed === 0 && p50Ms <= goal.p50Ms && maxMs <= goal.maxMs,
      },
    };
  });
}

/** @throws CliError if etcd is missing. */
function contendersOf(store: (typeof STORES)[number]): Contender[] {
  if (store !== "etcd") return [{ kind: "gyre", runtime: store }];
  const program = findProgram("etcd", values.etcd);
  return (["a", "b"] as const).map((leader) => ({ kind: "etcd", program, leader }));
}

await runAndReport(values.goals, async (note) => {
  for (const contender of values.stores.flatMap(contendersOf)) {
    const runs: (Measured & { readonly title: string })[] = [];
    for (const fault of values.only.map((name) => FAULTS[name])) {
      runs.push({ title: fault.title, ...(await measure(contender, fault)) });
    }
    const healthy = runs.flatMap((run) => run.healthy);
    const all = [
      ...findings("healthy", RTT_MS.ab, healthy),
      ...runs.flatMap(({ title, faulty }) => findings(title, RTT_MS.ac, faulty)),
    ];
    const column = runs[0]?.column;
    if (column !== undefined) for (const finding of all) note(column, finding);
  }
});
