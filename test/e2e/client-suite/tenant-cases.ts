/** A client from `with`, with the URL parser of each runtime. */

import { createClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { withLock } from "../../../src/client/coordination/lock.ts";
import { routing } from "../../../src/client/routing/routing.ts";
import { type Cases, check, errorOf, same } from "./context.ts";

/** In the order of a list. Resolved as a path, the second would be a key of the neighbour. */
const KEYS = ["..", "../10/a", "a"] as const;

export const TENANT_CASES: Cases = {
  "a tenant's client reaches only its own keys": async ({ key, nodeUrl }) => {
    const gyre = createClient({ endpoints: nodeUrl, namespace: "transactions", routing, coalesce });
    const [tenant, other] = [
      gyre.with({ prefix: `${key}/1/` }),
      gyre.with({ prefix: `${key}/10/` }),
    ];
    await other.put("a", "other");
    await Promise.all([tenant.put(KEYS[0], "1"), tenant.put(KEYS[1], "1")]);
    await tenant.transact(["a"], ([entry], next) => next.put(entry.key, "1"));
    await withLock(tenant, "lock", () => tenant.updateJson<number>(KEYS[1], (n = 0) => n + 1));
    const listed = await tenant.session().listPage({ values: true, end: "b" });
    same(
      listed.keys.map((each) => [each.name, each.text()]),
      KEYS.map((name, i) => [name, i === 1 ? "2" : "1"]),
    );
    const mirror = await tenant.mirror("");
    const mirrored = mirror.keys().sort();
    mirror.close();
    same(mirrored, KEYS);
    const raw = {
      method: "GET",
      target: "/v1/keys/default",
      repeatable: true,
      accept: [200],
    } as const;
    check((await errorOf(tenant.send(raw))) instanceof TypeError, "send is refused");
    same(await tenant.deleteAll({ all: true }), KEYS.length);
    same([await gyre.count({ prefix: `${key}/` }), await other.getText("a")], [1, "other"]);
  },
};
