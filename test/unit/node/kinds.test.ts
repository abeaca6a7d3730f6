/** Atomic keys and counters through the HTTP API of whole nodes, in virtual time. One of the four owns no copy of a key. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { decode, encode } from "@msgpack/msgpack";
import { DistantCluster } from "../../support/distant-cluster.ts";

interface Reply {
  readonly status: number;
  readonly text: string;
  readonly headers: Headers;
  readonly revision: number;
}
type Fields = Record<string, string>;

const NODES = [0, 1, 2, 3];
const HOUR_MS = 3_600_000;
let cluster: DistantCluster;

/** `request` is a method and a target; one without a leading slash is below /v1/kv/. */
async function send(request: string, at = 0, headers: Fields = {}, body?: string): Promise<Reply> {
  const [method = "", target = ""] = request.split(" ");
  const path = target.startsWith("/") ? target : `/v1/kv/${target}`;
  const response = await cluster.live.fetch(path, { method, headers, body: body ?? null }, at);
  const revision = Number(response.headers.get("gyre-revision") ?? Number.NaN);
  return {
    status: response.status,
    text: await response.text(),
    headers: response.headers,
    revision,
  };
}

const call: typeof send = (...given) => cluster.settle(send(...given));

function atOnce(count: number, act: (at: number) => Promise<Reply>): Promise<Reply[]> {
  return cluster.settle(
    Promise.all(Array.from({ length: count }, (_, i) => act(i % NODES.length))),
  );
}

const having = (replies: readonly Reply[], status: number): Reply[] =>
  replies.filter((reply) => reply.status === status);
const contextOf = ({ headers }: Reply): Fields => ({
  "gyre-context": headers.get("gyre-context") ?? "",
});
const expiresInSeconds = ({ headers }: Reply): number =>
  Math.round(Number(headers.get("gyre-expires")) - cluster.clock.wallMs() / 1000);

async function batch(
  namespace: string,
  ops: readonly object[],
): Promise<Record<string, unknown>[]> {
  const type = { "content-type": "application/json" };
  const reply = await call(`POST /v1/batch/${namespace}`, 0, type, JSON.stringify({ ops }));
  return JSON.parse(reply.text).results;
}

async function listed(namespace: string, prefix: string): Promise<unknown> {
  return JSON.parse((await call(`GET /v1/keys/${namespace}?prefix=${prefix}`)).text).keys;
}

beforeAll(async () => {
  cluster = await DistantCluster.start(["eu", "us", "ap", "eu"], 20);
  const namespaces = {
    exact: { kind: "atomic" },
    logins: { kind: "atomic", defaultTtlSeconds: 100 },
    hits: { kind: "counters", windowSeconds: (24 * HOUR_MS) / 1000 },
  };
  for (const [name, settings] of Object.entries(namespaces)) {
    expect((await call(`PUT /v1/namespaces/${name}`, 0, {}, JSON.stringify(settings))).status).toBe(
      201,
    );
  }
});
afterAll(() => cluster.settle(cluster.live.stop()));

describe("an atomic key", () => {
  test("gives each of 300 concurrent increments its own number", async () => {
    const replies = await atOnce(300, (at) => send("POST exact/invoice?add=1", at));
    const sorted = replies.toSorted((a, b) => a.revision - b.revision);
    expect(sorted.map(({ text }) => text)).toEqual(sorted.map((_, i) => String(i + 1)));
    expect((await call("GET exact/invoice", 2)).text).toBe("300");
  });

  test("lets 20 of 120 requests pass a limit of 20", async () => {
    const replies = await atOnce(120, (at) => send("POST exact/limit?add=1&max=20&ttl=60", at));
    expect([having(replies, 200).length, having(replies, 412).length]).toEqual([20, 100]);
    const expires = Number((await call("GET exact/limit")).headers.get("gyre-expires"));
    expect(JSON.parse(having(replies, 412)[0]?.text ?? "")).toMatchObject({
      reason: "out_of_range",
      value: 20,
      expiresAtMs: Math.round(expires * 1000),
    });
  });

  test("is created by one caller and taken by one", async () => {
    const headers = {
      "if-none-match": "*",
      "content-type": "text/html",
      "gyre-metadata": "%7B%7D",
    };
    const puts = await atOnce(12, (at) => send("PUT exact/code", at, headers, "42"));
    expect([having(puts, 204).length, having(puts, 412).length]).toEqual([1, 11]);
    const takes = await atOnce(12, (at) => send("POST exact/code?take=true", at));
    expect(having(takes, 404).length).toBe(11);
    const [taken] = having(takes, 200);
    expect(taken?.text).toBe("42");
    expect(Object.fromEntries(taken?.headers ?? [])).toMatchObject({
      "content-type": "text/html",
      "gyre-metadata": "%7B%7D",
      "cache-control": "no-store",
      "content-security-policy": expect.stringContaining("sandbox"),
    });
  });

  test("has a rising revision, also across a delete, and an ETag that gets and writes agree on", async () => {
    let last = 0;
    const writes = ["PUT ?", "POST ?add=1", "POST ?touch=true&ttl=99", "DELETE ?", "POST ?add=1"];
    for (const [index, write] of writes.entries()) {
      const body = write.startsWith("PUT") ? "1" : undefined;
      const written = await call(write.replace("?", "exact/fence?"), index % 4, {}, body);
      expect(written.revision).toBeGreaterThan(last);
      last = written.revision;
      const etag = written.headers.get("etag");
      const got = await call("GET exact/fence", 3, { "if-none-match": etag ?? "*" });
      expect([got.status, got.revision]).toEqual(etag === null ? [404, Number.NaN] : [304, last]);
    }
  });

  test("takes a context as a condition, also that of a 404", async () => {
    const absent = contextOf(await call("GET exact/doc"));
    const created = await call("PUT exact/doc", 1, absent, "1");
    expect(created.status).toBe(204);
    const seen = contextOf(await call("GET exact/doc", 2));
    const added = await call("POST exact/doc?add=1", 3, contextOf(created));
    expect(added.text).toBe("2");
    const writes = ["PUT exact/doc", "DELETE exact/doc", "POST exact/doc?take=true"];
    for (const outdated of [absent, seen]) {
      for (const write of writes) {
        const { text } = await call(write, 0, outdated);
        expect(JSON.parse(text)).toMatchObject({ status: 412, reason: "changed" });
      }
    }
    const deleted = await call("DELETE exact/doc", 0, contextOf(added));
    expect(JSON.parse((await call("PUT exact/doc", 0, seen)).text).reason).toBe("changed");
    expect((await call("PUT exact/doc", 0, contextOf(deleted))).status).toBe(204);
  });

  test("gives a retry at any node the first response", async () => {
    const lane = (sequence: number) => ({ "idempotency-key": "a", "gyre-sequence": `${sequence}` });
    const writes = ["POST exact/once?add=5&ttl=60", "POST exact/once?take=true"];
    for (const [sequence, write] of writes.entries()) {
      const first = await call(write, 0, lane(sequence));
      expect(first.text).toBe("5");
      for (const at of NODES) {
        const { text, revision } = await call(write, at, lane(sequence));
        expect([text, revision]).toEqual(["5", first.revision]);
      }
    }
    for (const sequence of [0, 1]) {
      expect((await call("POST exact/once?add=5&ttl=60", 1, lane(sequence))).status).toBe(422);
    }
    expect((await call("GET exact/once")).status).toBe(404);
  });

  test("keeps its value when an add is refused", async () => {
    for (const value of ["text", "9007199254740991"]) {
      const put = await call("PUT exact/odd", 0, {}, value);
      const { text } = await call("POST exact/odd?add=1", 1);
      expect(JSON.parse(text)).toMatchObject({ status: 409, code: "not_a_number" });
      expect(await call("GET exact/odd", 2)).toMatchObject({ text: value, revision: put.revision });
    }
  });

  test("gets the default TTL when it is created or touched, and is not revived by a touch", async () => {
    expect(expiresInSeconds(await call("POST logins/ann?add=1"))).toBe(100);
    await cluster.pass(3_000);
    expect(expiresInSeconds(await call("POST logins/ann?add=1&ttl=5"))).toBe(97);
    expect(expiresInSeconds(await call("POST logins/ann?touch=true"))).toBe(100);
    await call("POST logins/ann?touch=true&ttl=1");
    await cluster.pass(1_100);
    expect((await call("POST logins/ann?touch=true")).status).toBe(404);
    expect((await call("GET logins/ann")).status).toBe(404);
  });

  test("runs the operations of a batch in order", async () => {
    const adds = Array.from({ length: 40 }, () => ({ op: "add", by: -1 }));
    const ops = [
      { op: "put", value: btoa("40") },
      ...adds,
      { op: "touch", ttl: 9 },
      { op: "get" },
      { op: "take" },
      { op: "take" },
    ];
    const results = await batch(
      "exact",
      ops.map((op) => ({ ...op, key: "ordered" })),
    );
    expect(results.slice(1, 41).map(({ number }) => number)).toEqual(adds.map((_, i) => 39 - i));
    const [touched, got, taken, missing] = results.slice(41);
    expect(got).toMatchObject({
      value: btoa("0"),
      revision: touched?.["revision"],
      etag: touched?.["etag"],
      expires: touched?.["expires"],
    });
    expect([taken?.["value"], missing?.["status"]]).toEqual([btoa("0"), 404]);
  });

  test("has whole numbers and binary values in a MessagePack batch", async () => {
    const ops = [
      { op: "add", key: "packed", by: 2 ** 40 },
      { op: "take", key: "packed" },
    ];
    const init = {
      method: "POST",
      headers: { "content-type": "application/msgpack" },
      body: encode({ ops }).slice(),
    };
    const bytes = await cluster.settle(
      cluster.live.fetch("/v1/batch/exact", init).then((got) => got.arrayBuffer()),
    );
    expect(decode(bytes, { useBigInt64: true })).toMatchObject({
      results: [
        { number: 2n ** 40n, revision: expect.any(BigInt) },
        { value: new TextEncoder().encode(String(2 ** 40)) },
      ],
    });
  });

  test("is listed only while it has a value", async () => {
    await batch("exact", [
      { op: "add", key: "list/kept", by: 100 },
      { op: "add", key: "list/taken", by: 1 },
      { op: "take", key: "list/taken" },
      { op: "add", key: "list/refused", by: 2, max: 1 },
    ]);
    expect(await listed("exact", "list/")).toEqual([{ name: "list/kept", size: 3 }]);
  });
});

describe("a counter", () => {
  test("counts 300 concurrent increments, and starts again after a delete", async () => {
    const replies = await atOnce(300, (at) => send("POST hits/page?add=1&consistency=one", at));
    expect(having(replies, 200).length).toBe(300);
    await cluster.pass(100);
    const got = await call("GET hits/page", 1);
    expect([got.text, got.headers.get("gyre-context"), got.revision]).toEqual([
      "300",
      null,
      Number.NaN,
    ]);
    expect(await listed("hits", "page")).toMatchObject([{ name: "page", size: 3 }]);
    const known = { "if-none-match": got.headers.get("etag") ?? "" };
    expect((await call("GET hits/page", 2, known)).status).toBe(304);
    expect((await call("DELETE hits/page", 2)).status).toBe(204);
    expect(await listed("hits", "page")).toEqual([]);
    await call("POST hits/page?add=-7", 3);
    expect((await call("GET hits/page", 2, known)).text).toBe("-7");
  });

  test("runs the operations of a batch in order", async () => {
    const ops = [
      { op: "add", by: 2 },
      { op: "add", by: 3 },
      { op: "get" },
      { op: "delete" },
      { op: "get" },
    ];
    expect(
      await batch(
        "hits",
        ops.map((op) => ({ ...op, key: "ordered" })),
      ),
    ).toMatchObject([
      { number: 2 },
      { number: 5 },
      { value: btoa("5") },
      { status: 204 },
      { status: 404 },
    ]);
  });

  test("shows a session its own adds and deletes at every node", async () => {
    let session = "new";
    const inSession = async (request: string, at: number): Promise<Reply> => {
      const reply = await call(`${request}consistency=one`, at, { "gyre-session": session });
      session = reply.headers.get("gyre-session") ?? "";
      return reply;
    };
    for (const at of NODES) {
      await inSession("POST hits/mine?add=1&", at);
      expect((await inSession("GET hits/mine?", (at + 1) % 4)).text).toBe(String(at + 1));
    }
    await inSession("DELETE hits/mine?", 1);
    expect((await inSession("GET hits/mine?", 2)).status).toBe(404);
  });
});

test("a session passes through atomic keys unharmed", async () => {
  let headers = { "gyre-session": "new" };
  for (const request of [
    "POST exact/s?add=1",
    "GET exact/s",
    "DELETE exact/s",
    "POST exact/s?take=true",
  ]) {
    const reply = await call(request, 1, headers);
    expect(reply.status).toBeLessThan(405);
    headers = { "gyre-session": reply.headers.get("gyre-session") ?? "" };
  }
  expect((await call("GET default/s", 2, headers)).status).toBe(404);
});

test("every write evicts its key from the node's stale cache", async () => {
  for (const namespace of ["exact", "hits"]) {
    const key = `${namespace}/cached`;
    const cached = () => call(`GET ${key}?stale=60`);
    expect((await cached()).status).toBe(404);
    await call(`POST ${key}?add=1`);
    expect((await cached()).text).toBe("1");
    await call(`POST ${key}?add=1`, 1);
    expect((await cached()).text).toBe("1");
    await batch(namespace, [{ op: "add", key: "cached", by: 1 }]);
    expect((await cached()).text).toBe("3");
    await call(namespace === "exact" ? `POST ${key}?take=true` : `DELETE ${key}`);
    expect((await cached()).status).toBe(404);
  }
});
