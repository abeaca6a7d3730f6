/** The adapters, limiters and locks in a namespace that a restore has closed. */
import { expect } from "bun:test";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import { createKeyvStore } from "../../../src/adapters/keyv.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import { tryLock } from "../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import { reasonOf } from "../../support/client-world.ts";
import { withCluster } from "./cluster.ts";
import { sessionsOf } from "./hosts.ts";

const claim = withCluster();

claim("a closed namespace is an error, never a missing key or a fresh limit", async (cluster) => {
  const [client, counters] = ["exact", "counted"].map((namespace) =>
    cluster.client(0, { namespace }),
  ) as [ReturnType<typeof cluster.client>, ReturnType<typeof cluster.client>];
  const kinds = { exact: { kind: "atomic" }, counted: { kind: "counters", windowSeconds: 60 } };
  for (const [name, kind] of Object.entries(kinds)) {
    await client.send({
      method: "PUT",
      target: `/v1/namespaces/${name}`,
      headers: { "gyre-restore": "a".repeat(32) },
      body: JSON.stringify({ ...kind, restoring: true }),
      repeatable: true,
      accept: [201],
    });
  }
  const hits = createRateLimitStore({ client, prefix: "hits:" });
  hits.init({ windowMs: 60_000 });
  const limit = { limit: 5, prefix: "logins:" };
  const windowed = (algorithm: "fixed" | "sliding") =>
    createRateLimiter(client, { ...limit, algorithm, windowSeconds: 60 }).limit("ann");
  const calls: Readonly<Record<string, () => Promise<unknown>>> = {
    "better-auth": () => createSecondaryStorage({ client }).get("k"),
    cloudflare: () => createKVNamespace({ client }).get("k"),
    "cloudflare, many": () => createKVNamespace({ client }).get(["k", "l"]),
    "express-session": () => sessionsOf({ client }).get("id"),
    keyv: () => createKeyvStore({ client }).get("k"),
    unstorage: () => createDriver({ client }).getItem("k"),
    "unstorage, has": () => createDriver({ client }).hasItem("k"),
    "rate-limit store": () => hits.increment("ann"),
    getMany: () => client.getMany(["k", "l"]),
    lock: () => tryLock(client, "job"),
    fixed: () => windowed("fixed"),
    sliding: () => windowed("sliding"),
    local: () => createRateLimiter(counters, { ...limit, algorithm: "local" }).limit("ann"),
  };
  for (const [name, call] of Object.entries(calls)) {
    const error = (await reasonOf(call())) as { readonly code?: string; readonly cause?: unknown };
    const { code } = (error.code === undefined ? error.cause : error) as typeof error;
    expect([name, code]).toEqual([name, "namespace_restoring"]);
  }
});
