/** What an application's test does with an embedded node while its timers and its date are fake. */
import { createNode } from "../../../runtimes/embedded.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";

const LARGE_BYTES = 2 * 1024 * 1024;

export interface Fakes {
  /** Called once the node and the limiters exist. */
  install(): void;
  setDate(ms: number): void;
}

/** Returns what it saw at each date: first within a TTL and a limiter's window, then after both. */
export async function runWithFakes(data: string, fakes: Fakes): Promise<Record<string, unknown>> {
  const node = await createNode({ data, peerListen: "127.0.0.1:0", partitions: 16 });
  try {
    await node.ready();
    const client = node.client({ coalesce });
    await client.ensureNamespace("site", { kind: "atomic" });
    const site = node.client({ namespace: "site" });
    const limiters = (["fixed", "sliding"] as const).map((algorithm) =>
      createRateLimiter(site, { algorithm, prefix: algorithm, limit: 1, windowSeconds: 60 }),
    );
    fakes.install();
    const seen: Record<string, unknown> = {};
    // The past comes first: a node would take a jump back from the future for a correction, and follow it anyway.
    for (const date of ["2001-01-01", "2090-01-01"]) {
      const look = async (): Promise<unknown[]> => [
        (await client.getText(date)) ?? null,
        (await site.getText(date)) ?? null,
        ...(await Promise.all(limiters.map(async (each) => (await each.limit(date)).allowed))),
      ];
      fakes.setDate(Date.parse(date));
      await client.put(date, "plain", { ttl: 60 });
      await site.put(date, "atomic", { ttl: 60 });
      for (const limiter of limiters) await limiter.limit(date);
      fakes.setDate(Date.parse(date) + 50_000);
      const within = await look();
      fakes.setDate(Date.parse(date) + 61_000);
      seen[date] = [within, await look()];
    }
    await client.put("large", "x".repeat(LARGE_BYTES));
    return { ...seen, large: (await client.getText("large"))?.length };
  } finally {
    await node.close();
  }
}

const AT_EACH_DATE = [
  ["plain", "atomic", false, false],
  [null, null, true, true],
];

export const EXPECTED: Record<string, unknown> = {
  "2001-01-01": AT_EACH_DATE,
  "2090-01-01": AT_EACH_DATE,
  large: LARGE_BYTES,
};
