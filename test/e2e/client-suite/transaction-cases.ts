/** Transactions, with the resends and the CORS rules of each runtime. */

import { createClient } from "../../../src/client/client.ts";
import { routing } from "../../../src/client/routing/routing.ts";
import { type Cases, errorOf, same } from "./context.ts";

const namespace = "transactions";

export const TRANSACTION_CASES: Cases = {
  "a transaction commits or is refused, also through a routing session": async ({
    key,
    nodeUrl,
  }) => {
    const gyre = createClient({ endpoints: nodeUrl, namespace, routing }).session();
    const [user, email] = [`${key}user`, `${key}é/../mail`];
    const register = () =>
      gyre.transaction().putJson(user, { a: 1 }).check(email, null).put(email, "7").commit();
    const result = await register();
    same(await register(), { ok: false, key: email, reason: "exists" });
    const entries = await gyre.getTogether([user, email, `${key}none`]);
    const etag = result.ok && result.etag;
    same(
      entries.map((entry) => [entry.value?.json(), entry.etag]),
      [
        [{ a: 1 }, etag],
        [7, etag],
        [undefined, null],
      ],
    );
    const error = await errorOf(gyre.getTogether([user], { namespace: "default" }));
    same(Object(error).code, "transactions_disabled");
  },

  "a transaction takes effect once when its responses are lost": async ({ key, relay }) => {
    const lost = ["lose-response", "lose-response"] as const;
    const { gyre } = await relay({ writes: lost }, { namespace });
    const keys = [`${key}from`, `${key}to`] as const;
    const transaction = gyre.transaction().add(keys[0], -1).check(keys[1], null).add(keys[1]);
    same((await transaction.commit()).ok, true);
    same(
      (await gyre.getTogether(keys)).map(({ value }) => value?.text()),
      ["-1", "1"],
    );
  },
};
