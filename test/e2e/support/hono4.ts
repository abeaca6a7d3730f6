/** An application on Hono 4 that embeds a node. The package brings its own Hono 5. */
import { readFileSync } from "node:fs";

const PINS = new URL("../../campaigns/conformance/package.json", import.meta.url);
const { hono4 } = JSON.parse(readFileSync(PINS, "utf8")).devDependencies;

/** What the application's folder needs installed beside `gyre`. */
export const HONO_4: string = hono4.replace("npm:", "");

/** TypeScript. It prints HONO_4_OUTPUT. */
export const HONO_4_PROGRAM = `import { createNode } from "gyre";
import { Hono } from "hono";

const node = await createNode({ data: "shop-data", peerListen: "127.0.0.1:0", open: true });
await node.ready();
const app = new Hono();
app.mount("/kv", node.fetch);
const put = await app.request("/kv/v1/kv/default/a%2Fb", { method: "PUT", body: "stored" });
const list = await app.request("/kv/v1/keys/default?prefix=a");
const { keys } = (await list.json()) as { keys: { name: string }[] };
const dashboard = await app.request("/kv/");
const value = await node.client().getText("a/b");
console.log([put.status, keys.map(({ name }) => name), dashboard.status, value].join(" "));
await node.close();
`;

export const HONO_4_OUTPUT = "204 a/b 200 stored\n";
