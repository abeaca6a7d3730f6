import assert from "node:assert/strict";
import type { RequestListener } from "node:http";
import { H3, toNodeHandler } from "h3/node";
import { createStorage, type Driver, type Storage } from "unstorage";
import { createStorage as createStorage2 } from "unstorage2";
import { createDriver } from "../../../../src/adapters/unstorage.ts";
import { createClient } from "../../../../src/client/client.ts";
import { check, finish } from "../harness.ts";
import { example } from "./guide.ts";
import { NODES, namespaceOf, outage, serve, until } from "./setup.ts";

const on = await namespaceOf("plain");
const storageOf = (prefix: string, node = 2) =>
  createStorage({ driver: createDriver({ ...on(node), prefix }) satisfies Driver });
const LONG = "é".repeat(1_000);

await check("h3 apps on three nodes share a page cache, also for a long URL", async () => {
  let renders = 0;
  for (const node of NODES) {
    const pages = storageOf("pages:", node);
    const app = new H3().get("/**", async ({ url: { pathname: path } }) => {
      if (!(await pages.hasItem(path))) await pages.setItem(path, { render: ++renders });
      return await pages.getItem(path);
    });
    const url = await serve(toNodeHandler(app) as RequestListener);
    assert.deepEqual(await (await fetch(`${url}/a/b`)).json(), { render: 1 });
    assert.deepEqual(await (await fetch(`${url}/${LONG}`)).json(), { render: 2 });
  }
});

await check(
  "unstorage 2 may pass its own options on, but a misspelled one is refused",
  async () => {
    const storage = createStorage2({ driver: createDriver({ ...on(2), prefix: "two:" }) });
    await storage.setItem("k", "12");
    assert.equal(await storage.getItem("k", { type: "text" }), "12");
    assert.deepEqual(await storage.getItem("k", { type: "bytes" }), Uint8Array.of(49, 50));
    await assert.rejects(storage.setItem("k", "1", { ttlSeconds: 60 }), /Did you mean ttl/);
  },
);

await check("items, bytes and metadata come back as they were set", async () => {
  const storage = storageOf("values:");
  const items = ["text", "", 0, false, [1], { a: null }].map((value, i) => ({
    key: `k${i}`,
    value,
  }));
  await storage.setItems(items, { ttl: 3600 });
  assert.deepEqual(await storage.getItems([...items, "no"]), [
    ...items,
    { key: "no", value: null },
  ]);
  const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
  await storage.setItemRaw(LONG, bytes);
  assert.deepEqual(await storage.getItemRaw(LONG), bytes);
  await storage.setMeta(LONG, { owner: "ann" });
  assert.deepEqual({ ...(await storage.getMeta(LONG)) }, { size: 256, owner: "ann" });
  const { ttl = 0 } = await storage.getMeta("k0");
  assert(ttl > 3000 && ttl <= 3601);
});

await check("a mount lists and clears only its own keys", async () => {
  const storage = storageOf("root:");
  storage.mount("cache", createDriver({ ...on(0), prefix: "cache:" }));
  for (const key of ["kept", "cache:a:1", "cache:ab", `cache:a:${LONG}`]) await storage.set(key, 1);
  assert.deepEqual(await storage.getKeys("cache:a"), ["cache:a:1", `cache:a:${LONG}`]);
  await storage.clear("cache");
  assert.deepEqual(await storage.getKeys(), ["kept"]);
});

await check("a watch reports another process's writes, removals and expiries", async () => {
  const [reader, writer] = [storageOf("watched:"), storageOf("watched:", 1)];
  await writer.setItem(LONG, 1);
  const seen = new Set<string>();
  await reader.watch((event, key) => seen.add(`${event} ${key}`));
  await writer.setItem("new", 1);
  await writer.removeItem(LONG);
  await writer.setItem("brief", 1, { ttl: 0.05 });
  await until(() =>
    ["update new", `remove ${LONG}`, "remove brief"].every((each) => seen.has(each)),
  );
  await reader.dispose();
});

await check("an outage is an error, not a miss", async () => {
  const storage = createStorage({ driver: createDriver(await outage()) });
  await assert.rejects(storage.getItem("k"), { name: "GyreConnectionError" });
  await assert.rejects(storage.watch(assert.fail), { name: "GyreConnectionError" });
});

await check("the guide's example stores an item that the client can read", async () => {
  const { storage } = await example<{ storage: Storage }>("unstorage", on(0));
  assert.deepEqual(await storage.getKeys(), ["user:7"]);
  assert.deepEqual(await createClient(on(1)).getJson("unstorage:user:7"), { name: "Ann" });
});

finish();
