/**
 * How many round trips between regions a request takes: its duration divided by the round-trip time. Gyre has six nodes
 * in three regions, and etcd one member in each, behind the same relays. Prints a Markdown table.
 *
 *     npm run bench -- regions [--rtt 200] [--only batch,large] [--stores gyre] [--runtime bun]
 *
 * Both stores keep three copies. A relay in front of each peer port delays what other regions send by half of `--rtt`
 * each way, and a new connection by one more round trip. It models no bandwidth limit, packet loss, jitter or TCP slow
 * start, and needs Linux. The client is in the region of the node that it asks. A figure is the median of up to seven
 * requests after a warm-up, and includes processor time and fsyncs.
 *
 * etcd is asked over gRPC, on one connection. Its batch is one transaction, and its list and stale get are serializable
 * reads. Its limits on transactions and requests are raised, because the defaults refuse the batch and the largest
 * value.
 */
import { randomBytes } from "node:crypto";
import process from "node:process";
import { CliError } from "../../src/program/platform/errors.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { BATCH_ITEMS, VALUE } from "../bulk/batches.ts";
import { findProgram } from "../peers-stores.ts";
import { Workspace } from "../servers.ts";
import { median, row } from "../usual.ts";
import {
  type Deployment,
  etcdInRegions,
  gyreInRegions,
  type Outcome,
  type Requests,
} from "./stores.ts";

const GROUPS = ["single", "batch", "large", "local"] as const;

const values = await readCommandLine({
  name: "npm run bench -- regions",
  description: "Round trips between regions, of Gyre and of etcd",
  options: {
    only: { type: "choices", of: GROUPS, default: GROUPS.join(), description: "Rows to measure" },
    stores: { type: "choices", of: ["gyre", "etcd"], default: "gyre,etcd", description: "Stores" },
    runtime: {
      type: "choice",
      of: ["node", "bun"],
      default: "node",
      description: "Gyre's runtime",
    },
    rtt: { type: "count", default: 200, description: "Round-trip time between regions, in ms" },
    rounds: { type: "count", default: 7, description: "Measurements of each row, at most" },
    etcd: { type: "text", hint: "PATH", description: "Path of etcd, if it is not on the PATH" },
    port: { type: "count", default: 7500, description: "First of the 100 ports used" },
  },
});

interface Row {
  readonly group: (typeof GROUPS)[number];
  readonly title: string;
  readonly goal: string;
  /** Per request, if more than one. */
  readonly items?: number;
  /** Writes what the row reads. */
  readonly prepare?: (store: Requests) => Promise<unknown>;
  readonly request: (store: Requests, round: number) => Promise<Outcome>;
}

/** Unmeasured requests first: they open connections and let the runtime compile. */
const WARM_UPS = 3;
const WARM_UP_MS = 3_000;
/** A slow row stops early, so that the whole run stays short. */
const ROW_MS = 5_000;
const PREPARE_TRIES = 3;
const SMALL = Buffer.from(VALUE);

function largePut(title: string, bytes: number, goal: string): Row {
  // Overlapping slices, so that no store can recognize a value that it already has.
  const pool = randomBytes(bytes + WARM_UPS + values.rounds);
  const request = (store: Requests, round: number) =>
    store.put(`large-${bytes}-${round}`, pool.subarray(round, round + bytes));
  return { group: "large", title: `put of ${title}`, goal, request };
}

/** Repeats the batch if items fail, so that the gets find them. */
async function fill(store: Requests): Promise<void> {
  for (let tried = 0; tried < PREPARE_TRIES; tried++)
    if ((await store.batch("put", 0)) === 0) return;
}

const putOne = (store: Requests) => store.put("key-0", SMALL);

const ROWS: readonly Row[] = [
  {
    group: "single",
    title: "put",
    goal: "1.1",
    request: (store, i) => store.put(`one-${i}`, SMALL),
  },
  {
    group: "single",
    title: "get",
    goal: "1.1",
    prepare: putOne,
    request: (store) => store.get("key-0"),
  },
  {
    group: "batch",
    title: "batch of 1,000 puts",
    goal: "3",
    items: BATCH_ITEMS,
    request: (store, round) => store.batch("put", round * BATCH_ITEMS),
  },
  {
    group: "batch",
    title: "batch of 1,000 gets",
    goal: "3",
    items: BATCH_ITEMS,
    prepare: fill,
    request: (store) => store.batch("get", 0),
  },
  largePut("300 KB", 300_000, "1.6"),
  largePut("10 MB", 10_000_000, "7"),
  {
    group: "local",
    title: "list of 100 keys at `consistency=one`",
    goal: "0",
    prepare: fill,
    request: (store) => store.localList(),
  },
  {
    group: "local",
    title: "repeated get with `stale=`",
    goal: "0",
    prepare: putOne,
    request: (store) => store.staleGet("key-0"),
  },
];

/** One cell: the median and the best round, and what failed. */
async function measure({ prepare, request, items = 1 }: Row, store: Requests): Promise<string> {
  await prepare?.(store);
  let round = 0;
  const warmMs = performance.now() + WARM_UP_MS;
  while (round < WARM_UPS && performance.now() < warmMs) await request(store, round++);
  const trips: number[] = [];
  let failed = 0;
  const endMs = performance.now() + ROW_MS;
  while (trips.length < values.rounds && performance.now() < endMs) {
    const startMs = performance.now();
    const outcome = await request(store, round++);
    if (outcome === "refused") return outcome;
    trips.push((performance.now() - startMs) / values.rtt);
    failed += outcome;
  }
  const figures = `${median(trips).toFixed(1)} (${Math.min(...trips).toFixed(1)})`;
  if (failed === 0 && items === 1) return figures;
  return `${figures}, ${failed} of ${trips.length * items} failed`;
}

async function deploy(workspace: Workspace): Promise<Deployment[]> {
  const { stores, runtime, port, rtt } = values;
  const program = stores.includes("etcd") ? findProgram("etcd", values.etcd) : null;
  return [
    ...(stores.includes("gyre") ? [await gyreInRegions(workspace, runtime, port, rtt)] : []),
    ...(program === null ? [] : [await etcdInRegions(workspace, program, port + 10, rtt)]),
  ];
}

try {
  const deployments = await deploy(new Workspace());
  await Promise.all(deployments.flatMap(({ servers }) => servers.map((server) => server.start())));
  const columns = (await Promise.all(deployments.map((each) => each.columns()))).flat();
  console.log(`Round trips of ${values.rtt} ms: the median, and in brackets the best.\n`);
  row("", "goal at 200 ms", ...columns.map(({ title }) => title));
  row("---", "---", ...columns.map(() => "---"));
  for (const each of ROWS.filter(({ group }) => values.only.includes(group))) {
    const cells: string[] = [];
    for (const { requests } of columns) cells.push(await measure(each, requests));
    row(each.title, each.goal, ...cells);
  }
} catch (error) {
  if (!(error instanceof CliError)) throw error;
  console.error(error.message);
  process.exit(error.exitCode);
}
// Also ends the servers and removes their data.
process.exit(0);
