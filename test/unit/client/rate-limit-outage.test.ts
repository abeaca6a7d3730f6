import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { GyreClient } from "../../../src/client/client.ts";
import {
  createRateLimiter,
  type RateLimiterOptions,
  WrongKindError,
} from "../../../src/client/coordination/rate-limit.ts";
import { ClientCluster, type Intercept } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const nowMs = () => cluster.nodes.clock.wallMs();

const refusal =
  (status: number, code: string): Intercept =>
  async () =>
    Response.json(
      { status, code, title: code },
      { status, headers: { "content-type": "application/problem+json" } },
    );
const silence: Intercept = () => new Promise(() => undefined);

const OUTAGES: Readonly<Record<string, Intercept>> = {
  silence,
  "failed connections": () => Promise.reject(new TypeError("fetch failed")),
  "a proxy's error": async () => new Response("Bad Gateway", { status: 502 }),
  "no quorum": refusal(503, "quorum_not_reached"),
  "a rate limit": refusal(429, "rate_limited"),
  "a restore": refusal(423, "namespace_restoring"),
  "a quota": refusal(409, "quota_exceeded"),
};

const WINDOWS = [
  { algorithm: "fixed", windowSeconds: 60 },
  { algorithm: "sliding", windowSeconds: 60 },
  { algorithm: "local", namespace: "counters" },
] as const;

for (const window of WINDOWS) {
  const limiterOf = (client: GyreClient, more: object) =>
    createRateLimiter(client, {
      ...window,
      limit: 1,
      prefix: `${window.algorithm}:`,
      nowMs,
      ...more,
    } as RateLimiterOptions);
  const clientWith = (intercept: Intercept) => Object.assign(cluster.client(), { intercept });

  describe(`a ${window.algorithm} limiter with onOutage`, () => {
    for (const [name, outage] of Object.entries(OUTAGES)) {
      claim(`does as it was told within 2 s of ${name}`, async () => {
        for (const [onOutage, method] of [
          ["allow", "limit"],
          ["refuse", "limit"],
          ["allow", "peek"],
        ] as const) {
          const startMs = nowMs();
          expect(await limiterOf(clientWith(outage), { onOutage })[method]("k")).toEqual({
            allowed: onOutage === "allow",
            decided: false,
            remaining: 0,
            limit: 1,
            resetMs: nowMs() + 1_000,
            error: expect.any(Error),
          });
          expect(nowMs() - startMs).toBeLessThanOrEqual(2_000);
        }
      });
    }

    claim("follows the cluster's decisions", async () => {
      const [allowing, refusing] = ["allow", "refuse"].map((onOutage) =>
        limiterOf(cluster.client(), { onOutage }),
      );
      expect(await refusing?.limit("up")).toMatchObject({ allowed: true, decided: true });
      expect(await allowing?.limit("up")).toMatchObject({ allowed: false, decided: true });
    });

    claim("waits for as long as its own timeoutMs says", async () => {
      const startMs = nowMs();
      await limiterOf(clientWith(silence), { onOutage: "allow", timeoutMs: 5_000 }).limit("k");
      expect(nowMs() - startMs).toBeGreaterThan(4_000);
    });

    claim("still rejects for a mistake, and for an abort", async () => {
      const failure = (client: GyreClient, more = {}, call = {}) =>
        reasonOf(limiterOf(client, { onOutage: "allow", ...more }).limit("k", call));
      for (const [status, code] of [
        [401, "unauthorized"],
        [403, "forbidden"],
      ] as const)
        expect(await failure(clientWith(refusal(status, code)))).toMatchObject({ code });
      const client = cluster.client();
      expect(await failure(client, { namespace: "default" })).toBeInstanceOf(WrongKindError);
      expect(await failure(client, { namespace: "absent" })).toMatchObject({ status: 404 });
      expect(await failure(client, {}, { cost: 2 })).toBeInstanceOf(RangeError);
      // The reason is the outage of another call.
      const reason = await reasonOf(clientWith(refusal(503, "overloaded")).get("k"));
      expect(await failure(client, {}, { signal: AbortSignal.abort(reason) })).toBe(reason);
    });
  });
}

claim("a limiter without onOutage rejects in an outage, and a wrong one is refused", async () => {
  const client = Object.assign(cluster.client(), { intercept: refusal(503, "overloaded") });
  const options = { ...WINDOWS[0], limit: 1, prefix: "p:" };
  const error = await reasonOf(createRateLimiter(client, options).limit("k"));
  expect(error).toMatchObject({ code: "overloaded" });
  const onOutage = "deny" as "refuse";
  expect(() => createRateLimiter(client, { ...options, onOutage })).toThrow('"allow" or "refuse"');
});
