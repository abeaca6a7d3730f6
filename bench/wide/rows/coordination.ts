/** Counters, rate limiters and locks. */
import { strict as assert } from "node:assert";
import { keyOf, repeat, SMALL } from "../calls.ts";
import { namespaceOf } from "../data.ts";
import type { Gyre } from "../gyre.ts";
import type { Row } from "../row.ts";

type Algorithm = "local" | "fixed" | "sliding";

/** Returns a function that counts one call of a user, which must be allowed. */
async function limiterOf(
  gyre: Gyre,
  algorithm: Algorithm,
  name: string,
): Promise<(user: string) => Promise<void>> {
  const kind = algorithm === "local" ? "counters" : "atomic";
  const { createRateLimiter } = gyre.module("client/coordination/rate-limit.ts");
  const limiter = createRateLimiter(await namespaceOf(gyre, kind, kind), {
    ...(algorithm === "local" ? { algorithm } : { algorithm, windowSeconds: 3_600 }),
    limit: 100_000,
    prefix: `${algorithm}-${name}:`,
  });
  return async (user) => assert((await limiter.limit(user)).allowed);
}

function manyUsersRow(algorithm: Algorithm): Row {
  return {
    name: `limit-${algorithm}`,
    ...SMALL,
    async gyre(gyre) {
      const limit = await limiterOf(gyre, algorithm, "many");
      return { call: (serial) => limit(`${serial % 500}`) };
    },
  };
}

/** One user's calls, one at a time: each is the second of its window, or follows 2,000. */
function oneUserRows(algorithm: Algorithm): Row[] {
  return [
    {
      name: `limit-${algorithm}-after-1`,
      async gyre(gyre) {
        const limit = await limiterOf(gyre, algorithm, "new");
        return { prepare: (serial) => limit(`${serial}`), call: (serial) => limit(`${serial}`) };
      },
    },
    {
      name: `limit-${algorithm}-after-2k`,
      async gyre(gyre) {
        // A limiter for each call, because one would merge the calls that overlap.
        await repeat(2_000, SMALL.callers, async () =>
          (await limiterOf(gyre, algorithm, "busy"))("one"),
        );
        const limit = await limiterOf(gyre, algorithm, "busy");
        return { call: () => limit("one") };
      },
    },
  ];
}

function lockRow(name: string, nameOf: (serial: number) => string): Row {
  return {
    name,
    async gyre(gyre) {
      const client = await namespaceOf(gyre, "atomic", "atomic");
      const { tryLock } = gyre.module("client/coordination/lock.ts");
      return {
        async call(serial) {
          const lock = await tryLock(client, nameOf(serial), { leaseMs: 60_000 });
          assert(await lock?.release());
        },
      };
    },
    etcd: ({ api }) => ({
      call: async (serial) => (await api.lock(nameOf(serial)).acquire()).release(),
    }),
  };
}

export const COORDINATION_ROWS: readonly Row[] = [
  {
    name: "counter-add",
    ...SMALL,
    async gyre(gyre) {
      const client = await namespaceOf(gyre, "hits", "counters");
      return { call: (serial) => client.add(keyOf(serial)) };
    },
    redis: (redis) => ({ call: (serial) => redis.incr(`hits:${keyOf(serial)}`) }),
  },
  ...(["local", "fixed", "sliding"] as const).map(manyUsersRow),
  ...(["fixed", "sliding"] as const).flatMap(oneUserRows),
  { ...lockRow("lock-unlock", (serial) => `lock${serial}`), ...SMALL },
  lockRow("lock-unlock-one-key", () => "lock"),
];
