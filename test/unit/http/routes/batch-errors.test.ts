/** An item of a batch fails as its single request does, and a sender can bound the response. */
import { beforeEach, describe, expect, test } from "bun:test";
import { decode, encode } from "@msgpack/msgpack";
import { BATCH_BYTES_MAX } from "../../../../src/core/base/limits.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { DiskFaultError, OpenFilesError } from "../../../../src/env/files.ts";
import type { Failure } from "../../../../src/replication/replica/requests.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import { createHttpWorld, type HttpWorld, problemOf } from "../../../support/http-world.ts";
import { API } from "../cloudflare/requests.ts";

type Fields = Readonly<Record<string, unknown>>;
interface Result {
  readonly status: number;
  readonly etag?: string;
  readonly value?: string;
  readonly error?: Fields;
}

const ACKS = { primary: 1, fallback: 0, of: 3 };
const NO_QUORUM = { status: "quorum-not-reached", acks: ACKS, needed: 2 } as const;

/** What replication returns or throws. */
const FAULTS: Readonly<Record<string, Failure | Error>> = {
  "a bug": new Error("a bug"),
  "a failed disk": new DiskFaultError("EIO"),
  "its own full disk": new DiskFullError("ENOSPC"),
  "too many open files": new OpenFilesError("EMFILE"),
  "a missed quorum": { ...NO_QUORUM, indeterminate: false },
  "an unknown outcome": { ...NO_QUORUM, indeterminate: true },
  "a contended key": { ...NO_QUORUM, indeterminate: false, isContended: true },
  "a session that is ahead": { status: "session-not-reached", acks: ACKS },
  "a cluster that is forming": { status: "not-formed" },
  overload: { status: "overloaded" },
  "a peer's full disk": { status: "disk-full" },
  "a deleted namespace": { status: "namespace-not-found" },
  "a recreated namespace": { status: "namespace-renewed" },
  "too many siblings": { status: "too-many-siblings", siblings: 65 },
  "a failed condition": { status: "precondition-failed", etag: '"7"' },
  "a reused idempotency key": { status: "idempotency-mismatch" },
  "a sum out of range": { status: "out-of-range", value: 9, expiresAtMs: 5 },
  "a value that is no number": { status: "not-a-number" },
  "an outdated sequence": { status: "sequence-outdated" },
  "a dropped receipt": { status: "receipt-dropped", horizonMs: 5 },
  "too many idempotency keys": { status: "too-many-lanes" },
  "more replicas than the policy has": { status: "count-above-policy", asked: 5, copies: 3 },
  "more replicas than owners": { status: "count-above-owners", asked: 3, owners: 2 },
};

/** Each operation as a single request and as an item. */
const OPERATIONS = [
  { method: "GET", query: "", item: { op: "get" } },
  { method: "PUT", query: "", item: { op: "put", value: "" } },
  { method: "DELETE", query: "", item: { op: "delete" } },
  { method: "POST", query: "?add=1", item: { op: "add", by: 1 } },
  { method: "POST", query: "?touch=true&ttl=5", item: { op: "touch", ttl: 5 } },
  { method: "POST", query: "?take=true", item: { op: "take" } },
] as const;

let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
  await world.call("PUT", "/v1/namespaces/exact", { body: '{"kind":"atomic"}' });
});

function failWith(fault: Failure | Error): void {
  const fail = () => (fault instanceof Error ? Promise.reject(fault) : Promise.resolve(fault));
  Object.assign(world.store, { get: fail, put: fail, change: fail });
}

function post(namespace: string, ops: readonly Fields[], headers = {}): Promise<Response> {
  return world.call("POST", `/v1/batch/${namespace}`, {
    body: JSON.stringify({ ops }),
    headers: { "content-type": "application/json", ...headers },
  });
}

async function batch(namespace: string, ops: readonly Fields[], headers = {}): Promise<Result[]> {
  const response = await post(namespace, ops, headers);
  expect(response.status).toBe(200);
  return ((await response.json()) as { results: Result[] }).results;
}

/** The wording may differ, and an item lacks the fields that every problem document has. */
function factsOf(error: Fields = {}): Fields {
  const common = ["type", "title", "status", "detail", "requestId"];
  return Object.fromEntries(Object.entries(error).filter(([name]) => !common.includes(name)));
}

async function expectSameErrors(namespace: string, key: string, headers = {}): Promise<void> {
  for (const { method, query, item } of OPERATIONS) {
    const init = { headers, ...(method === "PUT" && { body: "" }) };
    const single = await world.call(method, `/v1/kv/${namespace}/${key}${query}`, init);
    const [result] = await batch(namespace, [{ ...item, key }], headers);
    expect([item.op, result?.status]).toEqual([item.op, single.status]);
    if (single.ok) continue;
    expect([item.op, result?.etag ?? null, factsOf(result?.error)]).toEqual([
      item.op,
      single.headers.get("etag"),
      factsOf((await single.json()) as Fields),
    ]);
  }
}

describe("an item has the error of its single request", () => {
  test.each(Object.keys(FAULTS))("for %s", async (name) => {
    failWith(FAULTS[name] as Failure | Error);
    for (const namespace of ["default", "exact"]) await expectSameErrors(namespace, "k");
  });

  test("for a key that is missing or too long", async () => {
    Object.assign(world.store, { change: () => Promise.resolve({ status: "absent", acks: ACKS }) });
    await expectSameErrors("exact", "missing");
    await expectSameErrors("exact", "k".repeat(5_000));
  });

  test("for a key that the token does not allow, and repeats no token", async () => {
    world.access.state = "closed";
    const token = addToken(world.access, [
      { allow: ["read", "write"], namespace: "exact", prefix: "own:" },
    ]);
    await expectSameErrors("exact", "k", bearer(token));
    const results = await batch("exact", [{ op: "get", key: "k", [token]: 1 }], bearer(token));
    expect(results[0]?.error?.["detail"]).toContain("Unknown field");
    expect(JSON.stringify(results)).not.toContain(token);
  });

  // These routes have no conditions.
  const unconditional = Object.keys(FAULTS).filter((name) => name !== "a failed condition");

  test.each(unconditional)("in Cloudflare's bulk routes, for %s", async (name) => {
    failWith(FAULTS[name] as Failure | Error);
    const errorOf = async (method: string, path: string, json?: unknown) => {
      const init = json === undefined ? {} : { body: JSON.stringify(json) };
      const response = await world.call(method, `${API}/default/${path}`, init);
      const { errors } = (await response.json()) as { errors: Fields[] };
      return [response.status, errors[0]?.["code"], errors[0]?.["gyre"]];
    };
    expect([
      await errorOf("PUT", "bulk", [{ key: "k", value: "1" }]),
      await errorOf("POST", "bulk/delete", ["k"]),
      await errorOf("POST", "bulk/get", { keys: ["k"] }),
    ]).toEqual([
      await errorOf("PUT", "values/k", 1),
      await errorOf("DELETE", "values/k"),
      await errorOf("GET", "values/k"),
    ]);
  });
});

test.each(["a bug", "a failed disk"])("after %s, nothing overtakes the write", async (name) => {
  failWith(FAULTS[name] as Error);
  const put = { op: "put", key: "k", value: "" };
  const results = await batch("exact", [{ op: "get", key: "k" }, put, put]);
  expect(results.slice(1).map(({ error }) => error?.["indeterminate"])).toEqual([true, false]);
  expect(results[2]?.error?.["code"]).toBe("overloaded");
});

test("a bug in an item is logged under the id of its request", async () => {
  failWith(new Error("a bug"));
  const response = await post("default", [{ op: "delete", key: "k" }]);
  const requestId = response.headers.get("x-request-id");
  expect(world.errors).toMatchObject([{ event: "batch-item-failed", fields: { requestId } }]);
});

describe("max-bytes in Accept", () => {
  const VALUE_BYTES = 30_000;
  const KEYS = Array.from({ length: 40 }, (_, index) => `k${index}`);
  const GETS = KEYS.map((key) => ({ op: "get", key }));
  const accept = (bytes: number | string) => ({ accept: `application/json; max-bytes=${bytes}` });
  const served = (results: readonly Result[]) => results.filter(({ status }) => status === 200);

  beforeEach(async () => {
    for (const key of KEYS) {
      await world.call("PUT", `/v1/kv/default/${key}`, { body: new Uint8Array(VALUE_BYTES) });
    }
  });

  test("bounds the response, and the node stops reading", async () => {
    const text = await (await post("default", GETS, accept(100_000))).text();
    const { results } = JSON.parse(text) as { results: Result[] };
    expect(text.length).toBeLessThan(100_000);
    expect(served(results)).toHaveLength(2);
    for (const result of results.slice(2)) {
      const error = { code: "payload_too_large", bytesMax: 100_000 };
      expect(result).toMatchObject({ status: 413, error });
    }
    expect(world.store.gets).toHaveLength(3);
  });

  test("also bounds gets that start together, and MessagePack", async () => {
    const type = "application/msgpack";
    const response = await world.call("POST", "/v1/batch/default", {
      body: encode({ ops: GETS.slice(0, 10) }),
      headers: { "content-type": type, accept: `${type};q=1;Max-Bytes="100000", */*` },
    });
    const { results } = decode(await response.arrayBuffer()) as { results: Result[] };
    expect(served(results)).toHaveLength(3);
  });

  test("cannot raise the node's limit", async () => {
    await world.call("PUT", "/v1/kv/default/k0", { body: new Uint8Array(25 * 1024 * 1024) });
    const record = world.store.recordOf(world.key("k0"));
    if (record !== undefined) world.store.merge(world.key("large"), record);
    const ops = [GETS[0] ?? {}, { op: "get", key: "large" }];
    const results = await batch("default", ops, accept("9".repeat(30)));
    expect(results[1]).toMatchObject({ status: 413, error: { bytesMax: BATCH_BYTES_MAX } });
  });

  test("refuses no write, and a taken value is delivered", async () => {
    const value = new Uint8Array(VALUE_BYTES);
    const taken = {
      status: "taken",
      value,
      contentType: "",
      metadata: "",
      revision: 1,
      acks: ACKS,
    };
    Object.assign(world.store, { change: () => Promise.resolve(taken) });
    const ops = [{ op: "take" }, { op: "get" }, { op: "take" }, { op: "put", value: "" }];
    const results = await batch(
      "exact",
      ops.map((op) => ({ ...op, key: "k" })),
      accept(1),
    );
    expect(results.map(({ status }) => status)).toEqual([200, 413, 200, 204]);
    expect(results[2]?.value).toHaveLength((VALUE_BYTES / 3) * 4);
  });

  test.each(["", "0", "-1", "1.5", "1e6", "4MiB", '"5', "5=5"])(
    "of %j gets 400, and nothing is done",
    async (given) => {
      const puts = world.store.puts.length;
      const response = await post("default", [{ op: "delete", key: "k0" }], accept(given));
      expect(response.status).toBe(400);
      expect((await problemOf(response))["detail"]).toContain(`max-bytes=${given}`);
      expect(world.store.puts).toHaveLength(puts);
    },
  );
});
