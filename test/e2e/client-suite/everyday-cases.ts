/** Calls that the client composes of other requests. */
import { createClient, type GyreValue, type ReadOptions } from "../../../src/client/client.ts";
import { type Context, check, errorOf, same } from "./context.ts";

type Direct = Pick<Context, "gyre" | "key" | "nodeUrl">;

async function sameAsGets(gyre: Direct["gyre"], keys: string[], options: ReadOptions = {}) {
  const many = await gyre.getMany(keys, options);
  // Each response seals its context anew.
  const shown = (got: (typeof many)[number]) => ({ ...got, context: got.context !== null });
  const singles = await Promise.all(keys.map((key) => gyre.get(key, options)));
  same(many.map(shown), singles.map(shown));
  return many;
}

/** They need the namespaces `atomic`, `counters` and `transactions`. */
export const EVERYDAY_CASES = {
  "getMany returns what get does": async ({ gyre, key }: Direct) => {
    const [json, fragile, forked, deleted] = [`${key}j`, `${key}é/../x`, `${key}f`, `${key}d`];
    await gyre.batch([
      { op: "put", key: json, json: { é: null }, ttl: 600, metadata: { n: 1 } },
      { op: "put", key: fragile, text: "" },
      { op: "delete", key: deleted },
    ]);
    const { context } = await gyre.put(forked, "old");
    for (const text of ["a", "b"]) await gyre.put(forked, text, { context });
    const keys = [json, `${key}none`, forked, fragile, json, deleted];
    const [first, , siblings] = await sameAsGets(gyre, keys, { conflict: "siblings" });
    check(first?.status === "found", "the value is found", first);
    same([first.value.json(), first.value.contentType], [{ é: null }, "application/json"]);
    same(siblings?.status, "siblings");
    await sameAsGets(gyre.session(), keys, { r: 1, conflict: "latest" });
    await sameAsGets(gyre, keys, { resolve: (all: readonly GyreValue[]) => `${all.length}` });
    same(await gyre.getMany([]), []);
    await gyre.put(json, "replaced", { context: first.context });
    same((await gyre.get(json, { conflict: "siblings" })).status, "found");
  },

  "endpoints may have commas, and an error of getJson names the key": async ({
    key,
    nodeUrl,
  }: Direct) => {
    const gyre = createClient({ endpoints: `${nodeUrl}, ${nodeUrl}/` });
    await gyre.put(key, "<p>");
    const error = await errorOf(gyre.getJson(key));
    check(error instanceof SyntaxError && error.message.includes(`"${key}"`), "it is named", error);
  },

  "getMany reads atomic keys and counters": async ({ gyre, key }: Direct) => {
    for (const namespace of ["atomic", "counters"]) {
      await gyre.add(key, 7, { namespace });
      await sameAsGets(gyre, [key, `${key}none`, key], { namespace, consistency: "quorum" });
    }
  },

  "getAndTouch returns the value with its new expiry": async ({ gyre, key }: Direct) => {
    const namespace = "atomic";
    same(await gyre.getAndTouch(key, { namespace, ttl: 600 }), undefined);
    await gyre.putJson(key, { a: 1 }, { namespace, ttl: 600, metadata: "m" });
    const expires = Math.floor(Date.now() / 1000) + 86_400;
    const touched = await gyre.getAndTouch(key, { namespace, expires });
    same([touched?.json(), touched?.metadata, touched?.expires], [{ a: 1 }, "m", expires]);
    const ifMatch = String(touched?.etag);
    const forever = await gyre.getAndTouch(key, { namespace, ttl: 0, ifMatch });
    same([forever?.json(), forever?.expires], [{ a: 1 }, null]);
    const stale = gyre.getAndTouch(key, { namespace, ttl: 60, ifMatch });
    same(Object(await errorOf(stale)).code, "precondition_failed");
    same(Object(await errorOf(gyre.getAndTouch(key, { ttl: 60 }))).code, "method_not_allowed");
  },

  "a session slides only below ifTtlBelow, and its updates keep the expiry": async ({
    gyre,
    key,
  }: Direct) => {
    const namespace = "transactions";
    const slide = { namespace, ttl: 1800, ifTtlBelow: 900 };
    same(
      [await gyre.touch(key, slide), await gyre.getAndTouch(key, slide)],
      [undefined, undefined],
    );
    for (const method of ["touch", "getAndTouch"] as const) {
      const { etag } = await gyre.putJson(key, 0, { namespace, ttl: 600 });
      const touched = await gyre[method](key, slide);
      check(touched !== undefined && touched.etag !== etag, "the first touch writes", touched);
      same((await gyre[method](key, slide))?.etag, touched.etag);
      await gyre.updateJson(key, () => 1, { namespace });
      await gyre.transact([key], (_, transaction) => transaction.putJson(key, 2), { namespace });
      const after = await gyre.getAndTouch(key, slide);
      same([after?.json(), after?.expires], [2, touched.expires]);
    }
  },

  "a transaction keeps the expiries that it has read": async ({ gyre, key }: Direct) => {
    const namespace = "transactions";
    const keys = [`${key}expiring`, `${key}forever`] as const;
    await gyre.put(keys[0], "old", { namespace, ttl: 600.123 });
    await gyre.put(keys[1], "old", { namespace });
    const read = async () =>
      (await gyre.getTogether(keys, { namespace })).map(({ value }) => value);
    const before = await read();
    await gyre.transact(
      keys,
      (entries, transaction) => {
        for (const entry of entries)
          transaction.put(entry.key, "new", { expires: entry.value?.expires });
      },
      { namespace },
    );
    same(
      (await read()).map((value) => [value?.text(), value?.expires]),
      before.map((value) => ["new", value?.expires]),
    );
  },
};
