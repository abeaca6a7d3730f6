import { beforeEach, describe, expect, test } from "bun:test";
import { decode, encode } from "@msgpack/msgpack";
import { BATCH_BYTES_MAX, LARGE_VALUE_BYTES } from "../../../../src/core/base/limits.ts";
import { batchFormOf } from "../../../../src/http/batch/batch-codec.ts";
import { digest128 } from "../../../../src/service/value-intake.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { bytesGiven } from "../../../support/fake-replicated-store.ts";
import {
  createHttpWorld,
  type HttpWorld,
  problemOf,
  START_MS,
  settingsWith,
} from "../../../support/http-world.ts";

type Result = { status: number; error?: { code: string; detail: string } } & Record<
  string,
  unknown
>;

const JSON_TYPE = { "content-type": "application/json" };
let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

function post(body: unknown, query = "") {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return world.call("POST", `/v1/batch/default${query}`, { body: text, headers: JSON_TYPE });
}

async function run(ops: readonly unknown[], query = ""): Promise<Result[]> {
  const response = await post({ ops }, query);
  expect(response.status).toBe(200);
  return ((await response.json()) as { results: Result[] }).results;
}

describe("a batch", () => {
  test("metadata nested deeper than its length allows is too long, and no bug", async () => {
    const deep = "[".repeat(1_000) + "]".repeat(1_000);
    const op = `{ "op": "put", "key": "k", "value": "", "metadata": ${deep} }`;
    const response = await post(`{ "ops": [${op}] }`);
    const { results } = (await response.json()) as { results: Result[] };
    expect(results).toMatchObject([{ status: 413, error: { code: "payload_too_large" } }]);
  });

  test("counts a ttl from the clock that judges expiry", async () => {
    world.expiryAheadMs = 4_000;
    await run([{ op: "put", key: "a", value: "", ttl: 3 }]);
    expect(world.store.puts[0]?.content.expiresAtMs).toBe(START_MS + 7_000);
    expect(await run([{ op: "get", key: "a" }])).toMatchObject([{ status: 200 }]);
  });

  test("puts, gets and deletes, and returns results in request order", async () => {
    const stored = await run([
      { op: "put", key: "a", value: "AAEC", contentType: "x/y", metadata: { m: 1 }, ttl: 60 },
      { op: "put", key: "b", value: "" },
      { op: "delete", key: "c" },
    ]);
    expect(stored.map((result) => result.status)).toEqual([204, 204, 204]);
    expect(stored[0]?.["context"]).toMatch(/^[\w-]+$/);
    const [c, a, b] = await run([
      { op: "get", key: "c" },
      { op: "get", key: "a" },
      { op: "get", key: "b" },
    ]);
    expect(c?.status).toBe(404);
    expect(c?.error?.code).toBe("not_found");
    expect(c?.["context"]).toMatch(/^[\w-]+$/);
    expect(a).toMatchObject({
      status: 200,
      value: "AAEC",
      contentType: "x/y",
      metadata: { m: 1 },
      expires: START_MS / 1000 + 60,
      siblingCount: 1,
    });
    expect(b).toMatchObject({ status: 200, value: "", contentType: "application/octet-stream" });
  });

  test("in MessagePack carries values as bytes, which stored values do not keep alive", async () => {
    const headers = { "content-type": "application/msgpack" };
    const ops = [{ op: "put", key: "a", value: Uint8Array.of(0, 255, 1) }];
    const stored = await world.call("POST", "/v1/batch/default", {
      body: encode({ ops }),
      headers,
    });
    expect(stored.headers.get("content-type")).toBe("application/msgpack");
    expect(bytesGiven(world.store.puts[0]).buffer.byteLength).toBe(3);
    const got = await world.call("POST", "/v1/batch/default", {
      body: encode({ ops: [{ op: "get", key: "a" }] }),
      headers,
    });
    const { results } = decode(await got.arrayBuffer()) as { results: Result[] };
    expect(results[0]?.["value"]).toEqual(Uint8Array.of(0, 255, 1));
  });

  test("in MessagePack carries metadata however deep its JSON is, there and back", async () => {
    // Found when one such value made a 500 of the whole batch, whose puts were stored.
    const headers = { "content-type": "application/msgpack" };
    const deep = JSON.parse("[".repeat(512) + "]".repeat(512)) as unknown;
    const exchange = async (ops: readonly unknown[]): Promise<Result[]> => {
      const body = encode({ ops }, { maxDepth: 1_000 });
      const response = await world.call("POST", "/v1/batch/default", { body, headers });
      expect(response.status).toBe(200);
      const bytes = await response.arrayBuffer();
      return (decode(bytes, { maxDepth: 1_000 }) as { results: Result[] }).results;
    };
    const put = { op: "put", key: "a", value: new Uint8Array(0), metadata: deep };
    expect(await exchange([put])).toMatchObject([{ status: 204 }]);
    const [got] = await exchange([{ op: "get", key: "a" }]);
    expect(JSON.stringify(got?.["metadata"])).toBe(JSON.stringify(deep));
  });

  test("gives each item the code of the single request, and one failure does not touch the others", async () => {
    await run([{ op: "put", key: "have", value: "MQ==" }]);
    const results = await run([
      { op: "put", key: "ok", value: "MQ==" },
      { op: "put", key: "", value: "MQ==" },
      { op: "put", key: "k".repeat(513), value: "MQ==" },
      { op: "put", key: "v", value: "not base64!" },
      { op: "put", key: "m", value: "MQ==", metadata: "x".repeat(1024) },
      { op: "put", key: "t", value: "MQ==", ttl: -1 },
      { op: "put", key: "c", value: "MQ==", context: "forged" },
      { op: "put", key: "have", value: "MQ==", ifNoneMatch: "*" },
      { op: "get", key: "g", value: "MQ==" },
      { op: "increment", key: "i" },
      { key: "n" },
      { op: "put", key: "\ud800", value: "MQ==" },
    ]);
    expect(results.map((result) => result.error?.code ?? result.status)).toEqual([
      204,
      "bad_request",
      "uri_too_long",
      "bad_request",
      "payload_too_large",
      "bad_request",
      "invalid_context",
      "precondition_failed",
      "bad_request",
      "bad_request",
      "bad_request",
      "bad_request",
    ]);
    expect(results.map((result) => result.status)).toEqual([
      204, 400, 414, 400, 413, 400, 422, 412, 400, 400, 400, 400,
    ]);
  });

  test("takes terms for all its items from the query", async () => {
    world.settings.set(1, settingsWith({ valueBytesMax: 2 }));
    const ops = [
      { op: "get", key: "g" },
      { op: "put", key: "p", value: "MQ==" },
      { op: "put", key: "large", value: "MTIz" },
    ];
    const results = await run(ops, "?r=1&w=2&sloppy=false&conflict=siblings");
    expect(results.map((result) => result.status)).toEqual([404, 204, 413]);
    expect(world.store.gets[0]).toMatchObject({
      consistency: { count: 1 },
      sloppy: false,
      conflict: "siblings",
    });
    expect(world.store.puts[0]).toMatchObject({ consistency: { count: 2 }, sloppy: false });
  });

  test("shows several live siblings as 300", async () => {
    for (const actor of [1, 2]) {
      const dot = dotOf(actor, 0, 1);
      world.store.merge(world.key("s"), { context: [dot], siblings: [siblingOf(dot)] });
    }
    const [result] = await run([{ op: "get", key: "s" }], "?conflict=siblings");
    expect(result?.status).toBe(300);
    expect(result?.["siblingCount"]).toBe(2);
    expect(result?.["siblings"]).toHaveLength(2);
  });

  test("without operations has no results", async () => {
    expect(await run([])).toEqual([]);
  });

  test("passes a failure of replication on, item by item", async () => {
    world.store.failures.push({ status: "disk-full" });
    const [first, second] = await run([
      { op: "put", key: "a", value: "MQ==" },
      { op: "put", key: "b", value: "MQ==" },
    ]);
    expect(first?.error?.code).toBe("disk_full");
    expect(first?.status).toBe(507);
    expect(second?.status).toBe(204);
  });
});

describe("a refused batch", () => {
  test("malformed as a whole is 400", async () => {
    const bad = [
      "",
      "{",
      "null",
      "[]",
      "{}",
      '{"ops":{}}',
      '{"ops":[1]}',
      '{"ops":[null]}',
      '{"ops":[],"x":1}',
      '{"ops":[[]]}',
    ];
    for (const body of bad) expect((await post(body)).status).toBe(400);
    const latin = Uint8Array.of(0x7b, 0xff, 0x7d);
    const response = await world.call("POST", "/v1/batch/default", {
      body: latin,
      headers: JSON_TYPE,
    });
    expect(response.status).toBe(400);
  });

  test("with the same key twice is 400 and does nothing", async () => {
    const ops = [
      { op: "put", key: "a", value: "MQ==" },
      { op: "get", key: "a" },
    ];
    const problem = await problemOf(await post({ ops }));
    expect(problem["detail"]).toContain("same key");
    expect(world.store.puts).toEqual([]);
  });

  test("of more than 1000 operations is 400", async () => {
    const ops = Array.from({ length: 1001 }, (_, i) => ({ op: "get", key: `k${i}` }));
    expect((await post({ ops })).status).toBe(400);
    expect((await post({ ops: ops.slice(1) })).status).toBe(200);
  });

  test("as a type that is neither JSON nor MessagePack is 415", async () => {
    const init = { body: "{}", headers: { "content-type": "text/plain" } };
    expect((await world.call("POST", "/v1/batch/default", init)).status).toBe(415);
    expect(batchFormOf("application/json; charset=utf-8").contentType).toBe("application/json");
  });

  test("beyond 64 MiB is 413 by its length alone", async () => {
    const headers = { ...JSON_TYPE, "content-length": String(BATCH_BYTES_MAX + 1) };
    const response = await world.call("POST", "/v1/batch/default", { body: "{}", headers });
    expect(response.status).toBe(413);
  });

  test("broken MessagePack is 400: cut, with a length beyond the end, nested, extension, bad UTF-8", async () => {
    const bodies = [
      [0x81, 0xa3, 0x6f, 0x70],
      [0xdd, 0xff, 0xff, 0xff, 0xff],
      Array.from({ length: 40 }, () => 0x91),
      [0xd4, 0x00, 0x00],
      [0x81, 0xa2, 0xff, 0xfe, 0x90],
    ];
    for (const bytes of bodies) {
      const response = await world.call("POST", "/v1/batch/default", {
        body: Uint8Array.from(bytes),
        headers: { "content-type": "application/x-msgpack" },
      });
      expect(response.status).toBe(400);
    }
  });

  test("names and prototypes of objects are not confused", async () => {
    const [result] = await run([JSON.parse('{"op":"get","key":"a","__proto__":{"x":1}}')]);
    expect(result?.status).toBe(400);
  });
});

test("a response stays within 64 MiB: later items are 413", async () => {
  const value = new Uint8Array(20 * 1024 * 1024);
  const dot = dotOf(1, 0, 1);
  const keys = ["a", "b", "c", "d"];
  for (const key of keys) {
    const sibling = siblingOf(dot, { value, valueBytes: value.length });
    world.store.merge(world.key(key), { context: [dot], siblings: [sibling] });
  }
  const body = encode({ ops: keys.map((key) => ({ op: "get", key })) });
  const headers = { "content-type": "application/msgpack" };
  const response = await world.call("POST", "/v1/batch/default", { body, headers });
  const { results } = decode(await response.arrayBuffer()) as { results: Result[] };
  expect(results.map((result) => result.status)).toEqual([200, 200, 200, 413]);
});

/** The results of a batch in MessagePack, encoded as the library does it by default. */
async function msgpack(ops: readonly unknown[], options = {}): Promise<Result[]> {
  const response = await world.call("POST", "/v1/batch/default", {
    body: encode({ ops }, options),
    headers: { "content-type": "application/msgpack" },
  });
  expect(response.status).toBe(200);
  return (decode(await response.arrayBuffer(), options) as { results: Result[] }).results;
}

describe("a field that is null", () => {
  const TEXTS = ["context", "ifMatch", "ifNoneMatch", "idempotencyKey", "contentType"];
  const FIELDS = [...TEXTS, "metadataText", "ttl", "expires"];

  test("is refused and named: nothing that was asked for is dropped", async () => {
    // Found when "ifMatch": null, the ETag of a key that was not there, overwrote what somebody else had put meanwhile.
    const put = (field: string) => ({ op: "put", key: field, value: "", [field]: null });
    const results = await run(FIELDS.map(put));
    const packed = await msgpack(
      // The library writes undefined as nil.
      FIELDS.map((field) => ({ ...put(field), value: new Uint8Array(0), [field]: undefined })),
    );
    for (const [at, field] of [...FIELDS, ...FIELDS].entries()) {
      const result = [...results, ...packed][at];
      expect(result).toMatchObject({ status: 400, error: { code: "bad_request" } });
      expect(result?.error?.detail).toContain(`"${field}"`);
    }
    const deletes = await run(
      TEXTS.slice(0, 4).map((field) => ({ op: "delete", key: field, [field]: null })),
    );
    expect(deletes.map((result) => result.status)).toEqual([400, 400, 400, 400]);
    expect(world.store.puts).toEqual([]);
  });

  test("is none only where null is a value: in metadata", async () => {
    const results = await run([{ op: "put", key: "a", value: "", metadata: null }]);
    expect(results).toMatchObject([{ status: 204 }]);
    expect(world.store.puts[0]?.content.metadata).toBe("");
  });
});

test("what JSON cannot hold is refused with its own reason, in its own operation", async () => {
  const value = new Uint8Array(0);
  const bad: readonly [unknown, string][] = [
    [{ at: [new Date(0)] }, "a timestamp"],
    [value, "bytes"],
    [Number.NaN, "NaN"],
    [[Number.NEGATIVE_INFINITY], "-Infinity"],
  ];
  const puts = bad.map(([metadata], i) => ({ op: "put", key: `m${i}`, value, metadata }));
  const results = await msgpack([
    ...puts,
    { op: "put", key: "t", value, expires: new Date(0) },
    { op: "get", key: new Date(0) },
    { op: "put", key: "good", value },
  ]);
  expect(results.map((result) => result.status)).toEqual([400, 400, 400, 400, 400, 400, 204]);
  for (const [at, [, reason]] of bad.entries())
    expect(results[at]?.error?.detail).toContain(reason);
  expect(results[4]?.error?.detail).toContain('"expires"');
  expect(results[5]?.error?.detail).toContain('"key"');
});

describe("numbers in metadata that a double cannot hold", () => {
  const METADATA = '{"id":106242075399214372653,"price":12345678901234.567,"all":[1e400,1.0,-0]}';

  test("are stored as they were sent, and shown so in batches, lists and siblings", async () => {
    const put = `{"op":"put","key":"a","value":"","ttl":60.0,"metadata":${METADATA}}`;
    expect(await (await post(`{"ops":[${put}]}`)).json()).toMatchObject({
      results: [{ status: 204 }],
    });
    expect(world.store.puts[0]?.content).toMatchObject({
      metadata: METADATA,
      expiresAtMs: START_MS + 60_000,
    });
    const single = await world.call("GET", "/v1/kv/default/a");
    expect(single.headers.get("gyre-metadata")).toBe(encodeURIComponent(METADATA));
    const dot = dotOf(2, 0, 1);
    const sibling = siblingOf(dot, { metadata: METADATA });
    world.store.merge(world.key("a"), { context: [dot], siblings: [sibling] });
    const accept = { accept: "application/json" };
    const responses = [
      await post({ ops: [{ op: "get", key: "a" }] }, "?conflict=latest"),
      await post({ ops: [{ op: "get", key: "a" }] }, "?conflict=siblings"),
      await world.call("GET", "/v1/keys/default?conflict=latest"),
      await world.call("GET", "/v1/kv/default/a?conflict=siblings", { headers: accept }),
    ];
    for (const response of responses)
      expect(await response.text()).toContain(`"metadata":${METADATA}`);
  });

  test("go through MessagePack: whole ones of 64 bits as such, all as text beside it", async () => {
    const [put] = await msgpack(
      [
        {
          op: "put",
          key: "a",
          value: new Uint8Array(0),
          metadata: [2n ** 64n - 1n, -(2n ** 63n), 7],
        },
      ],
      { useBigInt64: true },
    );
    expect(put?.status).toBe(204);
    expect(world.store.puts[0]?.content.metadata).toBe(
      "[18446744073709551615,-9223372036854775808,7]",
    );
    const [got] = await msgpack([{ op: "get", key: "a" }], { useBigInt64: true });
    expect(got?.["metadata"]).toEqual([2n ** 64n - 1n, -(2n ** 63n), 7]);
    const text = '{"id":106242075399214372653,"wide":1767225600000000,"n":[0.5,-3,1e400]}';
    await msgpack([{ op: "put", key: "b", value: new Uint8Array(0), metadataText: text }]);
    expect(world.store.puts[1]?.content.metadata).toBe(text);
    const [again] = await msgpack([{ op: "get", key: "b" }]);
    expect(again).toMatchObject({
      metadataText: text,
      metadata: {
        id: Number("106242075399214372653"),
        wide: 1_767_225_600_000_000,
        n: [0.5, -3, Number.POSITIVE_INFINITY],
      },
    });
    const [both] = await run([{ op: "put", key: "c", value: "", metadata: 1, metadataText: "1" }]);
    expect(both?.error?.detail).toContain("both given");
  });
});

describe("JSON that parsers take long for", () => {
  // Found when 64 MiB of brackets stopped a node for half a minute.
  test("is refused by its shape, with the operation that is nested too deeply", async () => {
    const texts = String.raw`"a\",[{[{\\"`;
    const good = `{"op":"put","key":${texts},"value":"","metadata":[[1,2],{"a":[]}]}`;
    expect((await post(`{"ops":[${good}]}`)).status).toBe(200);
    const deep = `{"op":"get","key":${"[".repeat(2_000)}`;
    const response = await post(`{"ops":[${good},${good},${deep}`);
    expect((await problemOf(response))["detail"]).toContain("Operation 2 is nested over");
  });

  test("is refused for more values than a batch of the most operations can need", async () => {
    const operation = `{"op":"get","key":[${"0,".repeat(100_000)}0]}`;
    const response = await post(`{"ops":[${`${operation},`.repeat(11)}`);
    expect((await problemOf(response))["detail"]).toContain("1048576 values");
  });
});

describe("a large value in a batch", () => {
  const VALUE = new Uint8Array(LARGE_VALUE_BYTES + 1_000).map((_, i) => i * 3 + (i >> 8));
  const bytesIn = (result: Result | undefined) => Buffer.from(String(result?.["value"]), "base64");

  /** Comparing long arrays takes the test's library seconds. */
  const hashOf = (bytes: Uint8Array) => world.env.hasher.hash64(bytes);

  function expectAllReleased(): void {
    for (const count of world.store.values.held.values()) expect(count).toBe(0);
  }

  test("goes into a file of its own and comes back, alone and beside others, in both forms", async () => {
    const value = Buffer.from(VALUE).toString("base64");
    const [put, small] = await run([
      { op: "put", key: "a", value, idempotencyKey: "once" },
      { op: "put", key: "b", value: "MQ==" },
    ]);
    expect([put?.status, small?.status]).toEqual([204, 204]);
    expect(world.store.puts.find(({ key }) => key.text === "a")?.content).toMatchObject({
      value: { valueBytes: VALUE.length },
      bodyDigest: digest128(world.env, VALUE),
    });
    expect((await msgpack([{ op: "put", key: "c", value: VALUE }]))[0]?.status).toBe(204);
    expectAllReleased();
    const gets = ["a", "b", "c"].map((key) => ({ op: "get", key }));
    const stored = [VALUE, Uint8Array.of(0x31), VALUE].map(hashOf);
    const json = await run(gets);
    expect(json.map((result) => hashOf(bytesIn(result)))).toEqual(stored);
    const packed = await msgpack(gets);
    expect(packed.map((result) => hashOf(result["value"] as Uint8Array))).toEqual(stored);
    expectAllReleased();
  });

  test("that its namespace does not take, or that is no base64, is refused alone and leaves nothing", async () => {
    world.settings.set(1, settingsWith({ valueBytesMax: LARGE_VALUE_BYTES }));
    const value = Buffer.from(VALUE).toString("base64");
    const results = await run([
      { op: "put", key: "a", value },
      { op: "put", key: "b", value: `${value.slice(0, 300_000)}!${value.slice(300_001)}` },
      { op: "put", key: "c", value: "MQ==" },
    ]);
    expect(results.map((result) => result.status)).toEqual([413, 400, 204]);
    expect(world.store.values.files.size).toBe(0);
  });

  test("gives its batch more time: a second for each MiB", async () => {
    const ops = ["a", "b"].map((key) => ({ op: "put", key, value: new Uint8Array(1 << 20) }));
    await msgpack(ops);
    // And a fraction for the fields around the values.
    expect(world.store.puts.map((put) => put.timeoutMs)).toEqual([7_001, 7_001]);
  });
});

describe("the time of a batch", () => {
  const SECOND_MS = 1_000;

  test("is one for all items: those that would start after it are refused and not done, gets included", async () => {
    // Found when a blind put started two minutes after its client had given up, and replaced a newer value.
    const { store } = world;
    const put = store.put.bind(store);
    store.put = (request) => {
      if ([32, 64, 96].includes(store.puts.length)) world.advance(2 * SECOND_MS);
      return put(request);
    };
    const ops = Array.from({ length: 200 }, (_, i) =>
      i === 199 ? { op: "get", key: "g" } : { op: "put", key: `k${i}`, value: "MQ==" },
    );
    const results = await run(ops);
    const refused = results.filter((result) => result.status !== 204);
    expect([store.puts.length, refused.length]).toEqual([97, 103]);
    expect(store.gets).toEqual([]);
    for (const { status, error, context } of refused as (Result & { context?: string })[]) {
      expect({ status, context }).toEqual({ status: 503, context: undefined });
      expect(error).toMatchObject({ code: "overloaded", indeterminate: false });
    }
    const given = new Set(store.puts.map((request) => request.timeoutMs));
    expect([...given]).toEqual([5 * SECOND_MS, 3 * SECOND_MS, SECOND_MS]);
  });

  test("begins when its body is whole, however long that took to arrive", async () => {
    const text = new TextEncoder().encode('{"ops":[{"op":"put","key":"k","value":""}]}');
    let end = (): void => undefined;
    const body = new ReadableStream<Uint8Array>({
      start: (controller) => {
        controller.enqueue(text);
        end = () => controller.close();
      },
    });
    const response = world.call("POST", "/v1/batch/default", { body, headers: JSON_TYPE });
    await new Promise((resolve) => setImmediate(resolve));
    world.advance(4 * SECOND_MS);
    end();
    expect((await response).status).toBe(200);
    expect(world.store.puts[0]?.timeoutMs).toBe(5 * SECOND_MS);
  });
});
