/** What the route and the service make of a transaction, over a store that only records it. */
import { beforeEach, describe, expect, test } from "bun:test";
import { decode, encode } from "@msgpack/msgpack";
import type { Grant } from "../../../../src/core/access/permit.ts";
import type {
  TransactOutcome,
  TransactRequest,
} from "../../../../src/replication/replica/transaction-requests.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import { createHttpWorld, type HttpWorld, START_MS } from "../../../support/http-world.ts";
import { gapsOf } from "../../../support/openapi-check.ts";
import {
  STUB_REVISION,
  type StubbedTransactions,
  stubTransactions,
} from "../../../support/stub-transactions.ts";

const ACKS = { primary: 1, fallback: 0, of: 3 };
const PUT = { op: "put", key: "a", value: btoa("one") };
const ADD = { op: "add", key: "n", by: 1 };
const CHECK = { op: "check", key: "c", ifMatch: '"7"' };
const DELETE = { op: "delete", key: "d" };
const RETRY = { "idempotency-key": "once" };

let world: HttpWorld;
let store: StubbedTransactions;

const configure = (name: string, settings: object) =>
  world.call("PUT", `/v1/namespaces/${name}`, { body: JSON.stringify(settings) });

beforeEach(async () => {
  world = await createHttpWorld();
  store = stubTransactions(world);
  await configure("app", { kind: "atomic", transactions: true });
  await configure("exact", { kind: "atomic" });
});

/** The status and the body in one object. Each response is also compared with /openapi.json. */
async function send(
  ops: readonly unknown[],
  headers = {},
  namespace = "app",
): Promise<Record<string, unknown>> {
  const target = `/v1/transaction/${namespace}`;
  const response = await world.call("POST", target, {
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify({ ops }),
  });
  expect(await gapsOf("POST", target, response.clone())).toEqual([]);
  return { status: response.status, ...((await response.json()) as Record<string, unknown>) };
}

const puts = (count: number, bytes: number) =>
  Array.from({ length: count }, (_, at) => ({
    ...PUT,
    key: `k${at}`,
    value: btoa("x".repeat(bytes)),
  }));

describe("a transaction", () => {
  test("reaches the store with each operation's fields, and returns one revision", async () => {
    const put = { ...PUT, ttl: 2, contentType: "a/b", metadata: [1], ifNoneMatch: "*" };
    expect(await send([put, CHECK, { ...ADD, max: 5 }, DELETE])).toEqual({
      status: 200,
      revision: STUB_REVISION,
      etag: `"${STUB_REVISION}"`,
    });
    expect(store.requests[0]?.operations).toMatchObject([
      {
        key: { text: "a" },
        change: { op: "put", contentType: "a/b", metadata: "[1]", expiresAtMs: START_MS + 2000 },
        ifNoneMatch: { any: true },
        ttlMs: 2000,
      },
      { change: { op: "check" }, ifMatch: { tags: ['"7"'] } },
      { change: { op: "add", by: 1, min: null, max: 5 }, ttlMs: 0 },
      { change: { op: "delete" } },
    ]);
  });

  test("takes the context of a get as a condition", async () => {
    const read = await send([{ op: "get", key: "c" }]);
    const [{ status, context }] = read["results"] as [{ status: number; context: string }];
    expect(status).toBe(404);
    await send([PUT, { op: "check", key: "c", context }]);
    expect(store.requests[0]?.operations.map((one) => one.seenRevision)).toEqual([null, 0]);
    expect(await send([CHECK, { ...PUT, context }])).toMatchObject({ status: 422, index: 1 });
  });

  test("has the namespace's default TTL and its limit for a value", async () => {
    await configure("app", { defaultTtlSeconds: 60, valueBytesMax: 3 });
    await send([PUT, ADD, { ...PUT, key: "b", ttl: 0 }, DELETE, CHECK]);
    expect(store.requests[0]?.operations.map(({ ttlMs }) => ttlMs)).toEqual([60e3, 60e3, 0, 0, 0]);
    expect(await send([ADD, ...puts(1, 4)])).toMatchObject({ status: 413, index: 1, bytesMax: 3 });
  });

  test("may have 32 keys and 256 KiB of values", async () => {
    expect(await send(puts(32, 8192))).toMatchObject({ status: 200 });
    expect(await send(puts(4, 65_536))).toMatchObject({ status: 200 });
    expect(await send(puts(33, 1))).toMatchObject({ status: 400 });
    expect(await send([...puts(4, 65_536), PUT])).toMatchObject({ status: 413, bytesMax: 262_144 });
    expect(await send(puts(1, 65_537))).toMatchObject({ status: 413, index: 0, bytesMax: 65_536 });
    expect(await send(puts(1, 800_000))).toMatchObject({ status: 413 });
    expect(store.requests).toHaveLength(2);
  });

  test.each<[string, unknown, number]>([
    ["is no object", 1, 400],
    ["is a take", { op: "take", key: "k" }, 400],
    ["is a get", { op: "get", key: "k" }, 400],
    ["has no key", { op: "delete" }, 400],
    ["has too long a key", { op: "delete", key: "k".repeat(513) }, 414],
    ["repeats a key", { ...CHECK, key: "a" }, 400],
    ["is a check without a condition", { op: "check", key: "k" }, 400],
    ["is a put without a value", { op: "put", key: "k" }, 400],
    ["is an add without an amount", { op: "add", key: "k" }, 400],
    ["has a null condition", { ...DELETE, ifMatch: null }, 400],
    ["has a negative TTL", { ...ADD, ttl: -1 }, 400],
    ["has its own idempotency key", { ...DELETE, idempotencyKey: "i" }, 400],
    ["has its own sequence", { ...DELETE, sequence: 1 }, 400],
  ])("is refused with the index of an operation that %s", async (_, operation, status) => {
    expect(await send([PUT, operation])).toMatchObject({ status, index: 1 });
    expect(store.requests).toEqual([]);
  });

  test("is refused without a write, and with a header or an option that cannot apply", async () => {
    const refusals = [
      await send([]),
      await send([CHECK]),
      await send([PUT], { "if-match": '"7"' }),
      await send([PUT], { "gyre-sequence": "1" }),
      await send([PUT], {}, "app?w=1"),
      await send([PUT], {}, "app?ttl=1"),
    ];
    for (const refusal of refusals) expect(refusal).toMatchObject({ code: "bad_request" });
    expect(store.requests).toEqual([]);
  });

  test("gets the error of the single operation that failed, with its index", async () => {
    store.outcomes.push(
      { status: "refused", index: 1, failure: { status: "precondition-failed", etag: '"8"' } },
      {
        status: "refused",
        index: 2,
        failure: { status: "out-of-range", value: 5, expiresAtMs: 0 },
      },
      { status: "refused", index: 2, failure: { status: "not-a-number" } },
      { status: "quorum-not-reached", acks: ACKS, needed: 2, indeterminate: true },
    );
    const next = () => send([PUT, CHECK, ADD], RETRY);
    expect(await next()).toMatchObject({ status: 412, index: 1, reason: "changed" });
    expect(await next()).toMatchObject({ status: 412, index: 2, reason: "out_of_range", value: 5 });
    expect(await next()).toMatchObject({ status: 409, index: 2, code: "not_a_number" });
    expect(await next()).toMatchObject({ status: 503, indeterminate: true });
  });
});

describe("the digest of a transaction", () => {
  const digestOf = async (ops: readonly object[]) => {
    expect(await send(ops, RETRY)).toMatchObject({ status: 200 });
    return store.requests.at(-1)?.retry?.digest;
  };

  test("is the same in MessagePack, later, and under another default TTL", async () => {
    const put = { ...PUT, ttl: 1.5, metadata: { n: 1 } };
    const first = await digestOf([put, ADD, CHECK]);
    world.advance(5_000);
    await configure("app", { defaultTtlSeconds: 60 });
    const response = await world.call("POST", "/v1/transaction/app", {
      headers: { "content-type": "application/msgpack", ...RETRY },
      body: encode({ ops: [{ ...put, value: Buffer.from("one") }, ADD, CHECK] }).slice(),
    });
    const body = decode(await response.arrayBuffer(), { useBigInt64: true });
    expect(body).toMatchObject({ revision: BigInt(STUB_REVISION) });
    expect(store.requests.map(({ retry }) => retry?.digest)).toEqual([expect.any(String), first]);
  });

  test("differs for each field of each operation, and for their order", async () => {
    const conditions = [{ key: "x" }, { ifMatch: '"1"' }, { ifNoneMatch: '"1"' }];
    const expiries = [{}, { ttl: 1 }, { ttl: 2 }, { expires: 2e9 }, ...conditions];
    const varied = (base: object, changes: object[]) => changes.map((one) => ({ ...base, ...one }));
    const seconds = [
      ...varied(PUT, [...expiries, { value: "" }, { contentType: "a/b" }, { metadata: 1 }]),
      ...varied(ADD, [...expiries, { by: 2 }, { min: 1 }, { max: 1 }]),
      ...varied({ ...DELETE, key: "c" }, [{}, { ifMatch: '"7"' }, ...conditions]),
      ...varied(CHECK, [{}, ...conditions]),
    ];
    const digests = new Set([await digestOf([PUT, DELETE])]);
    for (const second of seconds) digests.add(await digestOf([DELETE, second]));
    expect(digests.size).toBe(seconds.length + 1);
  });
});

describe("a namespace that is not atomic", () => {
  test.each([
    ["default", 400, "--kind atomic`"],
    ["nowhere", 404, "gyre namespace create nowhere --kind atomic`"],
  ])("%s refuses them with the command that helps", async (name, status, command) => {
    const code = status === 400 ? "transactions_disabled" : "namespace_not_found";
    for (const operation of [PUT, { op: "get", key: "k" }]) {
      const detail = expect.stringContaining(command);
      expect(await send([operation], {}, name)).toMatchObject({ status, code, detail });
    }
  });
});

describe("the first transaction of an atomic namespace", () => {
  const isRecorded = () =>
    world.layout?.namespaces.find(({ name }) => name === "exact")?.transactions;

  test.each([PUT, { op: "get", key: "k" }])(
    "is recorded in the layout before it runs: %j",
    async (op) => {
      expect(await send([op], {}, "exact")).toMatchObject({ status: 200 });
      const reached = op === PUT ? [{ namespace: { name: "exact", transactions: true } }] : [];
      expect(store.requests).toMatchObject(reached);
      expect(isRecorded()).toBe(true);
    },
  );

  test("needs only the rights for its keys, and changes no layout without them", async () => {
    const headers = bearer(
      addToken(world.access, [{ allow: ["write"], namespace: "exact", prefix: "a" }]),
    );
    world.access.state = "closed";
    expect(await send([DELETE], headers, "exact")).toMatchObject({ status: 403 });
    expect(await send([{ op: "what" }], headers, "exact")).toMatchObject({ status: 400 });
    expect(isRecorded()).toBeUndefined();
    expect(await send([PUT], headers, "exact")).toMatchObject({ status: 200 });
  });

  test("does nothing, and may be retried, if the voters do not record it", async () => {
    world.tooOld = "They refuse";
    const detail = expect.stringContaining("They refuse");
    expect(await send([PUT], {}, "exact")).toMatchObject({
      status: 503,
      code: "not_ready",
      detail,
    });
    expect(store.requests).toEqual([]);
  });
});

describe("each key of a transaction", () => {
  test("needs the rights of its operation, and a check needs write", async () => {
    const grants: Grant[] = [
      { allow: ["read"], namespace: "app", prefix: "r" },
      { allow: ["write"], namespace: "app", prefix: "w" },
      { allow: ["read", "write"], namespace: "app", prefix: "both" },
    ];
    const headers = bearer(addToken(world.access, grants));
    world.access.state = "closed";
    const allowed = async (first: object, second: object): Promise<string[]> => {
      const keys: string[] = [];
      for (const key of ["r", "w", "both", "other"]) {
        const done = await send(
          [
            { ...first, key: "both0" },
            { ...second, key },
          ],
          headers,
        );
        if (done["status"] === 200) keys.push(key);
        else expect(done).toMatchObject({ status: 403, index: 1 });
      }
      return keys;
    };
    for (const write of [PUT, DELETE, CHECK])
      expect(await allowed(PUT, write)).toEqual(["w", "both"]);
    expect(await allowed(PUT, ADD)).toEqual(["both"]);
    expect(await allowed({ op: "get" }, { op: "get" })).toEqual(["r", "both"]);
    expect(store.requests).toHaveLength(7);
  });

  test("counts against the rate limit, and in the namespace's usage", async () => {
    await configure("app", { requestsPerSecondPerNode: 10 });
    expect(await send(puts(32, 1))).toMatchObject({ status: 200 });
    expect(await send([PUT])).toMatchObject({ status: 429 });
    world.advance(10_000);
    await send([{ op: "get", key: "a" }]);
    store.outcomes.push({ status: "overloaded" });
    await send([PUT, ADD]);
    const { id } = (store.requests[0] as TransactRequest).namespace;
    const totals = { writes: 32, reads: 1, rateLimited: 1, overloaded: 2 };
    expect(world.service.limiter.totals(id)).toMatchObject(totals);
    const { operations } = world.service.metrics.totals();
    const counted = operations.find(({ name }) => name === "transaction");
    expect(counted).toMatchObject({ clientErrors: 1, serverErrors: 1 });
  });

  test("is audited if it is written, with the outcome of the whole", async () => {
    await configure("app", { auditWrites: true });
    world.audits.length = 0;
    await send([PUT, CHECK, ADD]);
    store.outcomes.push(
      { status: "quorum-not-reached", acks: ACKS, needed: 2, indeterminate: true },
      { status: "refused", index: 1, failure: { status: "precondition-failed", etag: null } },
    );
    await send([DELETE]);
    await send([DELETE, CHECK]);
    expect(world.audits).toMatchObject([
      { action: "key.put", key: "a", outcome: "ok", transaction: true },
      { action: "key.add", key: "n", outcome: "ok" },
      { action: "key.delete", key: "d", outcome: "unknown" },
      { action: "key.delete", key: "d", outcome: "refused" },
    ]);
  });

  test("leaves the stale cache, also after an unknown outcome", async () => {
    const readsOfStaleGets = async (): Promise<number> => {
      const before = world.store.gets.length;
      for (const key of ["a", "d", "other"]) await world.call("GET", `/v1/kv/app/${key}?stale=60`);
      return world.store.gets.length - before;
    };
    expect(await readsOfStaleGets()).toBe(3);
    await send([PUT, DELETE]);
    expect(await readsOfStaleGets()).toBe(2);
    store.outcomes.push({
      status: "quorum-not-reached",
      acks: ACKS,
      needed: 2,
      indeterminate: true,
    });
    await send([PUT, DELETE]);
    expect(await readsOfStaleGets()).toBe(2);
  });
});

test("a transaction that is larger than the limit for writes runs, and the next waits for all its keys", async () => {
  world = await createHttpWorld({ limitUnits: () => 8 });
  store = stubTransactions(world);
  await configure("app", { kind: "atomic", transactions: true });
  const slow = Promise.withResolvers<TransactOutcome>();
  store.outcomes.push(slow.promise);
  const sent = [send(puts(32, 1)), send(puts(32, 1))];
  // No write can hold up a batch of gets, and the transactions have come as far as they can when it returns.
  const body = JSON.stringify({ ops: [{ op: "get", key: "k" }] });
  const headers = { "content-type": "application/json" };
  expect((await world.call("POST", "/v1/batch/default", { headers, body })).status).toBe(200);
  expect(store.requests).toHaveLength(1);
  slow.resolve({ status: "committed", revision: 1, etag: '"1"', acks: ACKS });
  expect(await Promise.all(sent)).toMatchObject([{ status: 200 }, { status: 200 }]);
});
