import { beforeEach, describe, expect, test } from "bun:test";
import { EVERYTHING, type KeyRight, permitOf } from "../../../src/core/access/permit.ts";
import { utf8Encode } from "../../../src/core/base/bytes.ts";
import { BATCH_BYTES_MAX, LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import { DiskFullError } from "../../../src/env/disk.ts";
import type { BatchSource } from "../../../src/service/batch.ts";
import type { BatchItemInput, ListInput, PutInput } from "../../../src/service/inputs.ts";
import { Refusal } from "../../../src/service/refusal.ts";
import {
  createHttpWorld,
  type HttpWorld,
  START_MS,
  settingsWith,
} from "../../support/http-world.ts";

const K = { namespace: "default", key: "a/k" };
const VALUE = utf8Encode("value");
let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

const allowing = (right: KeyRight) =>
  permitOf("id", [{ allow: [right], namespace: "default", prefix: "a/" }]);
const codeOf = (outcome: { kind: string }) =>
  outcome instanceof Refusal ? outcome.code : outcome.kind;
const put = (fields: Partial<PutInput> = {}, permit = EVERYTHING) =>
  world.service.put(permit, { ...K, receive: (intake) => intake.whole(VALUE), ...fields });

/** The kind or the refusal code of each result, or the code of the whole batch. */
async function batch(
  operations: BatchItemInput[],
  permit = EVERYTHING,
  source: Partial<BatchSource<string>> = {},
) {
  const done = await world.service.batch(permit, {
    namespace: "default",
    open: () => ({
      receive: () => Promise.resolve({ operations, bytes: 0 }),
      valueCost: (bytes) => bytes,
      render: codeOf,
      ...source,
    }),
  });
  return done.kind === "batch" ? done.results : done.code;
}

describe("a permit", () => {
  test("is checked for each operation, and nothing refused reaches the store", async () => {
    const { service, store } = world;
    const outcomes = [
      await service.get(allowing("write"), K),
      await service.get(allowing("read"), { ...K, key: "b" }),
      await put({}, allowing("read")),
      await service.delete(allowing("read"), K),
      await service.list(allowing("list"), { namespace: "default" }),
    ];
    expect(outcomes.map(codeOf)).toEqual(outcomes.map(() => "forbidden"));
    expect(await batch([], allowing("list"))).toBe("forbidden");
    await expect(service.explain(allowing("write"), K)).rejects.toThrow(Refusal);
    expect([store.gets, store.puts, store.lists]).toEqual([[], [], []]);
  });

  test("is checked for each key of a batch", async () => {
    const operations: BatchItemInput[] = [
      { kind: "get", key: "a/1" },
      { kind: "get", key: "b/1" },
      { kind: "delete", key: "a/2" },
    ];
    expect(await batch(operations, allowing("read"))).toEqual(["read", "forbidden", "forbidden"]);
  });

  test("is checked before the namespace is looked up", async () => {
    const input = { ...K, namespace: "other" };
    expect(codeOf(await world.service.get(allowing("read"), input))).toBe("forbidden");
    expect(world.refreshes).toBe(0);
    expect(codeOf(await world.service.get(EVERYTHING, input))).toBe("namespace_not_found");
    expect(world.refreshes).toBe(1);
  });
});

describe("a single put and a put in a batch", () => {
  test("get the same defaults from their namespace", async () => {
    world.settings.set(1, settingsWith({ defaultTtlSeconds: 60, consistency: "all" }));
    await put();
    await batch([{ kind: "put", key: K.key, value: VALUE }]);
    const [single, batched] = world.store.puts;
    expect(single).toMatchObject({
      consistency: { level: "all" },
      sloppy: false,
      content: { contentType: "application/octet-stream", expiresAtMs: START_MS + 60_000 },
    });
    expect(batched).toEqual(single);
  });

  const broken: [string, Partial<PutInput & BatchItemInput>, string][] = [
    ["an empty key", { key: "" }, "bad_request"],
    ["a long key", { key: "k".repeat(513) }, "key_too_long"],
    ["a forged context", { context: "x" }, "invalid_context"],
    ["a long idempotency key", { idempotencyKey: "x".repeat(65) }, "bad_request"],
    ["a content type with a line break", { contentType: "a\nb" }, "bad_request"],
    ["metadata that is not JSON", { metadata: "{" }, "bad_request"],
    ["long metadata", { metadata: `"${"x".repeat(1024)}"` }, "payload_too_large"],
    ["a negative TTL", { expiry: { ttlSeconds: -1 } }, "bad_request"],
    ["a TTL that is not a number", { expiry: { ttlSeconds: Number.NaN } }, "bad_request"],
    ["an expiry in the past", { expiry: { unixSeconds: 1 } }, "bad_request"],
    ["an expiry after 9999", { expiry: { unixSeconds: 1e12 } }, "bad_request"],
  ];
  test.each(broken)("refuse %s, the single one before its value", async (_name, fields, code) => {
    const receive = () => Promise.reject(new Error("the value was asked for"));
    expect(codeOf(await put({ ...fields, receive }))).toBe(code);
    expect(await batch([{ kind: "put", key: K.key, value: VALUE, ...fields }])).toEqual([code]);
    expect(world.store.puts).toEqual([]);
  });

  test("refuse a value above the namespace's limit, whole or in pieces", async () => {
    world.settings.set(1, settingsWith({ valueBytesMax: 4 }));
    expect(await put()).toMatchObject({ code: "payload_too_large", extra: { bytesMax: 4 } });
    const results = await batch([
      { kind: "put", key: "1", value: VALUE },
      { kind: "put", key: "2", value: [VALUE.subarray(0, 3), VALUE.subarray(3)] },
    ]);
    expect(results).toEqual(["payload_too_large", "payload_too_large"]);
  });
});

describe("a put", () => {
  test("counts its TTL from the end of the upload", async () => {
    const receive: PutInput["receive"] = (intake) => {
      world.advance(3_000);
      return intake.whole(VALUE);
    };
    await put({ expiry: { ttlSeconds: 1 }, receive });
    expect(world.store.puts[0]?.content.expiresAtMs).toBe(START_MS + 4_000);
  });

  test("reports a failed condition with the key's current tag", async () => {
    const first = await put();
    const etag = first.kind === "written" ? first.done.etag : "";
    const second = await put({ ifNoneMatch: { any: true } });
    expect(second).toMatchObject({ kind: "condition-failed", etag });
  });

  test("returns a full disk as a refusal, and rejects for a bug", async () => {
    world.store.bug = new DiskFullError("full");
    expect(codeOf(await put())).toBe("disk_full");
    world.store.bug = new Error("bug");
    await expect(put()).rejects.toThrow("bug");
  });

  test("streams a large value, which a get opens as a reader", async () => {
    const receive: PutInput["receive"] = async (intake) => {
      intake.begin(null);
      await intake.add(new Uint8Array(LARGE_VALUE_BYTES + 1).fill(7));
      return await intake.end();
    };
    await put({ receive });
    const read = await world.service.get(EVERYTHING, K);
    const sibling = read.kind === "read" ? read.found.chosen[0] : undefined;
    if (read.kind !== "read" || sibling === undefined) throw new Error("no value");
    const reader = world.service.openValue(read, sibling);
    if (reader instanceof Uint8Array) throw new Error("not a large value");
    expect([...(await reader.read(LARGE_VALUE_BYTES, 1))]).toEqual([7]);
    reader.close();
  });
});

describe("a get", () => {
  test("returns without a promise when the store does", () => {
    world.store.get = () => ({ status: "overloaded" }) as never;
    expect(world.service.get(EVERYTHING, K)).toMatchObject({
      code: "overloaded",
      isTransient: true,
    });
  });

  test("refuses options that contradict each other or the namespace", async () => {
    const get = async (options: object) =>
      codeOf(await world.service.get(EVERYTHING, { ...K, options }));
    expect(await get({ consistency: 2, sloppy: true })).toBe("read");
    expect(await get({ consistency: 0 })).toBe("bad_request");
    expect(await get({ consistency: "all", sloppy: true })).toBe("bad_request");
    world.settings.set(1, settingsWith({ strict: true }));
    expect(await get({ sloppy: true })).toBe("bad_request");
  });

  test("demands what its session has written", async () => {
    const written = await put({ session: "new" });
    if (written.kind !== "written" || written.session === null) throw new Error("no session");
    const session = world.service.sealer.ofSession(written.session);
    expect(await world.service.get(EVERYTHING, { ...K, session })).toMatchObject({ kind: "read" });
    expect(world.store.gets[0]?.session?.minimum?.dots).toEqual([written.done.dot]);
    const forged = await world.service.get(EVERYTHING, { ...K, session: "x" });
    expect(codeOf(forged)).toBe("invalid_session");
  });
});

test("a list continues from its cursor, which is valid for its own range only", async () => {
  for (const key of ["a/1", "a/2", "b"]) await put({ key });
  const list = (input: Partial<ListInput>) =>
    world.service.list(EVERYTHING, { namespace: "default", prefix: "a/", limit: 1, ...input });
  const first = await list({});
  expect(first).toMatchObject({ keys: [{ name: "a/1" }] });
  const cursor = first.kind === "page" ? first.cursor : null;
  expect(await list({ cursor })).toMatchObject({ keys: [{ name: "a/2" }], cursor: null });
  expect(codeOf(await list({ cursor, prefix: "" }))).toBe("invalid_cursor");
  expect(codeOf(await list({ limit: 1_001 }))).toBe("bad_request");
});

describe("a batch", () => {
  const gets = (...keys: string[]) => keys.map((key): BatchItemInput => ({ kind: "get", key }));

  test("with a key twice is refused as a whole", async () => {
    expect(await batch(gets("a", "b", "a"))).toBe("bad_request");
    expect(world.store.gets).toEqual([]);
  });

  test("refuses the gets that would make its response too large", async () => {
    for (const key of ["a", "b"]) await put({ key });
    const results = await batch(gets("a", "b"), EVERYTHING, {
      valueCost: () => BATCH_BYTES_MAX / 2,
    });
    expect(results).toEqual(["read", "payload_too_large"]);
  });

  test("starts no operation after its deadline", async () => {
    const render: BatchSource<string>["render"] = (outcome) => {
      world.advance(5_000);
      return codeOf(outcome);
    };
    const keys = Array.from({ length: 33 }, (_, index) => `k${index}`);
    expect((await batch(gets(...keys), EVERYTHING, { render })).at(-1)).toBe("overloaded");
    expect(world.store.gets).toHaveLength(1);
  });

  test("turns a bug into the result of one operation, and logs it", async () => {
    world.store.bug = new Error("bug");
    expect(await batch(gets("a", ""))).toEqual(["internal", "bad_request"]);
    expect(world.errors.map(({ event }) => event)).toEqual(["batch-item-failed"]);
  });
});

test("metrics count by operation and class of status", () => {
  const { metrics } = world.service;
  world.advance(2);
  metrics.count("delete", 503, 0);
  const counted = metrics.collect().filter(({ value }) => value > 0);
  expect(counted).toMatchObject([
    { labels: { operation: "delete", status: "5xx" }, value: 1 },
    { labels: { operation: "delete" }, value: 0.002, type: "histogram" },
  ]);
});

describe("a request ends at its deadline", () => {
  const TIMEOUT_MS = 5_000;
  const never = (): Promise<never> => new Promise(() => undefined);

  async function afterTimeout<T>(outcome: Promise<T>): Promise<T> {
    await new Promise((resolve) => setTimeout(resolve, 0));
    world.advance(TIMEOUT_MS + 1_000);
    return outcome;
  }

  test("although its peers do not say whether the namespace exists", async () => {
    world.onRefresh = never;
    expect(codeOf(await afterTimeout(put({ namespace: "unknown" })))).toBe("not_ready");
  });

  test("although the disk does not finish its large value, which is then abandoned", async () => {
    let isAbandoned = false;
    world.store.beginValue = () => ({
      write: () => Promise.resolve(),
      end: never,
      deliver: never,
      stalledMs: () => Number.POSITIVE_INFINITY,
      abandon: () => {
        isAbandoned = true;
      },
    });
    const receive: PutInput["receive"] = async (intake) => {
      intake.begin(null);
      await intake.add(new Uint8Array(LARGE_VALUE_BYTES + 1));
      return intake.end();
    };
    const outcome = await afterTimeout(put({ receive }));
    expect([codeOf(outcome), isAbandoned, world.store.puts]).toEqual(["overloaded", true, []]);
  });
});

test("a large put whose client has gone while it waited is not stored", async () => {
  const { store } = world;
  let isGone = false;
  const deliver = async (): Promise<void> => {
    isGone = true;
  };
  store.beginValue = () => ({ ...store.values.begin(), deliver });
  const receive: PutInput["receive"] = async (intake) => {
    intake.begin(null);
    await intake.add(new Uint8Array(LARGE_VALUE_BYTES + 1));
    return intake.end();
  };
  expect(codeOf(await put({ receive, isGone: () => isGone }))).toBe("overloaded");
  expect([store.puts, [...store.values.held.values()]]).toEqual([[], [0]]);
});
