/**
 * Compares Gyre with etcd and NATS KV, three local nodes each. All stores stay up and are measured alternately, so that
 * machine noise affects them equally.
 *
 *     npm run bench:peers [-- --stores node,bun,etcd,nats] [--seconds 1] [--rounds 11] [--warmup 10] [--etcd PATH] [--nats-server PATH]
 *
 * First measures peak throughput with 64 connections in a closed loop. Then measures latency, from each request's due
 * time, at half of the slowest store's peak. Gyre also runs at a fifth of that peak, to show how much of its p99 is due
 * to load. Values are 100 bytes. Then Gyre and etcd over gRPC get the longer values of `--sizes`. Prints Markdown
 * tables. Exits with 1 if Gyre fails a request in that last part, and with `--goals` also if it misses its goal.
 *
 * A put is acknowledged when two of three nodes have fsynced it. NATS by default fsyncs only every two minutes, so from
 * 2.10 on it also runs with `sync_interval: always`. A get is served by two nodes of Gyre, by one of etcd after a
 * majority has confirmed the leader, and by one of NATS, which may be stale.
 *
 * One client on raw sockets drives each store in its own protocol, so that no client library is measured. etcd is asked
 * over gRPC and through its JSON gateway. Throughput is the median of the rounds. The p99 is taken over all rounds, so
 * one stall of the machine shifts it. `--stores node,released --commit COMMIT` compares two versions of Gyre.
 *
 * Debian has the other stores as `etcd-server` and `nats-server`. With all stores, a run takes ten minutes.
 */
import process from "node:process";
import { CliError } from "../src/program/platform/errors.ts";
import { RELEASE_0_1 } from "../test/harness/released-program.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { exitCodeOf, GOALS_OPTION } from "../test/support/goals.ts";
import { Processors } from "../test/support/processors.ts";
import { Load, type LoadOptions, type LoadResult } from "./load.ts";
import { compareSize } from "./peers-sizes.ts";
import {
  canSyncEachWrite,
  etcd,
  findProgram,
  gyre,
  least,
  nats,
  overHttp,
  released,
  type Store,
  unsynced,
} from "./peers-stores.ts";
import { type Runtime, Workspace } from "./servers.ts";
import { cpuMsOf, loadOn, median as middleOf, row } from "./usual.ts";

const values = await readCommandLine({
  name: "npm run bench:peers --",
  description: "Gyre beside etcd and NATS KV, three nodes each",
  options: {
    stores: {
      type: "choices",
      of: ["node", "bun", "unsynced", "released", "least", "etcd", "nats"],
      default: "node,bun,etcd,nats",
      description:
        "node and bun: Gyre on that runtime; unsynced: --durability process; released: --commit; least: bench/least.ts",
    },
    commit: {
      type: "text",
      hint: "COMMIT",
      default: RELEASE_0_1,
      description: "What `released` runs",
    },
    sizes: {
      type: "choices",
      of: ["100", "4k", "64k", "1m"],
      default: "100,4k,64k,1m",
      description: "Bytes of the values",
    },
    goals: GOALS_OPTION,
    seconds: { type: "count", default: 1, description: "Length of each measurement" },
    rounds: { type: "count", default: 11, description: "Measurements of each" },
    warmup: { type: "count", default: 10, description: "Seconds of warm-up per store" },
    etcd: { type: "text", hint: "PATH", description: "Path of etcd, if it is not on the PATH" },
    "nats-server": { type: "text", hint: "PATH", description: "Path of nats-server, likewise" },
    keys: { type: "count", default: 10_000, description: "Keys in each store" },
    port: { type: "count", default: 7500, description: "First of the 200 ports used" },
  },
});

/** Skipped at the start of each run, because the previous store may still be writing. */
const SETTLING_SECONDS = 0.3;
const METHODS = ["GET", "PUT"] as const;
type Method = (typeof METHODS)[number];

interface Measured extends LoadResult {
  /** CPU time of all three servers per response. */
  readonly serversUs: number;
  readonly times: readonly number[];
}

interface Figures {
  readonly most: Measured[];
  readonly atHalf: Measured[];
  /** Measured only for Gyre. */
  readonly atFifth: Measured[];
}

async function storesOf(workspace: Workspace): Promise<Store[]> {
  const { stores, port } = values;
  const found: Store[] = [];
  // Report missing programs before starting anything.
  const etcdPath = stores.includes("etcd") ? findProgram("etcd", values.etcd) : null;
  const natsPath = stores.includes("nats")
    ? findProgram("nats-server", values["nats-server"])
    : null;
  (["node", "bun"] as Runtime[]).forEach((runtime, i) => {
    if (stores.includes(runtime)) found.push(gyre(workspace, runtime, port + 10 * i));
  });
  if (stores.includes("unsynced")) found.push(unsynced(workspace, port + 110));
  if (stores.includes("released")) found.push(released(workspace, port + 5, values.commit));
  if (stores.includes("least")) found.push(least(workspace, port + 15));
  if (etcdPath !== null) {
    const options = { "quota-backend-bytes": 8 * 2 ** 30 };
    const overGrpc = await etcd(workspace, etcdPath, port + 20, { options });
    found.push(overGrpc, overHttp(overGrpc));
  }
  if (natsPath !== null) {
    found.push(await nats(workspace, natsPath, port + 30, false));
    if (await canSyncEachWrite(workspace, natsPath)) {
      found.push(await nats(workspace, natsPath, port + 40, true));
    } else {
      progress(`${natsPath} cannot sync each write; 2.10 and later can`);
    }
  }
  return found;
}

function smallLoad({ servers, path, wire }: Store, method: Method): LoadOptions {
  const usual = loadOn(servers, method, values.seconds);
  return { ...usual, warmupSeconds: SETTLING_SECONDS, keys: values.keys, path, wire };
}

async function load(
  store: Store,
  method: Method,
  options: Partial<LoadOptions> = {},
): Promise<Measured> {
  const beforeMs = cpuMsOf(store.servers);
  // The client runs in this process. A new process per run would spend CPU on JIT compilation during the measurement.
  const client = new Load({ ...smallLoad(store, method), ...options });
  const result = await client.run();
  if (result.failures > 0) progress(`${store.title}: ${result.failures} requests failed`);
  const serversUs = (1000 * (cpuMsOf(store.servers) - beforeMs)) / result.answered;
  return { ...result, serversUs, times: client.times };
}

function median(of: readonly Measured[], figure: (result: Measured) => number): number {
  return middleOf(of.map(figure));
}

/** Over the responses of all rounds: a median of rounds would hide a stall that occurs every few seconds. */
function quantileMs(of: readonly Measured[], share: number): number {
  const times = Float64Array.from(of.flatMap((result) => result.times)).sort();
  return times[Math.floor(times.length * share)] ?? 0;
}

/** Measures all stores alternately. Also returns the rate used for the latency measurement. */
async function measure(
  stores: readonly Store[],
  method: Method,
): Promise<readonly [ReadonlyMap<Store, Figures>, number]> {
  const figures = new Map(
    stores.map((store): [Store, Figures] => [store, { most: [], atHalf: [], atFifth: [] }]),
  );
  progress(`${method}: warming up, ${values.warmup} s each`);
  for (const store of stores) await load(store, method, { seconds: values.warmup });
  const alternate = async (name: string, run: (store: Store, own: Figures) => Promise<unknown>) => {
    const processors = new Processors();
    for (let round = 0; round < values.rounds; round++) {
      progress(`${method}: round ${round + 1} ${name}`);
      // Alternate the order, so that a store's background work does not always affect the same neighbour.
      const order = round % 2 === 0 ? [...figures] : [...figures].reverse();
      for (const [store, own] of order) await run(store, own);
    }
    console.log(`\n${method} ${name}: ${processors}`);
  };
  await alternate("at full speed", async (store, { most }) => most.push(await load(store, method)));
  const lowest = Math.min(...[...figures.values()].map(({ most }) => median(most, perSecond)));
  const half = Math.max(1, Math.round(lowest / 2));
  const fifth = Math.max(1, Math.round(lowest / 5));
  await alternate("at fixed rates", async (store, { atHalf, atFifth }) => {
    atHalf.push(await load(store, method, { perSecond: half }));
    if (store.wire !== "http") return;
    atFifth.push(await load(store, method, { perSecond: fifth }));
  });
  return [figures, half];
}

/** Progress goes to stderr, apart from the tables. */
const progress = (text: string): boolean => process.stderr.write(`${text}\n`);

const perSecond = (result: LoadResult): number => result.perSecond;

function report(method: Method, figures: ReadonlyMap<Store, Figures>, half: number): void {
  const ours = [...figures].filter(([{ wire }]) => wire === "http");
  const all = [...figures];
  const title = method === "GET" ? "gets" : "puts";
  console.log("");
  row(
    title,
    "a second",
    `p50 at ${half}/s`,
    "p99",
    "p99.9",
    "processor time: client, servers",
    "processors busy at half the rate",
  );
  row("---", "---", "---", "---", "---", "---", "---");
  for (const [store, { most, atHalf }] of all) {
    row(
      store.title,
      median(most, perSecond),
      ...[0.5, 0.99, 0.999].map((share) => `${quantileMs(atHalf, share).toFixed(1)} ms`),
      `${median(most, ({ clientUs }) => clientUs)} us, ${median(most, ({ serversUs }) => serversUs).toFixed(0)} us`,
      median(atHalf, ({ clientUs, serversUs }) => ((clientUs + serversUs) * half) / 1e6).toFixed(1),
    );
  }
  const others = all.filter(([{ wire }]) => wire !== "http");
  if (ours.length === 0 || others.length === 0) return;
  console.log("");
  row(
    `${title}, how many times`,
    ...others.flatMap(([{ title }]) => [
      `${title}: rate`,
      "p99",
      "p99 of the middle round",
      "p99 at a fifth, to its at half",
    ]),
  );
  row("---", ...others.flatMap(() => ["---", "---", "---", "---"]));
  for (const [store, own] of ours) {
    const cells = others.flatMap(([, other]) => [
      ratio(own.most, other.most, perSecond),
      (quantileMs(own.atHalf, 0.99) / quantileMs(other.atHalf, 0.99)).toFixed(2),
      ratio(own.atHalf, other.atHalf, ({ p99Ms }) => p99Ms),
      (quantileMs(own.atFifth, 0.99) / quantileMs(other.atHalf, 0.99)).toFixed(2),
    ]);
    row(store.title, ...cells);
  }
}

/** The median of the ratios of each round. */
function ratio(
  ours: readonly LoadResult[],
  theirs: readonly LoadResult[],
  figure: (result: LoadResult) => number,
): string {
  const ratios = ours.map(
    (result, i) => figure(result) / Math.max(0.01, figure(theirs[i] ?? result)),
  );
  return middleOf(ratios).toFixed(2);
}

const workspace = new Workspace();
try {
  const stores = await storesOf(workspace);
  const servers = [...new Set(stores.flatMap((store) => store.servers))];
  await Promise.all(servers.map((server) => server.start()));
  for (const store of stores) {
    progress(`${store.title}: ${values.keys} keys`);
    await store.prepare?.();
    await load(store, "PUT", { isFill: true });
  }
  const takeLong = stores.filter(
    ({ wire, isForSmallValues }) =>
      wire === "etcd" || (wire === "http" && isForSmallValues !== true),
  );
  for (const size of values.sizes) {
    if (size === "100") {
      for (const method of METHODS) report(method, ...(await measure(stores, method)));
    } else {
      const outcome = await compareSize(size, takeLong, smallLoad, values.rounds);
      process.exitCode ||= exitCodeOf(outcome, values.goals);
    }
  }
  await Promise.all(servers.map((server) => server.stop()));
} catch (error) {
  if (!(error instanceof CliError)) throw error;
  process.stderr.write(`${error.message}\n`);
  process.exitCode = error.exitCode;
} finally {
  workspace.remove();
}
