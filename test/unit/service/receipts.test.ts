/** Retries of atomic writes that have become invalid, on whole nodes in virtual time. */
import { afterAll, describe, expect, test } from "bun:test";
import { DistantCluster } from "../../support/distant-cluster.ts";

const cluster = await DistantCluster.start(["eu", "us", "ap"], 10);
afterAll(() => cluster.settle(cluster.live.stop()));

interface Reply {
  readonly status: number;
  readonly etag: string | null;
  readonly text: string;
}

async function send(method: string, path: string, body?: unknown, key?: string): Promise<Reply> {
  const headers = { "content-type": "application/json", ...(key && { "idempotency-key": key }) };
  const init = { method, headers, ...(body !== undefined && { body: JSON.stringify(body) }) };
  const response = await cluster.settle(cluster.live.fetch(`/v1/${path}`, init, 1));
  const { status } = response;
  return { status, etag: response.headers.get("etag"), text: await response.text() };
}

async function configure(name: string, settings: object): Promise<void> {
  expect((await send("PUT", `namespaces/${name}`, settings)).status).toBeLessThan(300);
  await cluster.pass(10_000);
}

const LONG = "x".repeat(100);
const put = (key: string, more = {}) => ({ op: "put", key, value: btoa(LONG), ...more });
const soon = (): number => Math.ceil(cluster.clock.wallMs() / 1000) + 5;

/** Sends a write under the idempotency key `id`, which is also its key. */
type Write = (id: string, expires: number) => Promise<Reply>;

const single =
  (method: string, query: (expires: number) => string, body?: string): Write =>
  (id, expires) =>
    send(method, `kv/app/${id}?${query(expires)}`, body, id);
const batch =
  (op: (expires: number) => object): Write =>
  async (id, expires) => {
    const ops = [{ ...op(expires), key: id, idempotencyKey: id }];
    const [result] = JSON.parse((await send("POST", "batch/app", { ops })).text).results;
    return { status: result.status, etag: result.etag, text: JSON.stringify(result) };
  };
const transaction =
  (op: (expires: number) => object): Write =>
  (id, expires) => {
    const ops = [
      { op: "add", key: id, by: 1 },
      { ...op(expires), key: `${id}-other` },
    ];
    return send("POST", "transaction/app", { ops }, id);
  };

const LOOSE = { valueBytesMax: 1_000, defaultTtlSeconds: 3_600 };
const TIGHT = { valueBytesMax: 10, defaultTtlSeconds: 0 };
await configure("app", { kind: "atomic", transactions: true, ...LOOSE });

describe("a write that has become invalid", async () => {
  const short = { op: "put", value: "" };
  const cases: [string, number, Write][] = [
    ["expired-put", 400, single("PUT", (at) => `expires=${at}`, "")],
    ["expired-add", 400, single("POST", (at) => `add=1&expires=${at}`)],
    ["expired-touch", 400, single("POST", (at) => `touch=true&expires=${at}`)],
    ["expired-batch-put", 400, batch((expires) => ({ ...short, expires }))],
    ["expired-batch-add", 400, batch((expires) => ({ op: "add", by: 1, expires }))],
    ["expired-transaction", 400, transaction((expires) => ({ ...short, expires }))],
    ["touch-without-default", 400, single("POST", () => "touch=true")],
    ["batch-touch-without-default", 400, batch(() => ({ op: "touch" }))],
    ["large-put", 413, single("PUT", () => "", LONG)],
    ["large-batch-put", 413, batch(() => put(""))],
    ["large-transaction", 413, transaction(() => put(""))],
  ];
  for (const [id] of cases) await send("PUT", `kv/app/${id}`, 1);
  const expires = soon();
  const first = new Map<string, Reply>();
  for (const [id, , write] of cases) first.set(id, await write(id, expires));
  await configure("app", TIGHT);

  test.each(cases)("%s gets its receipt, and a new one %d", async (id, status, write) => {
    expect(first.get(id)?.status).toBeLessThan(300);
    expect(await write(id, expires)).toEqual(first.get(id) as Reply);
    const refused = await write(`${id}-new`, expires);
    expect(refused.status).toBe(status);
    expect(refused.text).not.toContain('"indeterminate":true');
    expect((await send("GET", `kv/app/${id}-new`)).status).toBe(404);
  });

  test("is refused without a round if it has no idempotency key", async () => {
    const rounds = await cluster.total("gyre_atomic_write_rounds_total");
    const replies = [
      await send("PUT", `kv/app/bare?expires=${expires}`, ""),
      await send("PUT", "kv/app/bare", LONG),
      await send("POST", "kv/app/bare?touch=true"),
      await send("POST", "transaction/app", { ops: [put("bare")] }),
    ];
    expect(replies.map(({ status }) => status)).toEqual([400, 413, 400, 413]);
    expect(await cluster.total("gyre_atomic_write_rounds_total")).toBe(rounds);
  });

  test("gives a new key no row", async () => {
    const before = await cluster.total("gyre_atomic_write_rounds_total");
    for (const [id, status, write] of cases) {
      expect([id, (await write(`${id}-rowless`, expires)).status]).toEqual([id, status]);
    }
    expect(await cluster.total("gyre_atomic_write_rounds_total")).toBe(before);
  });

  test("is not called invalid while its receipt is out of reach", async () => {
    const expired = cases.filter(([id]) => id.startsWith("expired"));
    cluster.silent.add(0).add(2);
    const replies: Reply[] = [];
    for (const [id, , write] of expired) replies.push(await write(id, expires));
    cluster.silent.clear();
    await cluster.pass(15_000);
    for (const { status, text } of replies) {
      expect([status, text]).toEqual([503, expect.stringContaining('"indeterminate":true')]);
    }
  });

  // Regression: the refusal left a receipt, so the corrected request got 422, and a valid copy 409.
  test.each(["absent", "present"])("leaves its idempotency key usable (%s key)", async (state) => {
    await configure("app", TIGHT);
    for (const [id, status, write] of cases) {
      if (state === "present") await send("PUT", `kv/app/${id}-${state}`, 1);
      expect([id, (await write(`${id}-${state}`, expires)).status]).toEqual([id, status]);
    }
    await configure("app", LOOSE);
    for (const [id, , write] of cases) {
      const isTouchOfNothing = state === "absent" && id.includes("touch");
      const wanted = isTouchOfNothing ? 404 : (first.get(id) as Reply).status;
      expect([id, (await write(`${id}-${state}`, soon())).status]).toEqual([id, wanted]);
    }
  });
});

test("a retry that has become invalid gets the receipt of a failed condition, and another request its own error", async () => {
  const expires = soon();
  const failing = (value: string) => ({ op: "put", value, expires, ifMatch: '"1"' });
  const writes = (value: string) =>
    [batch(() => failing(value)), transaction(() => failing(value))].entries();
  const statusesOf = async (value: string): Promise<number[]> => {
    const statuses: number[] = [];
    for (const [at, write] of writes(value)) statuses.push((await write(`failed${at}`, 0)).status);
    return statuses;
  };
  expect(await statusesOf("")).toEqual([412, 412]);
  await cluster.pass(10_000);
  expect(await statusesOf("")).toEqual([412, 412]);
  expect(await statusesOf(btoa("other"))).toEqual([400, 400]);
});

test("a transaction above the quota writes only its primary, and only for an idempotency key", async () => {
  await configure("full", { kind: "atomic", transactions: true, bytesMax: 1 });
  await send("PUT", "kv/full/large", LONG);
  await cluster.pass(15_000);
  const ops = Array.from({ length: 10 }, (_, i) => put(`part${i}`));
  const roundsOf = async (key?: string): Promise<number> => {
    const before = await cluster.total("gyre_atomic_write_rounds_total");
    expect((await send("POST", "transaction/full", { ops }, key)).status).toBe(409);
    await cluster.pass(1_000);
    return (await cluster.total("gyre_atomic_write_rounds_total")) - before;
  };
  expect([await roundsOf(), await roundsOf("once")]).toEqual([0, 1]);
  const failing = [...ops, { op: "check", key: "large", ifNoneMatch: "*" }];
  for (const key of [undefined, "failing"]) {
    const { text } = await send("POST", "transaction/full", { ops: failing }, key);
    expect(JSON.parse(text)).toMatchObject({ status: 412, index: 10 });
  }
});
