/** The applications that client-package.edge.test.ts runs. They are text, because only an install resolves their imports. */

/** Uses every entry point. `run` resolves with `WORKS`. */
export const APPLICATION = `import { createClient, GyreError } from "gyre-client";
import { createSecondaryStorage } from "gyre-client/better-auth";
import { createKVNamespace } from "gyre-client/cloudflare";
import { coalesce } from "gyre-client/coalesce";
import { createSessionStore } from "gyre-client/express-session";
import { createKeyvStore } from "gyre-client/keyv";
import { withLock } from "gyre-client/lock";
import { createRateLimiter } from "gyre-client/rate-limit";
import { createRateLimitStore } from "gyre-client/rate-limit-store";
import { routing } from "gyre-client/routing";
import { createDriver } from "gyre-client/unstorage";

export async function run(endpoints, key) {
  const client = createClient({ endpoints, namespace: "exact", coalesce, routing });
  await createKVNamespace({ endpoints }).put(key, "binding");
  await createDriver({ client }).setItem(key, "driver");
  await createSecondaryStorage({ client }).set(key, "auth");
  await client.put(key, "client");
  return [
    await client.getText(key),
    await client.getText(key, { namespace: "default" }),
    await createDriver({ client }).getItem(key),
    await createSecondaryStorage({ client }).get(key),
    await client.put(key, "", { ifNoneMatch: "*" }).catch((error) => error instanceof GyreError),
    await withLock(client, "lock-" + key, () => "locked"),
    (await createRateLimiter(client, { algorithm: "sliding", prefix: "limit-", limit: 5, windowSeconds: 60 }).limit(key)).remaining,
    ...[createSessionStore, createKeyvStore, createRateLimitStore].map((create) => typeof create),
  ].join(" ");
}
`;

export const WORKS = "client binding driver auth true locked 4 function function function";

export const WORKER = `import { run } from "./application.mjs";
export default { fetch: async (request, env) => new Response(await run(env.NODE, "workerd")) };
`;

/** An application's test. All but the store comes from gyre-client. It prints "passed". */
export const WITH_TEST_STORE = `import assert from "node:assert/strict";
import * as ours from "gyre-client";
import { createKVNamespace } from "gyre-client/cloudflare";
import { coalesce } from "gyre-client/coalesce";
import * as locks from "gyre-client/lock";
import { createRateLimiter } from "gyre-client/rate-limit";
import { routing } from "gyre-client/routing";
import * as theirs from "gyre/client";
import * as theirLocks from "gyre/client/lock";
import { createTestStore } from "gyre/testing";

// On Deno, assert.rejects compares prototypes if it is given a class.
const rejects = (call, type) => assert.rejects(call, (error) => error instanceof type);

async function main() {
  assert.notEqual(ours.GyreError, theirs.GyreError);
  const store = await createTestStore({ now: Date.UTC(2001, 0), namespaces: { exact: { kind: "atomic" } } });
  const options = { namespace: "exact", retries: 0 };
  const clients = {
    store: store.client(options),
    mixed: store.client({ ...options, coalesce, routing }),
    own: ours.createClient({ ...options, endpoints: store.url, fetch: store.fetch }),
  };
  for (const [key, client] of Object.entries(clients)) {
    await client.put(key, new Blob(["streamed"]).stream());
    assert.equal(await client.getText(key), "streamed");
    for (const copy of [ours, theirs]) {
      await rejects(client.put(key, "", { ifNoneMatch: "*" }), copy.GyreError);
      await rejects(client.put(key, "", { contentType: "a\\nb" }), copy.GyreHeaderError);
    }

    const name = "lock-" + key;
    const lock = await locks.tryLock(client, name, { leaseMs: 30_000 });
    await rejects(theirLocks.acquireLock(client, name, { waitMs: 1 }), locks.LockTimeoutError);
    await rejects(locks.tryLock(client, name, { namespace: "default" }), theirLocks.WrongKindError);

    const limiter = createRateLimiter(client, { algorithm: "sliding", prefix: "limit-", limit: 1, windowSeconds: 60 });
    const isAllowed = async () => (await limiter.limit(key)).allowed;
    const binding = createKVNamespace({ client, namespace: "default" });
    await binding.put(key, "brief", { expiration: Math.ceil(store.now() / 1000) + 100 });
    assert.deepEqual([await isAllowed(), await isAllowed(), await binding.get(key)], [true, false, "brief"]);
    await store.advance(200_000);
    assert.deepEqual([await isAllowed(), await binding.get(key)], [true, null]);
    assert.ok(lock.signal.reason instanceof theirLocks.LockLostError);
  }
  // A long stream cannot be sent again, even with an idempotency key.
  store.loseNextResponse();
  const stream = new Blob(["x".repeat(300_000)]).stream();
  const put = store.client({ coalesce }).put("long", stream, { idempotencyKey: "once" });
  await rejects(put, ours.GyreConnectionError);
  assert.equal((await store.client().getText("long")).length, 300_000);

  // On the runtime's clock, a call sets only timers that it can clear.
  const { timeout } = AbortSignal;
  AbortSignal.timeout = () => assert.fail("a timer that cannot be cleared");
  const fetch = (...args) => store.fetch(...args);
  assert.equal(await theirs.createClient({ endpoints: store.url, fetch, coalesce }).getText("k"), undefined);
  AbortSignal.timeout = timeout;

  store.outage();
  for (const client of Object.values(clients))
    await rejects(client.get("k"), ours.GyreConnectionError);
  await store.close();
  console.log("passed");
}
main();
`;

/** Compiles only if the types of the two packages fit each other. */
export const TYPED = `import { type GyreClient, GyreError } from "gyre-client";
import { coalesce } from "gyre-client/coalesce";
import { createKeyvStore } from "gyre-client/keyv";
import { withLock } from "gyre-client/lock";
import { routing } from "gyre-client/routing";
import type { TestStore } from "gyre/testing";
export * as auth from "gyre-client/better-auth";
export * as cloudflare from "gyre-client/cloudflare";
export * as sessions from "gyre-client/express-session";
export * as limits from "gyre-client/rate-limit";
export * as limitStore from "gyre-client/rate-limit-store";
export * as unstorage from "gyre-client/unstorage";
declare const store: TestStore;
const client: GyreClient = store.client({ coalesce, routing });
export const keyv: object = createKeyvStore({ client: store.client() });
export const token: Promise<number> = withLock(client, "job", (lock) => lock.token);
export const statusOf = (error: unknown): number => (error instanceof GyreError ? error.status : 0);
`;
