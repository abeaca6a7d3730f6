/** The issue times of writes: from the client's clock, from the cluster's, or from the caller. */
import { describe, expect, test } from "bun:test";
import { type ClientOptions, createClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { broken, EU, refusal, US } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

const MINUTE_MS = 60_000;

/** Minutes ahead of the client's clock. Without `node`, responses have no Date, as in a browser. */
interface Clocks {
  readonly cluster: number;
  readonly node?: number;
}

/** Like a key, the server refuses a write that is a minute behind the cluster's time. */
function sceneOf(clocks: Clocks, options: Partial<ClientOptions> = {}, getHeaders: object = {}) {
  /** Of each write, in minutes ahead of the client's clock. */
  const issued: number[] = [];
  const fetch = (url: string, init: RequestInit): Promise<Response> => {
    const date = new Date(Date.now() + (clocks.node ?? 0) * MINUTE_MS).toUTCString();
    const headers = clocks.node === undefined ? {} : { date };
    const respond = (body: string) => Promise.resolve(new Response(body, { headers }));
    if (init.method === "GET")
      return Promise.resolve(new Response("1", { headers: { ...headers, ...getHeaders } }));
    const issuedMs = Number(new Headers(init.headers).get("gyre-write-id")?.split(".")[2]);
    issued.push(Math.round((issuedMs - Date.now()) / MINUTE_MS) + 0);
    const horizonMs = Date.now() + clocks.cluster * MINUTE_MS;
    const isLate = issuedMs < horizonMs - MINUTE_MS;
    if (!url.includes("/batch/"))
      return isLate ? refusal(409, "receipt_dropped", { horizonMs }, headers)() : respond("1");
    const item = isLate ? { status: 409, error: { horizonMs } } : { status: 204 };
    return respond(JSON.stringify({ results: [item, item] }));
  };
  return { issued, client: createClient({ endpoints: EU, world: { fetch }, ...options }) };
}

test.each<[string, Clocks, number[]]>([
  ["a client that is ahead", { cluster: -120, node: -120 }, [-120, -120, -120]],
  ["a client that is behind", { cluster: 10, node: 10 }, [0, 10, 10, 10]],
  ["a browser that is behind", { cluster: 10 }, [0, 10, 10, 10]],
  ["a node that is ahead", { cluster: 0, node: 120 }, [0, 0, 0]],
  ["a node that is behind", { cluster: 0, node: -120 }, [-120, 0, 0, 0]],
])("with %s, three writes have the cluster's time after one refusal at most", async (...row) => {
  const [, clocks, wanted] = row;
  const { client, issued } = sceneOf(clocks);
  await client.get("k");
  for (let i = 0; i < 3; i++) await client.add("k");
  expect(issued).toEqual(wanted);
});

test("a horizon that another client has moved does not reach later writes", async () => {
  const clocks = { cluster: 120, node: 0 };
  const { client, issued } = sceneOf(clocks);
  await client.add("moved");
  clocks.cluster = 0;
  await client.add("other");
  expect(issued).toEqual([0, 120, 0]);
});

test("a client that was refused once does not follow a node that is days ahead", async () => {
  const clocks = { cluster: 10, node: 10 };
  const { client, issued } = sceneOf(clocks);
  await client.add("k");
  clocks.node = 3_000;
  await client.get("k");
  await client.add("k");
  expect(issued).toEqual([0, 10, 10]);
});

test("the date of a response that may be cached is ignored", async () => {
  const cached = { date: new Date(1e12).toUTCString(), "cache-control": "max-age=60" };
  const { client, issued } = sceneOf({ cluster: 0 }, {}, cached);
  await client.get("k");
  await client.add("k");
  expect(issued).toEqual([0]);
});

test("a refusal in a batch corrects the next batch", async () => {
  const { client, issued } = sceneOf({ cluster: 10, node: 10 });
  for (let i = 0; i < 2; i++) await client.batch([{ op: "delete", key: "k" }]);
  expect(issued).toEqual([0, 10]);
});

test("a coalesced batch has the corrected time", async () => {
  const { client, issued } = sceneOf({ cluster: -120, node: -120 }, { coalesce });
  await client.get("k");
  await Promise.all([client.delete("a"), client.delete("b")]);
  expect(issued).toEqual([-120]);
});

/** Records the writes, and responds to them in turn. */
function scripted(kind: string, ...responses: (() => Promise<Response>)[]) {
  const writes: Request[] = [];
  const fetch = (url: string, init: RequestInit): Promise<Response> => {
    const headers = { date: new Date(1e12).toUTCString() };
    if (init.method === "GET") return Promise.resolve(Response.json({ kind }, { headers }));
    writes.push(new Request(url, init));
    return responses.shift()?.() ?? Promise.resolve(new Response("1"));
  };
  const sent = (name: string) => writes.map(({ headers }) => headers.get(name));
  return { writes, sent, client: createClient({ endpoints: [EU, US], world: { fetch } }) };
}

test("a retry keeps its issue time, whatever the client has learned meanwhile", async () => {
  const { client, sent } = scripted("atomic", broken);
  await client.add("k");
  const [first, ...rest] = sent("gyre-write-id");
  expect(rest).toEqual([first ?? ""]);
});

describe("the caller's idempotency key", () => {
  const issuedMs = 1_800_000_000_000;
  const own = { idempotencyKey: "job", issuedMs };

  test("gets no time from the client", async () => {
    const { client, sent } = scripted("atomic");
    await client.add("k", 1, { idempotencyKey: "job" });
    expect([sent("gyre-issued"), sent("gyre-write-id")]).toEqual([[null], [null]]);
  });

  test.each(["atomic", "plain"])(
    "keeps its issuedMs in a retry, if the kind is %s",
    async (kind) => {
      const { client, sent } = scripted(kind, broken);
      await client.add("k", 1, own);
      expect(sent("gyre-issued")).toEqual([`${issuedMs}`, `${issuedMs}`]);
      expect(sent("gyre-write-id")).toEqual([null, null]);
    },
  );

  test("is never dated again", async () => {
    const dropped = refusal(409, "receipt_dropped", { horizonMs: issuedMs });
    const { client, writes } = scripted("atomic", dropped);
    expect(await reasonOf(client.add("k", 1, own))).toMatchObject({ code: "receipt_dropped" });
    expect(writes).toHaveLength(1);
  });

  test("has its issuedMs in a batch", async () => {
    const { client, writes } = scripted("atomic", () =>
      Promise.resolve(Response.json({ results: [{ status: 204 }] })),
    );
    await client.batch([{ op: "delete", key: "k", ...own }]);
    expect(await writes[0]?.json()).toEqual({
      ops: [{ op: "delete", key: "k", idempotencyKey: "job", issued: issuedMs }],
    });
  });

  test.each([
    { issuedMs },
    { issuedMs, ifNoneMatch: "*" },
    ...[0, -1, 1_800_000_000, issuedMs + 0.5, issuedMs * 1000, Number.NaN, new Date(), null].map(
      (wrong) => ({ ...own, issuedMs: wrong as number }),
    ),
  ])("is needed with a time in ms, so %j is refused unsent", async (options) => {
    const { client, writes } = scripted("atomic");
    expect(await reasonOf(client.put("k", "v", options))).toBeInstanceOf(TypeError);
    expect(await reasonOf(client.take("k", options))).toBeInstanceOf(TypeError);
    const batch = client.batch([{ op: "delete", key: "k", ...options }]);
    expect(await reasonOf(batch)).toBeInstanceOf(TypeError);
    expect(writes).toEqual([]);
  });
});

// With a fraction, a node read the digits after the point as the time, and refused the write.
test("an issue time is whole, whatever the world's clock returns", async () => {
  const ids: (string | null)[] = [];
  const fetch = (_url: string, init: RequestInit): Promise<Response> => {
    ids.push(new Headers(init.headers).get("gyre-write-id"));
    return Promise.resolve(new Response("1"));
  };
  await createClient({ endpoints: EU, world: { fetch, wallMs: () => 1_000.5 } }).add("k");
  expect(ids).toEqual([expect.stringMatching(/^[^.]+\.1\.1000$/)]);
});
