/** The guide's Nitro application, built once and served twice. */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { createClient } from "../../../../src/client/client.ts";
import { namespaceOf, until } from "../adapters/setup.ts";
import { check, cluster, finish } from "../harness.ts";
import {
  CONFORMANCE,
  createApplication,
  filesIn,
  run,
  sectionOf,
  start,
  textAt,
} from "./application.ts";

const options = (await namespaceOf("plain"))(0);
const client = createClient(options);
const guide = sectionOf("adapters.md", "Nitro")
  .replace(/endpoints: ".+?"/, `...${JSON.stringify(options)}`)
  .replace('prefix: "users:"', `$&, namespace: "${options.namespace}"`);
const folder = createApplication({
  ...filesIn(guide),
  "routes/user.ts": `import { useKV } from "nitro/kv";
    export default () => useKV("users").setItem("7", { name: "Ann" }).then(() => "stored");`,
});
// Nitro imports a driver from its own folder, so it must lie beside `gyre-client`, as after an installation.
const nitro = join(folder, "node_modules/nitro");
cpSync(join(CONFORMANCE, "node_modules/nitro"), nitro, { recursive: true });
// Nitro's `kv` needs unstorage 2, which it would otherwise offer to install.
const unstorage = join(folder, "node_modules/unstorage");
cpSync(join(CONFORMANCE, "node_modules/unstorage2"), unstorage, { recursive: true });
const urls: string[] = [];

/** As through a load balancer: the key of a cached result contains the host, which `fetch` cannot set. */
function bannerAt(server: number): Promise<string> {
  const headers = { host: "shop.example" };
  return new Promise((resolve, reject) => {
    get(`${urls[server]}/banner`, { headers }, (body) => resolve(text(body))).on("error", reject);
  });
}

await check("the guide's application builds and starts", async () => {
  await run(folder, [join(nitro, "dist/cli/index.mjs"), "build"]);
  const env = { GYRE_URL: cluster().url };
  while (urls.length < 2) urls.push(await start(folder, [".output/server/index.mjs"], env));
});

await check(
  "a cached handler reads a mount, and another server gets its cached result",
  async () => {
    await client.put("data:banner", "first");
    assert.equal(await bannerAt(0), "first");
    await until(async () => (await client.listPage({ prefix: "cache:" })).keys.length > 0);
    await client.put("data:banner", "second");
    assert.equal(await bannerAt(1), "first");
  },
);

await check(
  "a plugin mounts the driver with the address and token of the environment",
  async () => {
    assert.equal(await textAt(`${urls[0]}/user`), "stored");
    assert.deepEqual(await client.getJson("users:7"), { name: "Ann" });
  },
);

finish();
