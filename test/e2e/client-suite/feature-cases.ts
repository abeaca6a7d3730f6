/** The client's methods on a network that loses nothing. */
import { createClient, GyreError } from "../../../src/client/client.ts";
import { type Cases, check, errorOf, same } from "./context.ts";
import { checksumOf, DEFAULT_TTL_SECONDS } from "./protocol.ts";

const CACHED = { namespace: "cached" };

const increment = (count: number | undefined): number => (count ?? 0) + 1;

export const FEATURE_CASES: Cases = {
  "puts, gets and deletes a value": async ({ gyre, key, store }) => {
    const metadata = { owner: "Zoë" };
    const { etag } = await gyre.put(key, "grüße", { contentType: "text/x-note", metadata });
    same((await store.read(key)).text, "grüße");
    const got = await gyre.get(key);
    check(got.status === "found", "the key is found", got);
    const { value } = got;
    same(
      [got.etag, value.text(), value.contentType, value.metadata],
      [etag, "grüße", "text/x-note", metadata],
    );
    await gyre.delete(key, { context: got.context });
    same([(await gyre.get(key)).status, (await store.read(key)).status], ["missing", 404]);
  },

  "keeps a leading U+FEFF of keys and values, and skips it before JSON": async ({ gyre, key }) => {
    const [name, text] = [`\uFEFF${key}`, "\uFEFF[1]"];
    await gyre.put(name, text);
    const { keys } = await gyre.listPage({ prefix: name, values: true });
    const [batched] = await gyre.batch([{ op: "get", key: name }]);
    const mirror = await gyre.mirror(name);
    const mirrored = [mirror.getText(name), mirror.getJson(name)];
    mirror.close();
    same(
      keys.map((each) => [each.name, each.text(), each.json()]),
      [[name, text, [1]]],
    );
    same([await gyre.getText(name), await gyre.getJson(name)], [text, [1]]);
    same([batched?.text(), batched?.json()], [text, [1]]);
    same(mirrored, [text, [1]]);
  },

  "creates a plain namespace": async ({ gyre, key }) => {
    const name = `made-${key.replace(/\W/g, "")}`;
    const made = await gyre.createNamespace(name, { transactions: false });
    same([made.name, made.kind], [name, "plain"]);
  },

  "lists keys page by page": async ({ gyre, key }) => {
    const keys = ["a", "b", "c", "d", "e"].map((name) => key + name);
    await Promise.all(keys.map((each) => gyre.put(each, "")));
    const listed = [];
    for await (const { name } of gyre.list({ prefix: key, pageSize: 2 })) listed.push(name);
    same(listed, keys);
  },

  "runs a batch, whose operations fail separately": async ({ gyre, key, store }) => {
    await store.write(`${key}old`, "old");
    await store.write(`${key}taken`, "first");
    const results = await gyre.batch([
      { op: "put", key: `${key}new`, text: "new" },
      { op: "get", key: `${key}old` },
      { op: "put", key: `${key}taken`, text: "second", ifNoneMatch: "*" },
      { op: "get", key: `${key}absent` },
    ]);
    same([results.map(({ status }) => status), results[1]?.text()], [[204, 200, 412, 404], "old"]);
    same((await store.read(`${key}new`)).text, "new");
    same((await store.read(`${key}taken`)).text, "first");
  },

  "stores all bytes of a typed array in a batch": async ({ gyre, key, store }) => {
    const floats = new Float32Array([0.5, 1.5, 2.5, 3.5]).subarray(1, 3);
    await gyre.batch([{ op: "put", key, value: floats as unknown as Uint8Array }]);
    const { size, checksum } = await store.read(key);
    same([size, checksum], [8, checksumOf(new Uint8Array(floats.buffer, 4, 8))]);
  },

  "resumes a session on another node": async ({ gyre, key, relay }) => {
    const session = gyre.session();
    await session.put(key, "mine", { consistency: "one" });
    check(session.token, "the session has a token");
    const other = (await relay({ node: 1 })).gyre.session(session.token);
    same(await other.getText(key, { consistency: "one" }), "mine");
  },

  "ends a queued session call when its signal aborts": async ({ key, relay, store }) => {
    const { gyre, exchanges } = await relay({ reads: ["hang"] });
    const session = gyre.session();
    const [first, second] = [new AbortController(), new AbortController()];
    let hasFirstEnded = false;
    const hanging = errorOf(session.get(key, { signal: first.signal })).then(() => {
      hasFirstEnded = true;
    });
    const queued = errorOf(session.put(key, "never", { signal: second.signal }));
    while ((await exchanges()).length === 0) check(!hasFirstEnded, "the get reaches the relay");
    const reason = new Error("The user left");
    second.abort(reason);
    check((await queued) === reason, "the call rejects with the signal's reason", await queued);
    check(!hasFirstEnded, "the call ends before the one in front of it");
    first.abort();
    await hanging;
    same([await session.getText(key), (await store.read(key)).status], [undefined, 404]);
  },

  "an update keeps expiry, metadata and content type": async ({ gyre, key, store }) => {
    const kept = async () => {
      const { expires, metadata, contentType } = await store.read(key);
      return { expires, metadata, contentType };
    };
    await gyre.put(key, "1", { ttl: 100, metadata: { a: 1 }, contentType: "application/x-count" });
    const before = await kept();
    check(before.expires, "the value expires");
    same((await gyre.updateJson(key, increment))?.value, 2);
    same(await kept(), before);
    await gyre.update(key, ([old]) => `${old?.text()}0`, { ifUnchanged: true });
    same([(await store.read(key)).text, await kept()], ["20", before]);
    await gyre.updateJson(key, increment, { ttl: 0, metadata: "new", contentType: "text/plain" });
    same(await kept(), { expires: null, metadata: "new", contentType: "text/plain" });
  },

  "an update renews the namespace's default TTL": async ({ gyre, key, store }) => {
    await gyre.putJson(key, 1, { namespace: "sliding", ttl: 100 });
    await gyre.updateJson(key, increment, { namespace: "sliding" });
    const leftSeconds = ((await store.read(key, "sliding")).expires ?? 0) - Date.now() / 1000;
    check(Math.abs(leftSeconds - DEFAULT_TTL_SECONDS) < 60, "the TTL is the default", leftSeconds);
  },

  "updateJson sees no value if the newest sibling is a delete": async ({ gyre, key }) => {
    const { context } = await gyre.putJson(key, 1);
    await gyre.putJson(key, 2, { context });
    await gyre.delete(key, { context });
    same(await gyre.getJson(key), undefined);
    same(await gyre.getJson(key, { conflict: "siblings" }), 2);
    await gyre.updateJson(key, increment, { ifUnchanged: true });
    same(await gyre.getJson(key, { conflict: "siblings" }), 1);
  },

  "a conditional get returns the value only if it has changed": async ({ gyre, key, store }) => {
    for (const namespace of ["default", "cached"]) {
      await store.write(key, "old", namespace);
      const first = await gyre.get(key, { namespace });
      check(first.status === "found", "the key is found", first);
      const again = await gyre.get(key, { namespace, ifNoneMatch: first.etag });
      check(again.status === "unchanged" && again.etag === first.etag, "it is unchanged", again);
      await store.write(key, "new", namespace);
      const changed = await gyre.get(key, { namespace, ifNoneMatch: first.etag });
      same(changed.status === "found" && changed.value.text(), "new");
    }
  },

  "throws TypeError for other stores' options": async ({ key, relay }) => {
    const { gyre, exchanges } = await relay();
    const foreign: object[] = [{ ex: 60 }, { expirationTtl: 60 }, { expireIn: 60 }, { nx: true }];
    const calls = [
      ...foreign.map((options) => gyre.put(key, "", options)),
      gyre.listPage({ match: "cache:*" } as object),
      gyre.list("cache:" as unknown as object).next(),
    ];
    for (const error of await Promise.all(calls.map(errorOf)))
      check(error instanceof TypeError, "the call throws TypeError", error);
    same(await exchanges(), []);
  },

  "reports a refusal as GyreError": async ({ gyre, key }) => {
    const error = await errorOf(gyre.put(key, "", { namespace: "absent" }));
    check(error instanceof GyreError && error.requestId, "it has a request id", error);
    same([error.status, error.indeterminate, error.wrongAddress], [404, false, false]);
  },

  "reaches the second endpoint within a short timeout": async ({ key, nodeUrl, relay, store }) => {
    await store.write(key, "there");
    const hanging = await relay({ reads: ["hang"] });
    const gyre = createClient({ endpoints: [hanging.url, nodeUrl], timeoutMs: 1_500 });
    same(await gyre.getText(key), "there");
    const exchanges = await hanging.exchanges();
    same(exchanges.filter(({ isProbe }) => !isProbe).length, 1);
  },

  "stores keys with U+0000 and with characters that URLs treat specially": async (context) => {
    const { gyre, store } = context;
    for (const key of ["\u0000a", "a/../b", "?#%20 +", "ü🌀"].map((each) => context.key + each)) {
      await gyre.put(key, key);
      same([await gyre.getText(key), (await store.read(key)).text], [key, key]);
    }
  },

  "with maxAgeSeconds, updates lose nothing": async ({ gyre, key, nodeUrl, store }) => {
    await store.write(key, "0", "cached");
    // Fills the cache, under both URLs that updates read.
    await gyre.get(key, CACHED);
    await gyre.get(key, { ...CACHED, conflict: "siblings" });
    await store.write(key, "10", "cached");
    // Each update has a new client, which does not know that the key was written.
    const fresh = () => createClient({ endpoints: nodeUrl, ...CACHED, timeoutMs: 3_000 });
    await fresh().update(key, ([old]) => String(increment(old?.json())), { ttl: 900 });
    await fresh().updateJson(key, increment, { ttl: 900 });
    await fresh().updateJson(key, increment, { ifUnchanged: true });
    const { text, siblings } = await store.read(key, "cached");
    same([text, siblings], ["13", 1]);
  },

  "with maxAgeSeconds, a client sees its own writes": async ({ gyre, key, store }) => {
    await store.write(key, "old", "cached");
    same(await gyre.getText(key, CACHED), "old");
    // A browser drops the cached response only for the very URL of a write, and this one has a query.
    await gyre.put(key, "put", { ...CACHED, ttl: 900 });
    same(await gyre.getText(key, CACHED), "put");
    await gyre.batch([{ op: "put", key, text: "batch" }], CACHED);
    same(await gyre.getText(key, CACHED), "batch");
    await gyre.delete(key, { ...CACHED, consistency: "all" });
    same(await gyre.getText(key, CACHED), undefined);
  },

  "with maxAgeSeconds, other reads still use an HTTP cache": async (context) => {
    const { gyre, key, store, traits } = context;
    await store.write(key, "old", "cached");
    await gyre.put(`${key}other`, "", CACHED);
    same(await gyre.getText(key, CACHED), "old");
    await store.write(key, "new", "cached");
    same(await gyre.getText(key, CACHED), traits.hasHttpCache ? "old" : "new");
    same(await gyre.getText(key, { ...CACHED, fresh: true }), "new");
  },

  'the runtime throws on cache: "no-store" only if it is an old Worker': async (context) => {
    const read = async () =>
      (await fetch(`${context.nodeUrl}/readyz`, { cache: "no-store" })).text();
    same((await errorOf(read())) !== undefined, context.traits.throwsOnCacheMode);
  },
};
