/** Atomic keys and counters, with the resends and timers of each runtime. */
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

  "a lock and a sliding limiter work": async ({ gyre, key }) => {
    const namespace = "atomic";
    const limiter = createRateLimiter(gyre, {
      namespace,
      algorithm: "sliding",
      limit: 2,
      windowSeconds: 600,
    });
    const burst = () => Promise.all([1, 2, 3].map(() => limiter.limit(key)));
    const results = await withLock(gyre, `${key}lock`, burst, { namespace });
    same(results.filter(({ allowed }) => allowed).length, 2);
  },
};
