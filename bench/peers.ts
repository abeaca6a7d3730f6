/**
 * Gyre beside etcd and NATS KV: three nodes each on this machine, all of them up, measured in turns, so that a slow minute hits every one.
 *
 *     npm run bench:peers [-- --stores node,bun,etcd,nats] [--seconds 1] [--rounds 11] [--warmup 10] [--etcd PATH] [--nats-server PATH]
 *
 * First the most requests a second that 64 connections get, each asking again when it was answered. Then the time of an answer at half of
 * the lowest of these rates, the same for all, counted from when a request was due. Gyre also gets a fifth of that lowest rate, which tells how much
 * of its p99 is owed to the load. Values have 100 bytes. Ends with tables in Markdown.
 */
import process from "node:process";
import { CliError } from "../src/cli/kit/errors.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { Processors } from "../test/support/processors.ts";
import { Load, type LoadOptions, type LoadResult } from "./load.ts";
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
        "node and bun are Gyre on either; unsynced is Gyre with --durability process, released is 0.1.0, least the least store",
    },
    seconds: { type: "count", default: 1, description: "Length of each measurement" },
    rounds: { type: "count", default: 11, description: "Measurements of each" },
    warmup: { type: "count", default: 10, description: "Seconds of load before the first of each" },
    etcd: { type: "text", hint: "PATH", description: "The program, if it is not on the PATH" },
    "nats-server": { type: "text", hint: "PATH", description: "The same for NATS" },
    keys: { type: "count", default: 10_000, description: "Keys in each store" },
    port: { type: "count", default: 7500, description: "The first of 200 that are used" },
  },
});

/** Not counted at the beginning of a turn: the store before may still be writing. */
const SETTLING_SECONDS = 0.3;
const METHODS = ["GET", "PUT"] as const;
type Method = (typeof METHODS)[number];

interface Measured extends LoadResult {
  /** Processor time of the three servers together, divided by the answers. */
  readonly serversUs: number;
  readonly times: readonly number[];
}

interface Figures {
  readonly most: Measured[];
  readonly atHalf: Measured[];
  /** None for the stores of others. */
  readonly atFifth: Measured[];
}

async function storesOf(workspace: Workspace): Promise<Store[]> {
  const { stores, port } = values;
  const found: Store[] = [];
  // What is missing is said before anything has started.
  const etcdPath = stores.includes("etcd") ? findProgram("etcd", values.etcd) : null;
  const natsPath = stores.includes("nats")
    ? findProgram("nats-server", values["nats-server"])
    : null;
  (["node", "bun"] as Runtime[]).forEach((runtime, i) => {
    if (stores.includes(runtime)) found.push(gyre(workspace, runtime, port + 10 * i));
  });
  if (stores.includes("unsynced")) found.push(unsynced(workspace, port + 110));
  if (stores.includes("released")) found.push(released(workspace, port + 5));
  if (stores.includes("least")) found.push(least(workspace, port + 15));
  if (etcdPath !== null) {
    const overGrpc = await etcd(workspace, etcdPath, port + 20);
    found.push(overGrpc, overHttp(overGrpc));
  }
  if (natsPath !== null) {
    found.push(await nats(workspace, natsPath, port + 30, false));
    if (await canSyncEachWrite(workspace, natsPath)) {
      found.push(await nats(workspace, natsPath, port + 40, true));
    } else {
      tell(`${natsPath} cannot sync each write; 2.10 and later can`);
    }
  }
  return found;
}

async function load(
  store: Store,
  method: Method,
  options: Partial<LoadOptions> = {},
): Promise<Measured> {
  const beforeMs = cpuMsOf(store.servers);
  // The client stays in this process. A new one for each turn would be compiled on the processors that are being measured.
  const client = new Load({
    ...loadOn(store.servers, method, values.seconds),
    warmupSeconds: SETTLING_SECONDS,
    keys: values.keys,
    path: store.path,
    wire: store.wire,
    ...options,
  });
  const result = await client.run();
  if (result.failures > 0) tell(`${store.title}: ${result.failures} requests failed`);
  const serversUs = (1000 * (cpuMsOf(store.servers) - beforeMs)) / result.answered;
  return { ...result, serversUs, times: client.times };
}

function median(of: readonly Measured[], figure: (result: Measured) => number): number {
  return middleOf(of.map(figure));
}

/** Of the answers of all rounds together: a median of rounds would hide a stall that comes every few seconds. */
function quantileMs(of: readonly Measured[], share: number): number {
  const times = Float64Array.from(of.flatMap((result) => result.times)).sort();
  return times[Math.floor(times.length * share)] ?? 0;
}

/** Measures all stores in turns. The rate of the second part is returned beside. */
async function measure(
  stores: readonly Store[],
  method: Method,
): Promise<readonly [ReadonlyMap<Store, Figures>, number]> {
  const figures = new Map(
    stores.map((store): [Store, Figures] => [store, { most: [], atHalf: [], atFifth: [] }]),
  );
  tell(`${method}: warming up, ${values.warmup} s each`);
  for (const store of stores) await load(store, method, { seconds: values.warmup });
  const inTurns = async (name: string, turn: (store: Store, own: Figures) => Promise<unknown>) => {
    const processors = new Processors();
    for (let round = 0; round < values.rounds; round++) {
      tell(`${method}: round ${round + 1} ${name}`);
      // Forwards and backwards: what a store still does after its turn does not always hit the same other one.
      const order = round % 2 === 0 ? [...figures] : [...figures].reverse();
      for (const [store, own] of order) await turn(store, own);
    }
    console.log(`\n${method} ${name}: ${processors}`);
  };
  await inTurns("at full speed", async (store, { most }) => most.push(await load(store, method)));
  const lowest = Math.min(...[...figures.values()].map(({ most }) => median(most, perSecond)));
  const half = Math.max(1, Math.round(lowest / 2));
  const fifth = Math.max(1, Math.round(lowest / 5));
  await inTurns("at fixed rates", async (store, { atHalf, atFifth }) => {
    atHalf.push(await load(store, method, { perSecond: half }));
    if (store.wire !== "http") return;
    atFifth.push(await load(store, method, { perSecond: fifth }));
  });
  return [figures, half];
}

/** What goes on meanwhile, beside the tables. */
const tell = (text: string): boolean => process.stderr.write(`${text}\n`);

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
    tell(`${store.title}: ${values.keys} keys`);
    await store.prepare?.();
    await load(store, "PUT", { isFill: true });
  }
  for (const method of METHODS) report(method, ...(await measure(stores, method)));
  await Promise.all(servers.map((server) => server.stop()));
} catch (error) {
  if (!(error instanceof CliError)) throw error;
  process.stderr.write(`${error.message}\n`);
  process.exitCode = error.exitCode;
} finally {
  workspace.remove();
}
