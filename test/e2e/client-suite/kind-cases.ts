/** Atomic keys and counters, with the resends and timers of each runtime. */
import { createClient } from "../../../src/client/client.ts";
import { withLock } from "../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import { type Cases, check, errorOf, same } from "./context.ts";

export const KIND_CASES: Cases = {
  "a counter add counts once when its response is lost": async ({ key, relay, traits }) => {
    const { gyre, exchanges } = await relay(
      { writes: ["lose-response"] },
      { namespace: "counters" },
    );
    // Opens the connection that the add will reuse.
    await gyre.get(key);
    const error = await errorOf(gyre.add(key));
    const copies = (await exchanges()).filter(({ method }) => method === "POST");
    // Only a browser's resend cannot be prevented. The node answers it from memory.
    const mayResend = traits.resends.includes("POST") && "XMLHttpRequest" in globalThis;
    check(copies.length === 1 || mayResend, "it is sent once", copies);
    same(error === undefined, copies.length === 2);
    const got = await gyre.get(key, { consistency: "all" });
    // The window may have ended since.
    check(
      got.status === "missing" || (got.status === "found" && got.value.text() === "1"),
      "it counts once",
      got,
    );
  },

  "writes to an atomic key take effect once when their responses are lost": async ({
    key,
    relay,
  }) => {
    const lossy = async () =>
      (await relay({ writes: ["lose-response"] }, { namespace: "atomic", atomic: true })).gyre;
    await (await lossy()).put(key, "10", { ifNoneMatch: "*" });
    same((await (await lossy()).add(key)).value, 11);
    same((await (await lossy()).take(key))?.text(), "11");
  },

  "new clients hedge past a server that hangs, and close their requests to it": async ({
    key,
    nodeUrl,
    relay,
  }) => {
    const hanging = await relay({ reads: ["hang"], writes: ["hang", "hang"] });
    // Failover alone would come after half of this, when the case has long failed.
    const options = { namespace: "atomic", atomic: true, timeoutMs: 3_600_000 };
    const fresh = () => createClient({ ...options, endpoints: [hanging.url, nodeUrl] });
    await fresh().put(key, "10");
    same(
      (await fresh().add(key, 1, { idempotencyKey: key.slice(-64), issuedMs: Date.now() })).value,
      11,
    );
    same(await fresh().getText(key), "11");
    await hanging.untilIdle();
  },

  "a lock and a sliding limiter work": async ({ gyre, key }) => {
    const namespace = "atomic";
    const limiter = createRateLimiter(gyre, {
      namespace,
      algorithm: "sliding",
      prefix: "limit:",
      limit: 2,
      windowSeconds: 600,
    });
    const burst = () => Promise.all([1, 2, 3].map(() => limiter.limit(key)));
    const results = await withLock(gyre, `${key}lock`, burst, { namespace });
    same(results.filter(({ allowed }) => allowed).length, 2);
  },
};
