/**
 * Atomic keys, counters and transactions, beside etcd's transactions. Prints a Markdown table.
 *
 *     npm run bench -- atomic [--only transactions,contention,single] [--stores gyre] [--runtime bun]
 *
 * - `regions`: the median duration of one client's requests, divided by `--rtt`, in the setup of regions/main.ts. etcd
 *   is asked at a follower. The write and the get use one key, and the first write a new key each time.
 * - `counter`: the same for an add to a counter at `consistency=one`.
 * - `transactions`: the same for transactions, of which each row sends 15 in turn, without a warm-up.
 * - `contention`: 12 clients, four in each region, transfer between random pairs of ten keys. Gyre's are the
 *   default client, with its retries. Failures are clear refusals and unknown outcomes, but not failed checks.
 * - `hot`: successful increments of one key by 64 clients. Gyre gets `add=1`. etcd has no such operation, so each
 *   client repeats a compare-and-swap, and its failures are the lost races.
 * - `many`: puts by 64 clients to 10,000 keys, through any node, so most atomic puts need a new term. Plain puts
 *   alternate with them on the same nodes. etcd's comparison always holds.
 * - `single`: the same puts, and gets, in alternation with the bundle of a release. Neither uses a transaction.
 *
 * The goals are 1.3 round trips for a get or a repeated write, 4.5 for a transaction, at most 1 % of failures under
 * contention, ten times etcd's rate on a hot key, and half the rate of plain puts on many.
 *
 * etcd is asked over gRPC, on one connection to each member (etcd/connection.ts).
 */
import process from "node:process";
import { bundleOf } from "../scripts/build/cached-bundle.ts";
import { CliError } from "../src/program/platform/errors.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { COMMITS, commitOf } from "../test/support/harness/versions.ts";
import type { LoadOptions } from "./load.ts";
import { etcd, findProgram, gyre, releasedRoot } from "./peers-stores.ts";
import { cell, NOT_MEASURED, rates } from "./rates.ts";
import { etcdInRegions, gyreInRegions, isLeader } from "./regions/stores.ts";
import { runLoad, type Server, Workspace } from "./servers.ts";
import {
  contend,
  EtcdTransactor,
  GyreTransactor,
  keysOf,
  medianMs,
  readAndMove,
  type Transactor,
} from "./transactions.ts";
import { createNamespace, loadOn, row } from "./usual.ts";

const GROUPS = [
  "regions",
  "counter",
  "transactions",
  "contention",
  "hot",
  "many",
  "single",
] as const;

const values = await readCommandLine({
  name: "npm run bench -- atomic",
  description: "Atomic keys, counters and transactions, beside etcd's transactions",
  options: {
    only: { type: "choices", of: GROUPS, default: GROUPS.join(), description: "Rows to measure" },
    stores: { type: "choices", of: ["gyre", "etcd"], default: "gyre,etcd", description: "Stores" },
    runtime: {
      type: "choice",
      of: ["node", "bun"],
      default: "node",
      description: "Gyre's runtime",
    },
    rtt: { type: "count", default: 80, description: "Round-trip time between regions, in ms" },
    rounds: { type: "count", default: 3, description: "Measurements of each rate" },
    seconds: { type: "count", default: 2, description: "Length of each measurement" },
    warmup: { type: "count", default: 3, description: "Seconds of each load before the first" },
    contend: { type: "count", default: 30, description: "Seconds of each load of `contention`" },
    released: {
      type: "text",
      hint: "VERSION",
      default: Object.keys(COMMITS).at(-1) as string,
      description: "The release that `single` compares with",
    },
    etcd: { type: "text", hint: "PATH", description: "Path of etcd, if it is not on the PATH" },
    port: { type: "count", default: 7500, description: "First of the 100 ports used" },
  },
});

/** So many that no key is drawn twice. */
const ENDLESS_KEYS = 1e12;
const ADD = { method: "POST", bodyBytes: 0 } as const;
const TRANSACTIONS_PER_ROW = 15;
const WITH_TRANSACTIONS = { kind: "atomic", transactions: true };

const workspace = new Workspace();
const wants = (group: (typeof GROUPS)[number]): boolean => values.only.includes(group);
const wantsTransactions = wants("transactions") || wants("contention");
const hasGyre = values.stores.includes("gyre");

/** The median duration of one client's requests, in round trips. */
async function roundTrips(server: Server | undefined, load: Partial<LoadOptions>): Promise<string> {
  if (server === undefined) return NOT_MEASURED;
  const alone = { ...loadOn([server], "PUT", values.seconds), connections: 1, keys: 1 };
  const { p50Ms, failures } = await runLoad({ ...alone, ...load });
  return `${(p50Ms / values.rtt).toFixed(2)}${failures === 0 ? "" : `, ${failures} failed`}`;
}

async function transactionsAlone(node?: Server, follower?: Server): Promise<void> {
  const member = follower && new EtcdTransactor(follower.port);
  const stores = [node && new GyreTransactor(node.port, "bank"), member];
  const measure = async (
    what: string,
    goal: number | "",
    request: (store: Transactor, turn: number) => ReturnType<Transactor["read" | "write"]>,
  ): Promise<void> => {
    const cells = stores.map(async (store) => {
      if (store === undefined) return NOT_MEASURED;
      const tookMs = await medianMs(TRANSACTIONS_PER_ROW, (turn) => request(store, turn));
      return (tookMs / values.rtt).toFixed(2);
    });
    row(`round trips of ${values.rtt} ms: ${what}`, goal, ...(await Promise.all(cells)));
  };
  const put = (store: Transactor, prefix: string, count: number) =>
    store.write(keysOf(prefix, count).map((key) => ({ key, number: 1 })));
  for (const count of [2, 32]) {
    await measure(`transaction on ${count} new keys`, 4.5, (store, turn) =>
      put(store, `new-${count}-${turn}`, count),
    );
  }
  await measure("transaction on the same 2 keys again", 4.5, (store) => put(store, "same", 2));
  await measure("read of 2 keys together", "", (store) => store.read(keysOf("same", 2)));
  member?.close();
}

async function contention(ours: readonly Server[], theirs: readonly Server[]): Promise<void> {
  const nodes = ours.map(({ port }) => new GyreTransactor(port, "bank"));
  const members = theirs.map(({ port }) => new EtcdTransactor(port));
  const checked = (stores: readonly Transactor[]) =>
    stores.length === 0 ? NOT_MEASURED : contend(stores, "checked", values.contend, readAndMove);
  const title = (how: string) => `failures of 12 clients on ten keys: ${how}`;
  // Both stores at once, because they mostly wait.
  const cells = await Promise.all([checked(nodes), checked(members)]);
  for (const member of members) member.close();
  row(title("a read, then two checked puts"), "1 %", ...cells);
  if (!hasGyre) return;
  const added = await contend(nodes, "added", values.contend, (node, ...keys) =>
    node.move(...keys),
  );
  row(title("two adds"), "1 %", added, NOT_MEASURED);
}

async function acrossRegions(program: string | null): Promise<void> {
  const { runtime, port, rtt } = values;
  const ours = hasGyre ? (await gyreInRegions(workspace, runtime, port, rtt)).servers : [];
  const theirs =
    program === null || !(wants("regions") || wantsTransactions)
      ? []
      : (await etcdInRegions(workspace, program, port + 10, rtt)).servers;
  await Promise.all([...ours, ...theirs].map((server) => server.start()));
  const leads = await Promise.all(theirs.map((server) => isLeader(server.port)));
  const follower = theirs[leads.indexOf(false)];
  const node = ours.at(-1);
  if (wants("regions")) {
    await createNamespace(ours.slice(-1), "atomic", { kind: "atomic" });
    const path = "/v1/kv/atomic/key-{n}";
    const cells = async (load: Partial<LoadOptions>, wire: NonNullable<LoadOptions["wire"]>) => [
      await roundTrips(node, { ...load, path }),
      await roundTrips(follower, { ...load, wire, path: "key-{n}" }),
    ];
    const title = (what: string) => `round trips of ${rtt} ms: ${what}`;
    row(title("write by the node that wrote last"), 1.3, ...(await cells({}, "etcd-increment")));
    row(title("get"), 1.3, ...(await cells({ method: "GET" }, "etcd")));
    row(title("first write of a key"), "", ...(await cells({ keys: ENDLESS_KEYS }, "etcd-txn")));
  }
  if (wants("counter")) {
    await createNamespace(ours.slice(-1), "hits", { kind: "counters", windowSeconds: 60 });
    const add = await roundTrips(node, { ...ADD, path: "/v1/kv/hits/key?add=1&consistency=one" });
    row(`round trips of ${rtt} ms: counter add at \`consistency=one\``, 0, add, NOT_MEASURED);
  }
  if (wantsTransactions) await createNamespace(ours.slice(-1), "bank", WITH_TRANSACTIONS);
  if (wants("transactions")) await transactionsAlone(node, follower);
  if (wants("contention")) await contention(ours, theirs);
  await Promise.all([...ours, ...theirs].map((server) => server.kill()));
}

async function onOneMachine(program: string | null): Promise<void> {
  const { port } = values;
  const ours = hasGyre ? gyre(workspace, values.runtime, port).servers : [];
  // A workspace of its own, because etcd's data directories have fixed names.
  const theirs = program === null ? [] : (await etcd(new Workspace(), program, port + 10)).servers;
  await Promise.all([...ours, ...theirs].map((server) => server.start()));
  await createNamespace(ours, "atomic", { kind: "atomic" });
  if (wants("hot")) {
    const [add, swap] = await rates(
      values,
      [ours, { ...ADD, path: "/v1/kv/atomic/hot?add=1" }],
      [theirs, { wire: "etcd-increment", path: "hot" }],
    );
    row("one hot key: increments a second", "10 times etcd's", cell(add, swap), cell(swap));
  }
  if (wants("many")) {
    const [plain, atomic, txn] = await rates(
      values,
      [ours, {}],
      [ours, { path: "/v1/kv/atomic/key-{n}" }],
      [theirs, { wire: "etcd-txn", path: "key-{n}" }],
    );
    row("many keys: atomic puts a second", "0.5 of plain puts", cell(atomic, plain), cell(txn));
    row("many keys: plain puts a second", "", cell(plain), NOT_MEASURED);
  }
  await Promise.all([...ours, ...theirs].map((server) => server.kill()));
}

/** On clusters of their own, so that both have the same past. */
async function besideRelease(): Promise<void> {
  const { runtime, released } = values;
  const port = values.port + 40;
  const entry = bundleOf(runtime, releasedRoot(commitOf(released)));
  const old = workspace.cluster(runtime, "released", port, { logLevel: "error", entry });
  const ours = workspace.cluster(runtime, "single", port + 5, { logLevel: "error" });
  await Promise.all([...old, ...ours].map((server) => server.start()));
  const kinds = [
    [old, "atomic", { kind: "atomic" }],
    [ours, "atomic", { kind: "atomic" }],
    [ours, "bank", WITH_TRANSACTIONS],
  ] as const;
  for (const [servers, name, kind] of kinds) await createNamespace(servers, name, kind);
  const loads = (load: Partial<LoadOptions>) =>
    kinds.map(([servers, name]) => [servers, { ...load, path: `/v1/kv/${name}/key-{n}` }] as const);
  for (const [servers, load] of loads({ isFill: true }))
    await runLoad({ ...loadOn(servers, "PUT", 0), ...load });
  for (const method of ["PUT", "GET"] as const) {
    const [before, without, withThem] = await rates(values, ...loads({ method }));
    const title = (where: string) => `single ${method.toLowerCase()}s a second: ${where}`;
    row(title(released), "", cell(before), NOT_MEASURED);
    row(title("without transactions"), 1, cell(without, before), NOT_MEASURED);
    row(title("with `transactions: true`"), 1, cell(withThem, before), NOT_MEASURED);
  }
}

try {
  const program = values.stores.includes("etcd") ? findProgram("etcd", values.etcd) : null;
  console.log(
    "A rate is followed by the failed requests, and the servers' CPU time for each request.\n",
  );
  row("", "goal", `Gyre on ${values.runtime === "node" ? "Node" : "Bun"}`, "etcd");
  row("---", "---", "---", "---");
  if (wants("regions") || wants("counter") || wantsTransactions) await acrossRegions(program);
  if (wants("hot") || wants("many")) await onOneMachine(program);
  if (wants("single") && hasGyre) await besideRelease();
} catch (error) {
  if (!(error instanceof CliError)) throw error;
  console.error(error.message);
  process.exit(error.exitCode);
}
// Also ends the servers and removes their data.
process.exit(0);
