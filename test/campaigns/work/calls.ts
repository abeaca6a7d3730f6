/**
 * Counts the requests and scanned rows of the client's calls on ranges, and of those that are made of several requests.
 * The names are those of `npm run bench -- wide`, which measures their time on more keys.
 */
import { strict as assert } from "node:assert";
import { createClient, type GyreClient } from "../../../src/client/client.ts";
import type { ClientWorld } from "../../../src/client/contract/http.ts";
import { tryLock } from "../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import type { Counts } from "./budget.ts";
import { WorkCluster } from "./work-cluster.ts";

const LIVE_KEYS = 1_000;
const DEAD_KEYS = 1_000;
const BATCH_KEYS = 500;
const SETTLED_MS = 5_000;
/** For the replicas that a quorum did not wait for, and for the keys with a TTL of one second. */
const PAUSE_MS = 1_500;
const text = "v".repeat(100);
const ttl = 86_400;

type Change = { op: "put"; text: string; ttl?: number } | { op: "delete" };

interface Clients {
  readonly plain: GyreClient;
  readonly atomic: GyreClient;
  readonly counters: GyreClient;
}

/** `round` is 0 for the first call, and 1 for the repeated one, which is counted. */
type Call = (clients: Clients, round: number) => Promise<unknown>;

function keysOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => prefix + String(index).padStart(4, "0"));
}

async function write(client: GyreClient, keys: readonly string[], change: Change): Promise<void> {
  for (let at = 0; at < keys.length; at += BATCH_KEYS) {
    const results = await client.batch(
      keys.slice(at, at + BATCH_KEYS).map((key) => ({ ...change, key })),
    );
    assert(results.every(({ status }) => status < 300));
  }
}

async function fill({ plain, atomic }: Clients): Promise<void> {
  await plain.ensureNamespace("atomic", { kind: "atomic" });
  await plain.ensureNamespace("counters", { kind: "counters", windowSeconds: 3_600 });
  const live = [
    ...keysOf("k:", LIVE_KEYS),
    ...["deleted:z", "expired:z"].flatMap((prefix) => keysOf(prefix, 10)),
    ...["all0:", "all1:"].flatMap((prefix) => keysOf(prefix, 100)),
  ];
  await write(plain, [...live, ...keysOf("deleted:", DEAD_KEYS)], { op: "put", text });
  await write(plain, keysOf("deleted:", DEAD_KEYS), { op: "delete" });
  await write(plain, keysOf("expired:", DEAD_KEYS), { op: "put", text, ttl: 1 });
  await atomic.put("session", text, { ttl });
}

function list(prefix: string, maxKeys: number, more = {}): Call {
  return async ({ plain }) =>
    assert.equal((await Array.fromAsync(plain.list({ prefix, maxKeys, ...more }))).length, maxKeys);
}

function mirror(prefix: string, keys: number): Call {
  return async ({ plain }) => {
    await using opened = await plain.mirror(prefix);
    assert.equal(opened.keys().length, keys);
  };
}

function limit(algorithm: "local" | "fixed" | "sliding"): Call {
  return async ({ atomic, counters }) => {
    const common = { limit: 100, prefix: `${algorithm}:` };
    const limiter =
      algorithm === "local"
        ? createRateLimiter(counters, { ...common, algorithm })
        : createRateLimiter(atomic, { ...common, algorithm, windowSeconds: 3_600 });
    assert((await limiter.limit("user")).decided);
  };
}

const CALLS: Readonly<Record<string, Call>> = {
  "list-10": list("k:", 10),
  "list-10-reverse": list("k:", 10, { reverse: true }),
  "list-1k": list("k:", 1_000),
  "list-1k-values": list("k:", 1_000, { values: true }),
  "queue-1k-deleted": list("deleted:", 10),
  "queue-1k-expired": list("expired:", 10),
  "count-1k": async ({ plain }) => assert.equal(await plain.count({ prefix: "k:" }), LIVE_KEYS),
  "count-behind-1k-deleted": async ({ plain }) =>
    assert.equal(await plain.count({ prefix: "deleted:" }), 10),
  "mirror-1k": mirror("k:", LIVE_KEYS),
  "mirror-behind-1k-deleted": mirror("deleted:", 10),
  "deleteAll-100": async ({ plain }, round) =>
    assert.equal(await plain.deleteAll({ prefix: `all${round}:` }), 100),
  "getMany-1k": ({ plain }) => plain.getMany(keysOf("k:", 1_000)),
  updateJson: ({ plain }) => plain.updateJson<number>("number", (old = 0) => old + 1),
  "getAndTouch-ifTtlBelow": ({ atomic }) =>
    atomic.getAndTouch("session", { ttl, ifTtlBelow: ttl / 2 }),
  "getOrSet-hit": ({ plain }) => plain.getOrSet("cached", () => text, { ttl }),
  "getOrSet-miss": ({ plain }, round) => plain.getOrSet(`missing${round}`, () => text, { ttl }),
  "with-get": ({ plain }) => plain.with({ prefix: "k:" }).get("0000"),
  "limit-local": limit("local"),
  "limit-fixed": limit("fixed"),
  "limit-sliding": limit("sliding"),
  "lock-unlock": async ({ atomic }) => assert(await (await tryLock(atomic, "lock"))?.release()),
};

/** By the name of the call. */
export async function countCalls(directory: string): Promise<Record<string, Counts>> {
  const cluster = new WorkCluster(1);
  await cluster.start(directory, { settledMs: SETTLED_MS });
  let requests = 0;
  const world: ClientWorld = {
    ...cluster.world,
    fetch(url, init) {
      requests++;
      return cluster.world.fetch(url, init);
    },
  };
  const clientOf = (namespace: string): GyreClient =>
    createClient({ endpoints: cluster.urls, namespace, world });
  const clients = {
    plain: clientOf("default"),
    atomic: clientOf("atomic"),
    counters: clientOf("counters"),
  };
  const run = async (act: () => Promise<unknown>): Promise<void> => {
    await cluster.call(1, 1, act);
    await cluster.pass(PAUSE_MS);
  };
  await run(() => fill(clients));
  const counts: Record<string, Counts> = {};
  for (const [name, call] of Object.entries(CALLS)) {
    await run(() => call(clients, 0));
    const before = { requests, rows: await cluster.sumOf("gyre_range_rows_total") };
    await run(() => call(clients, 1));
    const scannedRows = (await cluster.sumOf("gyre_range_rows_total")) - before.rows;
    counts[name] = { requests: requests - before.requests, scannedRows };
  }
  return counts;
}
