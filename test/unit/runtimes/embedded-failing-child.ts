/** A node whose process loses its ability to write after "ready". After a line on stdin it reopens the directory. */
import process from "node:process";
import { createNode } from "../../../runtimes/embedded.ts";
import { freePorts } from "../../support/harness/ports.ts";

const [, , data] = process.argv;
const [port] = await freePorts(1);
const options = { data, peerListen: `127.0.0.1:${port}` };
const say = (line: string) => process.stdout.write(`${line}\n`);

const node = await createNode(options);
await node.ready();
const client = node.client({ retries: 0 });
await client.put("before", "kept");
const ask = (method: string) =>
  node.fetch(new Request("http://localhost/v1/kv/default/after", { method, body: "lost" }));
say("ready");

for (let status = 204; status === 204; status = (await ask("PUT")).status) {
  await new Promise((wake) => setTimeout(wake, 5));
}
say((await node.failed).message);
say(`${(await ask("PUT")).status}`);
await node.close();
await new Promise((resolve) => process.stdin.once("data", resolve));
process.stdin.destroy();

const next = await createNode(options);
await next.ready();
say((await next.client().getText("before")) ?? "gone");
await next.close();
