/**
 * Compares Gyre with etcd and NATS KV, three local nodes each. All stores stay up and are measured alternately, so that
 * machine noise affects them equally.
 *
 *     npm run bench -- peers [--stores node,bun,etcd,nats] [--seconds 1] [--rounds 11] [--warmup 10] [--etcd PATH] [--nats-server PATH]
 *
 * First measures peak throughput with 64 requests in flight in a closed loop, also with other guarantees
 * (peers-variants.ts). Then measures latency, from each request's due time, at half of the slowest store's peak. Gyre
 * also runs at a fifth of that peak, to show how much of its p99 is due to load. Values are 100 bytes. Then Gyre and etcd
 * get the longer values of `--sizes`. Prints Markdown tables. Exits with 1 if Gyre fails a request with longer values,
 * and with `--goals` also if it misses its goal.
 *
 * Servers that share a few cores hide that etcd can use every core of a server, and a node of Gyre hardly more than one.
 * So each rate comes with its processor time, and with the bounds that follow for more cores (request-cost.ts).
 * `npm run bench -- scale --only cores` compares etcd with machines of `--cores`.
 *
 * A put is acknowledged when two of three nodes have fsynced it. NATS by default fsyncs only every two minutes, so from
 * 2.10 on it also runs with `sync_interval: always`. A get is served by two nodes of Gyre, by one of etcd after a
 * majority has confirmed the leader, and by one of NATS, which may be stale.
 *
 * One client on raw sockets drives each store in its own protocol, so that no client library is measured. etcd is asked
 * over gRPC, on one connection to each member. Throughput is the median of the rounds. The p99 is taken over all rounds,
 * so one stall of the machine shifts it. `--stores node,released --commit COMMIT` compares two versions of Gyre.
 *
 * etcd has its default settings, except for a quota of 8 GiB, and is not compacted during the run. Gyre gets HTTP/1.1,
 * which needs a connection for each request in flight. No store has TLS or authentication. Processor time includes
 * system calls, and is divided by the requests to the whole cluster.
 *
 * Debian has the other stores as `etcd-server` and `nats-server`. With all stores, a run takes about twenty minutes.
 */
import process from "node:process";
import { CliError } from "../src/program/platform/errors.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { exitCodeOf, GOALS_OPTION } from "../test/support/goals.ts";
import { RELEASE_0_1 } from "../test/support/harness/released-program.ts";
import { Processors } from "../test/support/processors.ts";
import { Load, type LoadOptions, type LoadResult } from "./load.ts";
import { type Costed, printCosts, printFormula, withCost } from "./peers-costs.ts";
import { compareSize } from "./peers-sizes.ts";
import {
  canSyncEachWrite,
  etcd,
  findProgram,
  gyre,
  nats,
  released,
  type Store,
  unsynced,
} from "./peers-stores.ts";
import { type Variant, variantsOfEtcd, variantsOfGyre } from "./peers-variants.ts";
import { type Runtime, Workspace } from "./servers.ts";
import { loadOn, median as middleOf, row, SETTLING_SECONDS } from "./usual.ts";

const values = await readCommandLine({
  name: "npm run bench -- peers",
  description: "Gyre beside etcd and NATS KV, three nodes each",
  options: {
    stores: {
      type: "choices",
      of: ["node", "bun", "unsynced", "released", "etcd", "nats"],
      default: "node,bun,etcd,nats",
      description:
        "node and bun: Gyre on that runtime; unsynced: --durability process; released: --commit, on the same runtimes",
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
    skip: {
      type: "choices",
      of: ["nothing", "variants"],
      default: "nothing",
      description: "variants: other guarantees, and etcd at its leader",
    },
    cores: {
      type: "choice",
      of: ["2", "4", "8"],
      default: "4",
      description: "Cores of each server in the bounds",
    },
    goals: GOALS_OPTION,
    seconds: { type: "count", default: 1, description: "Length of each measurement" },
    rounds: { type: "count", default: 11, description: "Measurements of each" },
    warmup: { type: "count", default: 10, description: "Seconds of warm-up for Gyre" },
    etcd: { type: "text", hint: "PATH", description: "Path of etcd, if it is not on the PATH" },
    "nats-server": { type: "text", hint: "PATH", description: "Path of nats-server, likewise" },
    keys: { type: "count", default: 10_000, description: "Keys in each store" },
    port: { type: "count", default: 7500, description: "First of the 200 ports used" },
  },
});

const cores = Number(values.cores);

/** Go compiles ahead of time, so etcd and NATS need a warm-up only for their caches and for our client. */
const COMPILED_WARMUP_SECONDS = 3;

type Method = "GET" | "PUT";

interface Measured extends LoadResult, Costed {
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
  if (stores.includes("released")) {
    if (stores.includes("node") || !stores.includes("bun"))
      found.push(released(workspace, "node", port + 5, values.commit));
    if (stores.includes("bun")) found.push(released(workspace, "bun", port + 115, values.commit));
  }
  if (etcdPath !== null) {
    const options = { "quota-backend-bytes": 8 * 2 ** 30 };
    found.push(await etcd(workspace, etcdPath, port + 20, { options }));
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

/** Those of etcd, and of Gyre on the first runtime. */
function variantsOf(stores: readonly Store[]): Variant[] {
  if (values.skip.includes("variants")) return [];
  const hasGyre = values.stores.includes("node") || values.stores.includes("bun");
  return [
    ...stores.slice(0, hasGyre ? 1 : 0).flatMap(variantsOfGyre),
    ...stores.filter(({ wire }) => wire === "etcd").flatMap(variantsOfEtcd),
  ];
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
  const chosen = store.choosePorts === undefined ? {} : { ports: await store.choosePorts() };
  // The client runs in this process. A new process per run would spend CPU on JIT compilation during the measurement.
  const client = new Load({ ...smallLoad(store, method), ...chosen, ...options });
  const result = await withCost(store, () => client.run());
  if (result.failures > 0) progress(`${store.title}: ${result.failures} requests failed`);
  return { ...result, times: client.times };
}

/** A variant runs on servers that are warm already, but takes some other paths through their code. */
function warmupSecondsOf({ wire }: Store, isVariant: boolean): number {
  if (wire !== "http") return Math.min(values.warmup, COMPILED_WARMUP_SECONDS);
  return isVariant ? values.warmup / 2 : values.warmup;
}

function median(of: readonly Measured[], figure: (result: Measured) => number): number {
  return middleOf(of.map(figure));
}

/** Over the responses of all rounds: a median of rounds would hide a stall that occurs every few seconds. */
function quantileMs(of: readonly Measured[], share: number): number {
  const times = Float64Array.from(of.flatMap((result) => result.times)).sort();
  return times[Math.floor(times.length * share)] ?? 0;
}

/** Measures all stores alternately, and prints their tables. */
async function measure(
  stores: readonly Store[],
  variants: readonly Variant[],
  method: Method,
): Promise<void> {
  const all = new Map(
    [...stores, ...variants].map((store): [Store, Figures] => [
      store,
      { most: [], atHalf: [], atFifth: [] },
    ]),
  );
  const figures = new Map([...all].filter(([store]) => stores.includes(store)));
  progress(`${method}: warming up`);
  for (const store of all.keys())
    await load(store, method, { seconds: warmupSecondsOf(store, !figures.has(store)) });
  const alternate = async (
    name: string,
    among: ReadonlyMap<Store, Figures>,
    run: (store: Store, own: Figures) => Promise<unknown>,
  ) => {
    const processors = new Processors();
    for (let round = 0; round < values.rounds; round++) {
      progress(`${method}: round ${round + 1} ${name}`);
      // Alternate the order, so that a store's background work does not always affect the same neighbour.
      const order = round % 2 === 0 ? [...among] : [...among].reverse();
      for (const [store, own] of order) await run(store, own);
    }
    console.log(`\n${method} ${name}: ${processors}`);
  };
  await alternate("at full speed", all, async (store, { most }) =>
    most.push(await load(store, method)),
  );
  const rows = [...all].map(([{ title }, { most }]) => ({ title, rounds: most }));
  printCosts(`${method.toLowerCase()}s of 100 bytes, 64 in flight`, rows, cores);
  const lowest = Math.min(...[...figures.values()].map(({ most }) => median(most, perSecond)));
  const half = Math.max(1, Math.round(lowest / 2));
  const fifth = Math.max(1, Math.round(lowest / 5));
  await alternate("at fixed rates", figures, async (store, { atHalf, atFifth }) => {
    atHalf.push(await load(store, method, { perSecond: half }));
    if (store.wire !== "http") return;
    atFifth.push(await load(store, method, { perSecond: fifth }));
  });
  report(method, figures, half);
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
      `${median(most, ({ clientUs }) => clientUs)} us, ${median(most, ({ cost }) => cost.allServersUs).toFixed(0)} us`,
      median(atHalf, ({ clientUs, cost }) => ((clientUs + cost.allServersUs) * half) / 1e6).toFixed(
        1,
      ),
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
  const variants = variantsOf(stores);
  const withPuts = variants.filter(({ isForGetsOnly }) => isForGetsOnly !== true);
  const withOwnKeys = variants.filter(({ prepare }) => prepare !== undefined);
  for (const store of [...stores, ...withOwnKeys]) {
    progress(`${store.title}: ${values.keys} keys`);
    await store.prepare?.();
    await load(store, "PUT", { isFill: true });
  }
  const takeLong = stores.filter(({ wire }) => wire === "etcd" || wire === "http");
  for (const size of values.sizes) {
    if (size === "100") {
      await measure(stores, variants, "GET");
      await measure(stores, withPuts, "PUT");
    } else {
      const outcome = await compareSize(size, takeLong, smallLoad, values.rounds, cores);
      process.exitCode ||= exitCodeOf(outcome, values.goals);
    }
  }
  printFormula();
  await Promise.all(servers.map((server) => server.stop()));
} catch (error) {
  if (!(error instanceof CliError)) throw error;
  process.stderr.write(`${error.message}\n`);
  process.exitCode = error.exitCode;
} finally {
  workspace.remove();
}
