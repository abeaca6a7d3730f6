/** What a node refuses after a long pause, on every interface, and for how long. */
import { describe, expect, test } from "bun:test";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { BACKLOG_MAX_MS, BACKLOG_MIN_MS, LONG_PAUSE_MS } from "../../../../src/core/base/limits.ts";
import { LISTEN_BACKLOG } from "../../../../src/env/listen-backlog.ts";
import { PauseBacklog } from "../../../../src/http/message/pause-backlog.ts";
import { type CallInit, createHttpWorld, layoutOf, ORIGIN } from "../../../support/http-world.ts";

/** A process whose time and turns the test controls. Its worker has taken its first step. */
async function running() {
  const time = { monotonicMs: 0, asleepMs: 0 };
  let due: { atMs: number; act: () => void }[] = [];
  const after = (delayMs: number, act: () => void) => {
    due.push({ atMs: time.monotonicMs + delayMs, act });
    return { cancel: () => undefined };
  };
  const clock = {
    monotonicMs: () => time.monotonicMs,
    wallMs: () => time.monotonicMs + time.asleepMs,
    after,
    endOfTurn: (act: () => void) => void after(0, act),
  };
  const ignore = (): void => undefined;
  const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const backlog = new PauseBacklog({ clock, logger });
  const step = (): void => void backlog.step().then((delayMs) => after(delayMs, step));
  /** Runs turns of the event loop that take `ms` each. */
  const turns = async (count: number, ms: number, inEach = ignore): Promise<void> => {
    for (let turn = 0; turn < count; turn++) {
      time.monotonicMs += ms;
      inEach();
      const now = due.filter(({ atMs }) => atMs <= time.monotonicMs);
      due = due.filter((one) => !now.includes(one));
      for (const { act } of now) act();
      for (let i = 0; i < 8; i++) await Promise.resolve();
    }
  };
  after(0, step);
  await turns(1, 0);
  return { time, backlog, turns, isOld: () => backlog.includes(time.monotonicMs) };
}

describe("the backlog", () => {
  test("does not exist on a node that is busy or stalls for less than the limit", async () => {
    const { turns, isOld } = await running();
    await turns(10, LONG_PAUSE_MS, () => expect(isOld()).toBe(false));
  });

  test.each(["monotonicMs", "asleepMs"] as const)(
    "includes a request that precedes the late timer, after a pause in %s",
    async (reading) => {
      const { time, isOld } = await running();
      time[reading] += LONG_PAUSE_MS + 1;
      expect(isOld()).toBe(true);
    },
  );

  test("lasts for a whole accept queue on a slow machine, and then keeps only what began in it", async () => {
    const { time, backlog, turns, isOld } = await running();
    await turns(1, LONG_PAUSE_MS + 1);
    await turns(2 * LISTEN_BACKLOG - 24, 100);
    expect(isOld()).toBe(true);
    const startedMs = time.monotonicMs;
    await turns(100, 100);
    expect([isOld(), backlog.includes(startedMs)]).toEqual([false, true]);
  });

  test("lasts for the least time on a fast machine", async () => {
    const { turns, isOld } = await running();
    await turns(1, LONG_PAUSE_MS + 1);
    await turns(4 * LISTEN_BACKLOG, 0);
    await turns(BACKLOG_MIN_MS - 1, 1);
    expect(isOld()).toBe(true);
    await turns(100, 1);
    expect(isOld()).toBe(false);
  });

  test("goes on while old requests follow each other, but not for ever", async () => {
    const { turns, isOld } = await running();
    await turns(1, LONG_PAUSE_MS + 1);
    await turns(4 * LISTEN_BACKLOG, 0);
    await turns(BACKLOG_MAX_MS / 10 - 1, 10, () => expect(isOld()).toBe(true));
    await turns(100, 10, isOld);
    expect(isOld()).toBe(false);
  });

  test("starts again after a second pause", async () => {
    const { turns, isOld } = await running();
    await turns(1, LONG_PAUSE_MS + 1);
    await turns(4 * LISTEN_BACKLOG, 0);
    await turns(1, LONG_PAUSE_MS + 1);
    await turns(LISTEN_BACKLOG, 10);
    expect(isOld()).toBe(true);
    await turns(2 * LISTEN_BACKLOG, 10);
    expect(isOld()).toBe(false);
  });
});

async function resumed() {
  const world = await createHttpWorld();
  const kinds = [
    {},
    { kind: "atomic", transactions: true },
    { kind: "counters", windowSeconds: 60 },
  ] as const;
  const names = ["default", "exact", "hits"] as const;
  world.layout = layoutOf(
    names.map((name, i) => ({ id: parseNamespaceId(i + 1), name, policy: "default", ...kinds[i] })),
  );
  await world.app.worker.step();
  world.advance(LONG_PAUSE_MS + 1);
  const reached: string[] = [];
  const note = (name: string) => () => {
    reached.push(name);
    return Promise.resolve({ status: "disk-full" } as const);
  };
  Object.assign(world.store, {
    put: note("put"),
    change: note("change"),
    transact: note("transact"),
  });
  return { world, reached };
}

const REST = "/client/v4/accounts/a/storage/kv/namespaces/exact";
const JSON_TYPE = { "content-type": "application/json" };
const batchOf = (op: object): CallInit => ({
  headers: JSON_TYPE,
  body: JSON.stringify({ ops: [{ key: "k", ...op }] }),
});

describe("after a long pause", () => {
  test.each<[string, string, CallInit]>([
    ["PUT", "/v1/kv/exact/k", { body: "v" }],
    ["PUT", "/v1/kv/exact/k", { body: "v", headers: { "idempotency-key": "own" } }],
    ["DELETE", "/v1/kv/exact/k", {}],
    ["POST", "/v1/kv/exact/k?add=1", {}],
    ["POST", "/v1/kv/exact/k?take=true", {}],
    ["POST", "/v1/batch/exact", batchOf({ op: "delete" })],
    ["POST", "/v1/batch/exact", batchOf({ op: "take" })],
    ["POST", "/v1/transaction/exact", batchOf({ op: "delete" })],
    ["PUT", `${REST}/values/k`, { body: "v" }],
    ["DELETE", `${REST}/values/k`, {}],
    ["PUT", `${REST}/bulk`, { headers: JSON_TYPE, body: '[{"key":"k","value":"v"}]' }],
    ["POST", `${REST}/bulk/delete`, { headers: JSON_TYPE, body: '["k"]' }],
  ])("the undated write %s %s is refused, and does nothing", async (method, path, init) => {
    const { world, reached } = await resumed();
    const response = await world.call(method, path, init);
    const text = await response.text();
    expect(text).toContain('"not_ready"');
    expect(text).toContain('"indeterminate":false');
    expect(response.status).toBe(path.startsWith("/v1/batch") ? 200 : 503);
    expect(reached).toEqual([]);
  });

  test.each<[string, string, Record<string, string>]>([
    ["DELETE", "/v1/kv/exact/k", { "idempotency-key": "own", "gyre-issued": "1" }],
    ["POST", "/v1/kv/exact/k?add=1", { "gyre-write-id": "lane.1.1" }],
    ["DELETE", "/v1/kv/default/k", {}],
    ["POST", "/v1/kv/hits/k?add=1", {}],
  ])("the dated or not atomic write %s %s is executed", async (method, path, headers) => {
    const { world, reached } = await resumed();
    await world.call(method, path, { headers });
    expect(reached).toHaveLength(1);
  });

  test.each([{ isHost: true }, { isDirect: true }])("a call with %o is executed", async (info) => {
    const { world, reached } = await resumed();
    await world.app.fetch(new Request(`${ORIGIN}/v1/kv/exact/k`, { method: "DELETE" }), info);
    expect(reached).toEqual(["put"]);
  });
});
