/** `gyre/cloudflare` meets the Worker's claims, error texts included, and serves a library that expects a binding. */
import assert from "node:assert/strict";
import { createStorage } from "unstorage";
import cloudflareKvBinding from "unstorage/drivers/cloudflare-kv-binding";
import { check, finish } from "../harness.ts";
import { newNativeNamespace, openAdapter } from "./adapter.ts";
import { GYRE_CLAIMS, type GyreBindings } from "./claims.ts";
import { wrongToken } from "./rest-api.ts";

const namespace = await newNativeNamespace("adapter");
const env: GyreBindings = {
  KV: openAdapter(namespace),
  OTHER: openAdapter(await newNativeNamespace("adapter-other")),
  WRONG_TOKEN: openAdapter(namespace, wrongToken),
  NO_NAMESPACE: openAdapter("never-created"),
  REASONS: true,
};
for (const [claim, body] of Object.entries(GYRE_CLAIMS)) await check(claim, () => body(env));

await check("unstorage's driver for bindings accepts it", async () => {
  const storage = createStorage({ driver: cloudflareKvBinding({ binding: env.KV, base: "app" }) });
  await storage.setItem("cart", { items: 2 }, { ttl: 600 });
  assert.deepEqual(await storage.getItem("cart"), { items: 2 });
  assert.deepEqual(await storage.getKeys(), ["cart"]);
  await storage.removeItem("cart");
  assert.equal(await storage.hasItem("cart"), false);
});

finish();
