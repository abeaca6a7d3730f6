/** What the callers of a burst do, and what must be stored afterwards. */
import { expect } from "bun:test";
import type { GyreClient } from "../../../../src/client/client.ts";
import {
  getLockHolder,
  type LockClock,
  withLock,
} from "../../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../../src/client/coordination/rate-limit.ts";

const PLAIN = "default";
export const ATOMIC = "site";

/** Shorter than the default, because 200 callers that poll for half a minute would take most of the suite's time. */
const LOCK_WAIT_MS = 3_000;
const LOCK_HELD_MS = 10;
/** Fewer than the smallest burst, so that a limiter on one key also has to deny. */
const RATE_LIMIT = 8;
const WINDOW_SECONDS = 3_600;
const TOTAL = 1_000;
const TRANSFERS = 3;

export interface Surroundings {
  readonly lockClock: LockClock;
  nowMs(): number;
  sleep(delayMs: number): Promise<void>;
}

/** The calls of one burst on one key. `caller` is a number that no other call of the burst has. */
export interface KeyLoad {
  prepare?(client: GyreClient): Promise<unknown>;
  /** Runs beside a burst on one key. */
  disturb?(client: GyreClient): Promise<unknown>;
  /** Rejects unless it succeeds. */
  call(client: GyreClient, caller: number): Promise<unknown>;
  /** The callers that are not in `succeeded` were refused, so they must have left no trace. */
  verify(client: GyreClient, succeeded: readonly number[]): Promise<void>;
}

export interface Workload {
  readonly namespace: string;
  on(key: string, surroundings: Surroundings): KeyLoad;
}

const ascending = (numbers: readonly number[]): number[] => numbers.toSorted((a, b) => a - b);

function gets(key: string): KeyLoad {
  const values: unknown[] = [];
  return {
    prepare: (client) => client.put(key, key),
    call: async (client) => values.push(await client.getText(key)),
    verify: (_, succeeded) => Promise.resolve(expect(values).toEqual(succeeded.map(() => key))),
  };
}

function puts(key: string): KeyLoad {
  return {
    call: (client, caller) => client.putJson(key, caller),
    verify: async (client, succeeded) =>
      expect(succeeded).toContain((await client.getJson<number>(key)) as number),
  };
}

function updates(key: string): KeyLoad {
  return {
    call: (client, caller) => client.updateJson<number[]>(key, (old = []) => [...old, caller]),
    verify: async (client, succeeded) =>
      expect(ascending((await client.getJson<number[]>(key)) ?? [])).toEqual([...succeeded]),
  };
}

function adds(key: string): KeyLoad {
  const sums: number[] = [];
  return {
    call: async (client) => sums.push((await client.add(key, 1)).value),
    verify: async (client, succeeded) => {
      expect(ascending(sums)).toEqual(succeeded.map((_, index) => index + 1));
      expect(await client.getJson<number>(key)).toBe(succeeded.length);
    },
  };
}

function locks(key: string, { lockClock, sleep }: Surroundings): KeyLoad {
  const entered: number[] = [];
  let inside = 0;
  let mostInside = 0;
  const work = async (caller: number): Promise<void> => {
    entered.push(caller);
    mostInside = Math.max(mostInside, ++inside);
    await sleep(LOCK_HELD_MS);
    inside--;
  };
  return {
    call: (client, caller) =>
      withLock(client, key, () => work(caller), { clock: lockClock, waitMs: LOCK_WAIT_MS }),
    verify: async (client, succeeded) => {
      expect({ mostInside, entered: ascending(entered) }).toEqual({
        mostInside: 1,
        entered: [...succeeded],
      });
      expect(await getLockHolder(client, key)).toBeUndefined();
    },
  };
}

/** A denial is a success too: the limiter has decided. */
function limits(algorithm: "fixed" | "sliding"): Workload["on"] {
  return (key, { nowMs }) => {
    const options = {
      algorithm,
      prefix: "limit:",
      limit: RATE_LIMIT,
      windowSeconds: WINDOW_SECONDS,
      nowMs,
    };
    const limiters = new Map<GyreClient, ReturnType<typeof createRateLimiter>>();
    const limiterOf = (client: GyreClient) => {
      const limiter = limiters.get(client) ?? createRateLimiter(client, options);
      limiters.set(client, limiter);
      return limiter;
    };
    let allowed = 0;
    return {
      call: async (client) => {
        if ((await limiterOf(client).limit(key)).allowed) allowed++;
      },
      verify: async (client, succeeded) => {
        expect(allowed).toBe(Math.min(RATE_LIMIT, succeeded.length));
        expect((await limiterOf(client).peek(key)).remaining).toBe(RATE_LIMIT - allowed);
      },
    };
  };
}

/** The callers whose own key below `key` is stored. */
async function recordedCallers(client: GyreClient, key: string): Promise<number[]> {
  const callers: number[] = [];
  for await (const { name } of client.list({ prefix: `${key}/` }))
    callers.push(Number(name.slice(key.length + 1)));
  return ascending(callers);
}

/** The shared key is not the primary, which is the form that scales worst. */
function transactions(key: string): KeyLoad {
  return {
    call: async (client, caller) => {
      const result = await client
        .transaction()
        .put(`${key}/${caller}`, "")
        .putJson(key, caller)
        .commit();
      expect(result.ok).toBe(true);
    },
    verify: async (client, succeeded) => {
      const last = (await client.getJson<number>(key)) as number;
      expect(succeeded).toContain(last);
      expect(await recordedCallers(client, key)).toEqual([...succeeded]);
    },
  };
}

/** The shared key is the primary, as the guide recommends. */
function payments(key: string): KeyLoad {
  return {
    call: async (client, caller) => {
      const result = await client.transaction().add(key, 1).put(`${key}/${caller}`, "").commit();
      expect(result.ok).toBe(true);
    },
    verify: async (client, succeeded) => {
      expect(await client.getJson<number>(key)).toBe(succeeded.length);
      expect(await recordedCallers(client, key)).toEqual([...succeeded]);
    },
  };
}

function transacts(key: string): KeyLoad {
  return {
    call: async (client, caller) => {
      const result = await client.transact([key], ([count], transaction) => {
        transaction
          .putJson(key, (count.value?.json<number>() ?? 0) + 1)
          .put(`${key}/${caller}`, "");
      });
      expect(result?.ok).toBe(true);
    },
    verify: async (client, succeeded) => {
      expect(await client.getJson<number>(key)).toBe(succeeded.length);
      expect(await recordedCallers(client, key)).toEqual([...succeeded]);
    },
  };
}

/** The readers of one pair of keys must neither see half of a transfer, nor keep the writer out. */
function readsTogether(key: string): KeyLoad {
  const [from, to] = [`${key}/from`, `${key}/to`];
  const totals: number[] = [];
  return {
    prepare: (client) => client.transaction().add(from, TOTAL).add(to, 0).commit(),
    disturb: async (client) => {
      for (let done = 0; done < TRANSFERS; done++)
        expect((await client.transaction().add(from, -1).add(to, 1).commit()).ok).toBe(true);
    },
    call: async (client) => {
      const entries = await client.getTogether([from, to]);
      totals.push(entries.reduce((sum, { value }) => sum + (value?.json<number>() ?? 0), 0));
    },
    verify: (_, succeeded) => Promise.resolve(expect(totals).toEqual(succeeded.map(() => TOTAL))),
  };
}

export const WORKLOADS: Readonly<Record<string, Workload>> = {
  "plain get": { namespace: PLAIN, on: gets },
  "plain put": { namespace: PLAIN, on: puts },
  "atomic get": { namespace: ATOMIC, on: gets },
  "atomic put": { namespace: ATOMIC, on: puts },
  update: { namespace: ATOMIC, on: updates },
  add: { namespace: ATOMIC, on: adds },
  lock: { namespace: ATOMIC, on: locks },
  "fixed limiter": { namespace: ATOMIC, on: limits("fixed") },
  "sliding limiter": { namespace: ATOMIC, on: limits("sliding") },
  transaction: { namespace: ATOMIC, on: transactions },
  "transaction with an add": { namespace: ATOMIC, on: payments },
  transact: { namespace: ATOMIC, on: transacts },
  getTogether: { namespace: ATOMIC, on: readsTogether },
};
