/** During a rolling deployment, today's locks and limiters share their keys with the released ones, on either's nodes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { getLockHolder } from "../../src/client/coordination/lock.ts";
import {
  type Library,
  releasedLibrary,
  TODAYS_LIBRARY,
} from "../campaigns/chaos/atomic/library.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const released = takeReleased();
afterAll(() => released?.remove());

for (const age of ["released", "today's"]) {
  describe.skipIf(released === null)(`on ${age} nodes`, () => {
    let cluster: ServeCluster;
    let old: Library;
    const today = TODAYS_LIBRARY;
    const clientOf = ({ createClient }: Library) =>
      createClient({ endpoints: cluster.node(0).url, namespace: "exact", timeoutMs: 50_000 });

    beforeAll(async () => {
      old = releasedLibrary(released?.root ?? "");
      cluster = new ServeCluster({
        nodes: 1,
        regions: ["eu"],
        flags: ["--durability", "process"],
        ...(age === "released" && { program: () => released?.command(E2E_RUNTIME) ?? [] }),
      });
      await cluster.start();
      const kinds = {
        exact: { kind: "atomic" },
        hits: { kind: "counters", windowSeconds: 86_400 },
      };
      for (const [name, settings] of Object.entries(kinds)) {
        const body = JSON.stringify(settings);
        await fetch(`${cluster.node(0).url}/v1/namespaces/${name}`, { method: "PUT", body });
      }
    });
    afterAll(() => cluster.close());

    test("old and new holders exclude each other, and their tokens rise", async () => {
      const steps: number[] = [];
      const work = async (library: Library, owner?: string) => {
        const client = clientOf(library);
        const lock = await library.acquireLock(client, "job", { owner, waitMs: 50_000 });
        steps.push(lock.token);
        expect(await getLockHolder(clientOf(today), "job")).toMatchObject({ owner });
        steps.push(lock.token);
        expect(await lock.release()).toBe(true);
      };
      await Promise.all([1, 2].flatMap(() => [work(old), work(today), work(today, "new")]));
      expect([steps, new Set(steps).size]).toEqual([steps.toSorted((a, b) => a - b), 6]);
    });

    test("getOrSet stores a value, and spares a newer one", async () => {
      const client = clientOf(today);
      for (const namespace of ["default", "exact"]) {
        const options = { namespace, ttl: 60, timeoutMs: 50_000 };
        await client.getOrSet("cached", () => 1, options);
        const load = () => client.putJson("raced", 2, { namespace }).then(() => 1);
        await client.getOrSet("raced", load, options);
        const read = (key: string) => client.getJson(key, { namespace });
        expect([await read("cached"), await read("raced")]).toEqual([1, 2]);
      }
    });

    test("a new waiter reserves its turn behind an old holder", async () => {
      const client = clientOf(today);
      const held = await old.acquireLock(clientOf(old), "turn");
      const waiting = today.acquireLock(client, "turn", { waitMs: 50_000 });
      await until("the reservation", () => client.getText("turn#next"));
      expect([await held.release(), await (await waiting).release()]).toEqual([true, true]);
      expect(await client.getText("turn#next")).toBeUndefined();
    });

    test.each(["fixed", "sliding", "local"] as const)(
      "%s limiters share a count",
      async (algorithm) => {
        const options =
          algorithm === "local"
            ? { algorithm, prefix: "limit:", limit: 5, namespace: "hits" }
            : { algorithm, prefix: "limit:", limit: 5, windowSeconds: 3600 };
        const limiterOf = (library: Library) =>
          library.createRateLimiter(clientOf(library), options);
        const [before, after] = [limiterOf(old), limiterOf(today)];
        for (const [first, second] of [
          [before, after],
          [after, before],
        ] as const) {
          const key = `${algorithm}-${first === before}`;
          const left: number[] = [];
          for (const each of [first, second, first, second])
            left.push((await each.limit(key)).remaining);
          left.push((await after.peek(key)).remaining);
          await after.refund(key, { cost: 2 });
          left.push((await before.limit(key)).remaining);
          await after.reset(key);
          left.push((await before.limit(key)).remaining);
          expect(left).toEqual([4, 3, 2, 1, 1, 2, 4]);
        }
      },
    );

    test.each(["fixed", "sliding"] as const)(
      "a new %s window leaves an old, longer one alone",
      async (algorithm) => {
        const [hourly, burst] = [
          old.createRateLimiter(clientOf(old), {
            algorithm,
            prefix: "limit:",
            limit: 5,
            windowSeconds: 3600,
          }),
          today.createRateLimiter(clientOf(today), {
            algorithm,
            prefix: "limit:",
            limit: 5,
            windowSeconds: 600,
          }),
        ];
        const left: number[] = [];
        for (const each of [hourly, burst, hourly, burst])
          left.push((await each.limit(algorithm)).remaining);
        expect(left).toEqual([4, 4, 3, 3]);
      },
    );
  });
}
