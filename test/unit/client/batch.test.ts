/** A batch of a client whose clock is behind. */
import { expect, test } from "bun:test";
import { type BatchOperation, createClient } from "../../../src/client/client.ts";
import { broken, EU, refusal } from "../../support/client-net.ts";

const HORIZON_MS = Date.now() + 600_000;
const OK = { status: 204 };
const dropped = (laterMs = 0) => ({
  status: 409,
  error: { code: "receipt_dropped", horizonMs: HORIZON_MS + laterMs },
});

/** Each batch takes the next reply. */
function scripted(...replies: (readonly object[] | (() => Promise<Response>))[]) {
  const sent: { readonly ops: string; readonly issuedMs: number }[] = [];
  const fetch = async (_url: string, init: RequestInit): Promise<Response> => {
    if (init.method === "GET") return Response.json({ kind: "atomic" });
    const { ops } = (await new Response(init.body).json()) as { ops: BatchOperation[] };
    const issuedMs = Number(new Headers(init.headers).get("gyre-write-id")?.split(".")[2]);
    sent.push({ ops: ops.map(({ op, key }) => `${op} ${key}`).join(), issuedMs });
    const reply = replies.shift() ?? broken;
    return typeof reply === "function" ? await reply() : Response.json({ results: reply });
  };
  const world = { fetch, sleep: () => Promise.resolve() };
  return { sent, client: createClient({ endpoints: EU, world }) };
}

const add = (key: string): BatchOperation => ({ op: "add", key, by: 1 });
const get = (key: string): BatchOperation => ({ op: "get", key });
const sum = (number: number) => ({ status: 200, number });

test("refused operations are sent again with the named time, in order with the later ones on their key", async () => {
  const { client, sent } = scripted(
    [sum(0), dropped(), sum(7), sum(0), dropped(), dropped(5)],
    [sum(1), sum(1), sum(2), dropped(9)],
    [sum(3)],
  );
  const results = await client.batch([get("a"), add("a"), add("b"), get("a"), add("a"), add("c")]);
  expect(results.map(({ number }) => number)).toEqual([0, 1, 7, 1, 2, 3]);
  expect(sent.slice(1)).toEqual([
    { ops: "add a,get a,add a,add c", issuedMs: HORIZON_MS + 6 },
    { ops: "add c", issuedMs: HORIZON_MS + 10 },
  ]);
});

test.each([OK, { status: 503, error: { indeterminate: true } }, { status: 500, error: {} }])(
  "a refused write does not overtake a later one on its key with the result %j",
  async (later) => {
    const { client, sent } = scripted([dropped(), later, dropped()], [OK]);
    const results = await client.batch([add("a"), add("a"), add("b")]);
    expect(results.map(({ status }) => status)).toEqual([409, later.status, 204]);
    expect(sent[1]?.ops).toBe("add b");
  },
);

test("nothing is dated again after an attempt that may have taken effect", async () => {
  const { client, sent } = scripted(broken, [dropped()], [OK]);
  const [result] = await client.batch([add("a")]);
  expect([result?.error?.["indeterminate"], sent.length]).toEqual([true, 2]);
});

test("an operation with the caller's key and time is never dated again", async () => {
  const { client, sent } = scripted([dropped()], [OK]);
  await client.batch([{ op: "delete", key: "a", idempotencyKey: "job", issuedMs: Date.now() }]);
  expect(sent).toHaveLength(1);
});

test.each([
  [broken, true],
  [refusal(403, "forbidden"), undefined],
])(
  "a failure of the second request keeps the results of the first",
  async (second, mayHaveApplied) => {
    const { client } = scripted([sum(7), dropped()], second);
    const [done, refused] = await client.batch([add("a"), add("b")]);
    expect([done?.number, refused?.status]).toEqual([7, 409]);
    expect(refused?.error?.["indeterminate"]).toBe(mayHaveApplied);
  },
);

test("a key that refuses every time is given up", async () => {
  const { client, sent } = scripted(...Array.from({ length: 9 }, () => [dropped()]));
  const [result] = await client.batch([add("a")]);
  expect([result?.status, sent.length]).toEqual([409, 6]);
});

test("a put takes any JSON value, and no undefined", async () => {
  let ops: unknown;
  const fetch = async (_url: string, init: RequestInit): Promise<Response> => {
    ({ ops } = (await new Response(init.body).json()) as { ops: unknown });
    return Response.json({ results: [OK, OK] });
  };
  const client = createClient({ endpoints: EU, world: { fetch } });
  await client.batch([
    { op: "put", key: "a", json: null },
    { op: "put", key: "b", json: "text", contentType: "a/b" },
  ]);
  expect(ops).toEqual([
    { op: "put", key: "a", value: btoa("null"), contentType: "application/json" },
    { op: "put", key: "b", value: btoa('"text"'), contentType: "a/b" },
  ]);
  await expect(client.batch([{ op: "put", key: "a", json: undefined }])).rejects.toThrow(TypeError);
});
