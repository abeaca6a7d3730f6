/**
 * The processor time of every kind of call on three real nodes, beside etcd, Redis and a release. Linux only. Prints a
 * Markdown table, and fails if a call does or gives a wrong result.
 *
 *     npm run bench -- wide [--only get,queue-*] [--stores gyre,etcd,redis,floor] [--released 0.8.0]
 *     npm run bench -- wide --only goals
 *
 * Times are microseconds of all threads of the servers and the client, less what the servers spend when idle. They are
 * for one call, or for one key in a row that ends in `/key`. Values have 100 bytes. etcd has three members, and Redis is
 * one server that syncs every write. The floor is ../floor.ts. A release runs with its own client and command.
 *
 * A row warms up, and raises its calls until a round takes `--round-ms` of processor time. Then the stores take turns, and
 * each figure is the median of the rounds. `--only goals` compares the rows of goals.ts with 0.8.0, in longer rounds.
 */
import { loadavg } from "node:os";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { CliError, usageError } from "../../src/program/platform/errors.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { exitCodeOf, GOALS_OPTION } from "../../test/support/goals.ts";
import { HAS_REDIS, startRedis } from "../../test/support/harness/redis-server.ts";
import { findProgram, releasedRoot } from "../peers-stores.ts";
import { Workspace } from "../servers.ts";
import { row as print } from "../usual.ts";
import { KEYS, keyOf, VALUE } from "./calls.ts";
import { Etcd } from "./etcd.ts";
import { GOALS, GOALS_RELEASE } from "./goals.ts";
import { freeClusterPort, Gyre } from "./gyre.ts";
import { type Effort, type Entrant, type Figures, measure } from "./measure.ts";
import { cpuUsOf, idleRateOf, type Meter } from "./meter.ts";
import type { Job, Row } from "./row.ts";
import { ADAPTER_ROWS } from "./rows/adapters.ts";
import { COMMAND_ROWS } from "./rows/commands.ts";
import { COORDINATION_ROWS } from "./rows/coordination.ts";
import { HTTP_ROWS } from "./rows/http.ts";
import { KEY_ROWS } from "./rows/keys.ts";
import { LOAD_ROWS } from "./rows/loads.ts";
import { RANGE_ROWS } from "./rows/ranges.ts";
import { WATCH_ROWS } from "./rows/watches.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
/** The loads run while the database is small, and the commands early because a backup takes every namespace. */
const ROWS: readonly Row[] = [
  ...LOAD_ROWS,
  ...COMMAND_ROWS,
  ...KEY_ROWS,
  ...RANGE_ROWS,
  ...COORDINATION_ROWS,
  ...WATCH_ROWS,
  ...ADAPTER_ROWS,
  ...HTTP_ROWS,
];
const TABLE_EFFORT: Effort = { rounds: 3, roundMs: 150 };
const GOALS_EFFORT: Effort = { rounds: 7, roundMs: 500 };

const flags = await readCommandLine({
  name: "npm run bench -- wide",
  description: "The processor time of every kind of call, beside etcd, Redis and a release",
  options: {
    only: {
      type: "text",
      hint: "ROW,...",
      default: "*",
      description: "Rows to measure, where a final * matches any rest; or goals",
    },
    list: { type: "flag", description: "Only print the names of the rows" },
    stores: {
      type: "choices",
      of: ["gyre", "etcd", "redis", "floor"],
      default: "gyre,etcd,redis,floor",
      description: "Stores to measure",
    },
    released: {
      type: "text",
      hint: "VERSION",
      description: "Also measures this version or commit",
    },
    etcd: { type: "text", hint: "PATH", description: "The etcd program, if it is not on the PATH" },
    rounds: { type: "count", description: "Rounds of each row (default: 3, and 7 for goals)" },
    "round-ms": {
      type: "count",
      description: "The least processor time of a round (default: 150, and 500 for goals)",
    },
    goals: GOALS_OPTION,
  },
});

interface Store {
  readonly title: string;
  readonly meter: Meter;
  /** Undefined if the store has no such call. */
  jobOf(row: Row): Job | Promise<Job> | undefined;
}

function select(patterns: readonly string[]): Row[] {
  const matches = (pattern: string, { name }: Row): boolean =>
    pattern.endsWith("*")
      ? name.startsWith(pattern.slice(0, -1))
      : name === pattern || name === `${pattern}/key`;
  const unknown = patterns.find((pattern) => !ROWS.some((row) => matches(pattern, row)));
  if (unknown !== undefined) throw usageError(`There is no row "${unknown}". --list names them`);
  return ROWS.filter((row) => patterns.some((pattern) => matches(pattern, row)));
}

async function gyreStore(root: string, title: string): Promise<Store> {
  const gyre = await Gyre.start(root);
  const has = ({ since = "" }: Row): boolean =>
    gyre.version.localeCompare(since, "en", { numeric: true }) >= 0;
  return { title, meter: gyre, jobOf: (row) => (has(row) ? row.gyre(gyre) : undefined) };
}

const releasedStore = (version: string): Promise<Store> =>
  gyreStore(releasedRoot(version, "bin"), version);

async function etcdStore(): Promise<Store> {
  const etcd = await Etcd.start(findProgram("etcd", flags.etcd));
  return { title: etcd.title, meter: etcd, jobOf: (row) => row.etcd?.(etcd) };
}

async function redisStore(): Promise<Store> {
  if (!HAS_REDIS)
    throw new CliError("redis-server is not on the PATH. Or leave it out of --stores.");
  const synced = ["--appendonly", "yes", "--appendfsync", "always"];
  const { client } = await startRedis(new Workspace().path, synced);
  await client.mset(Array.from({ length: KEYS }, (_, index) => [keyOf(index), VALUE]).flat());
  const cpuUs = async (): Promise<number> =>
    (await client.info("cpu"))
      .matchAll(/^used_cpu_(?:sys|user):(\S+)/gm)
      .reduce((sum, [, seconds]) => sum + 1e6 * Number(seconds), 0);
  return { title: "Redis", meter: { cpuUs }, jobOf: (row) => row.redis?.(client) };
}

async function floorStore(): Promise<Store> {
  const servers = new Workspace().floor(await freeClusterPort());
  await Promise.all(servers.map((server) => server.start()));
  const ports = servers.map(({ port }) => port);
  const meter = { cpuUs: () => cpuUsOf(servers) };
  return { title: "the floor", meter, jobOf: (row) => row.floor?.(ports) };
}

/** Yields each row with its figures, in the order of the stores. */
async function* measureAll(
  rows: readonly Row[],
  stores: readonly Store[],
  usual: Effort,
): AsyncGenerator<[Row, (Figures | undefined)[]]> {
  const { rounds = usual.rounds, "round-ms": roundMs = usual.roundMs } = flags;
  const idleRates = await Promise.all(stores.map(({ meter }) => idleRateOf(meter)));
  for (const row of rows) {
    const entrants = new Map<Store, Entrant>();
    for (const [index, store] of stores.entries()) {
      const job = await store.jobOf(row);
      const idleUsPerMs = idleRates[index] ?? 0;
      if (job !== undefined) entrants.set(store, { meter: store.meter, idleUsPerMs, job });
    }
    const figures = await measure(row, [...entrants.values()], { rounds, roundMs });
    yield [row, stores.map((store) => figures[[...entrants.keys()].indexOf(store)])];
  }
}

function cell(figure: number | undefined): string {
  if (figure === undefined) return "";
  return figure >= 10
    ? Math.round(figure).toLocaleString("en")
    : `${Number(figure.toPrecision(2))}`;
}

function printHead(...columns: string[]): void {
  console.log(`Node ${process.versions.node}. Times are in microseconds.\n`);
  print("", ...columns);
  print("---", ...columns.map(() => "---"));
}

async function printTable(rows: readonly Row[]): Promise<void> {
  const wants = (name: "etcd" | "redis" | "floor"): boolean =>
    flags.stores.includes(name) && rows.some((row) => row[name] !== undefined);
  const { released } = flags;
  const others = [
    ...(wants("etcd") ? [await etcdStore()] : []),
    ...(wants("redis") ? [await redisStore()] : []),
    ...(wants("floor") ? [await floorStore()] : []),
  ];
  const releases = released === undefined ? [] : [await releasedStore(released)];
  const stores = [await gyreStore(ROOT, "Gyre"), ...releases, ...others];
  printHead(
    ...["Gyre", "its client", "requests", "peer requests", "scanned rows"],
    ...releases.flatMap(({ title }) => [title, "ratio"]),
    ...others.map(({ title }) => title),
    "load average",
  );
  for await (const [{ name }, [own, ...rest]] of measureAll(rows, stores, TABLE_EFFORT)) {
    const old = rest.splice(0, releases.length);
    const figures = [
      ...[own?.totalUs, own?.clientUs, own?.requests, own?.peerRequests, own?.scannedRows],
      ...old.flatMap((each) => [each?.totalUs, own && each && own.totalUs / each.totalUs]),
      ...rest.map((each) => each?.totalUs),
      loadavg()[0],
    ];
    print(name, ...figures.map(cell));
  }
}

/** Returns how many goals are missed. */
async function printGoals(): Promise<number> {
  const release = flags.released ?? GOALS_RELEASE;
  const stores = [await gyreStore(ROOT, "Gyre"), await releasedStore(release)];
  const results = new Map<string, (Figures | undefined)[]>();
  for await (const [row, figures] of measureAll(select(Object.keys(GOALS)), stores, GOALS_EFFORT)) {
    results.set(row.name, figures);
    console.error(`Measured ${row.name}, at a load average of ${cell(loadavg()[0])}`);
  }
  printHead(release, "now", "ratio", "goal");
  let missed = 0;
  for (const [name, { title, ratioMax, of = "totalUs" }] of Object.entries(GOALS)) {
    const [now = Number.NaN, then = Number.NaN] =
      results.get(name)?.map((each) => each?.[of]) ?? [];
    const isMet = now / then <= ratioMax;
    if (!isMet) missed++;
    print(title, cell(then), cell(now), cell(now / then), `${ratioMax}${isMet ? "" : ", missed"}`);
  }
  return missed;
}

let missed = 0;
try {
  if (flags.list) console.log(ROWS.map(({ name }) => name).join("\n"));
  else if (flags.only === "goals") missed = await printGoals();
  else await printTable(select(flags.only.split(",")));
} catch (error) {
  if (!(error instanceof CliError)) throw error;
  console.error(error.message);
  process.exit(error.exitCode);
}
// Also ends the servers and removes their data.
process.exit(exitCodeOf({ failed: 0, missed }, flags.goals));
