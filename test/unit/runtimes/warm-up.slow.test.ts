import { describe, expect, test } from "bun:test";
import type { Listener } from "../../../runtimes/http-server/listener.ts";
import type { RuntimeParts } from "../../../runtimes/startup/runtime-parts.ts";
import { warmUpIfDue, warmUpWhileWaiting } from "../../../runtimes/startup/warm-up.ts";
import { createSystemEnv } from "../../../runtimes/system/system-env.ts";
import type { Clock } from "../../../src/env/clock.ts";
import type { LogFields } from "../../../src/env/logger.ts";
import { partsOfRuntime } from "../../support/runtime-parts.ts";

const own = await partsOfRuntime();

/** What it writes into the log. */
async function warm(
  parts: RuntimeParts,
  warmUpMs: number | null,
  clusterSecretFile: string | null,
  rows: number,
  isStopping = () => false,
) {
  const lines: LogFields[] = [];
  const log = (event: string, fields?: LogFields) => void lines.push({ event, ...fields });
  const env = await createSystemEnv({ debug: log, info: log, warn: log, error: log });
  await warmUpIfDue(
    { parts, env, sqlite: await parts.loadSqlite(), isStopping },
    { warmUpMs, clusterSecretFile },
    rows,
  );
  return lines.filter(({ event }) => event !== "warming-up");
}

test("a warm-up has requests answered, and closes all that it has opened", async () => {
  const open = new Set<string>();
  const watched = ({ url, close }: Listener): Listener => {
    open.add(url);
    return { url, close: (ms) => close(ms).then(() => void open.delete(url)) };
  };
  let requests = 0;
  const parts: RuntimeParts = {
    ...own,
    listenClient: (options) => {
      const fetch: typeof options.fetch = (...given) => {
        requests++;
        return options.fetch(...given);
      };
      return own.listenClient({ ...options, fetch }).then(watched);
    },
    listenPeer: (options) => own.listenPeer(options).then(watched),
  };
  // Stopped by a count, not by its time limit: on a busy machine the nodes alone take seconds to start.
  const lines = await warm(parts, 50_000, null, 0, () => requests >= 500);
  expect(lines).toMatchObject([{ event: "warmed-up" }]);
  expect(lines[0]?.["requests"]).toBeGreaterThan(0);
  expect([...open]).toEqual([]);
});

test("a warm-up ends when its time is up", async () => {
  expect(await warm(own, 1, null, 0)).toMatchObject([{ event: "warmed-up", requests: 0 }]);
});

test("only a node of a cluster in use warms up by itself, and it starts though that fails", async () => {
  const parts = { ...own, listenClient: () => Promise.reject(new Error("no loopback")) };
  const failed = [{ event: "warm-up-failed", error: "Error: no loopback" }];
  expect(await warm(parts, null, "secret", 10_000)).toEqual(failed);
  expect(await warm(parts, null, "secret", 9_999)).toEqual([]);
  expect(await warm(parts, null, null, 10_000)).toEqual([]);
  expect(await warm(parts, 0, "secret", 10_000)).toEqual([]);
});

describe("a node that waits to be admitted", () => {
  const failing = { ...own, listenClient: () => Promise.reject(new Error("no loopback")) };
  const BY_DEFAULT = { warmUpMs: null, clusterSecretFile: "secret" };

  /** The events that it logs. The node reports the next of `states` after each timer, and is then a member. */
  async function wait(
    states: readonly number[],
    config: Parameters<typeof warmUpWhileWaiting>[1] = BY_DEFAULT,
    isStopping = false,
  ): Promise<string[]> {
    const events: string[] = [];
    const log = (event: string): void => void events.push(event);
    const system = await createSystemEnv({ debug: log, info: log, warn: log, error: log });
    let at = 0;
    const clock: Clock = {
      wallMs: () => system.clock.wallMs(),
      monotonicMs: () => system.clock.monotonicMs(),
      endOfTurn: (act) => system.clock.endOfTurn(act),
      after: (delayMs, act) => {
        at++;
        return system.clock.after(delayMs, act);
      },
    };
    const env = { ...system, clock };
    await warmUpWhileWaiting(
      { parts: failing, env, sqlite: await own.loadSqlite(), isStopping: () => isStopping },
      config,
      { keysWhileWaiting: () => states[at] ?? null },
    );
    return events;
  }

  test("warms up once it hears that its cluster is in use", async () => {
    expect(await wait([0, 10_000])).toEqual(["warming-up", "warm-up-failed"]);
  });

  test("stays cold in a small cluster, with a duration of its own, or when it stops", async () => {
    expect(await wait([9_999])).toEqual([]);
    expect(await wait([10_000], { ...BY_DEFAULT, warmUpMs: 0 })).toEqual([]);
    expect(await wait([10_000], BY_DEFAULT, true)).toEqual([]);
  });

  test("ends its warm-up when it is admitted", async () => {
    const lines: LogFields[] = [];
    const log = (event: string, fields?: LogFields): void => void lines.push({ event, ...fields });
    const env = await createSystemEnv({ debug: log, info: log, warn: log, error: log });
    await warmUpWhileWaiting(
      { parts: own, env, sqlite: await own.loadSqlite(), isStopping: () => false },
      BY_DEFAULT,
      { keysWhileWaiting: () => (lines.length === 0 ? 10_000 : null) },
    );
    expect(lines).toMatchObject([{ event: "warming-up" }, { event: "warmed-up", requests: 0 }]);
  });
});
