/** Starts and closes nodes in the directory given as argument. Nothing may keep the process alive afterwards. */
import process from "node:process";
import { createNode } from "../../../runtimes/embedded.ts";
import { freePorts } from "../../support/harness/ports.ts";

const [, , directory] = process.argv;
const handlers = () => process.eventNames().filter((name) => !String(name).startsWith("new"));
const before = handlers().length;
const [one, other, checks] = await freePorts(3);
const node = await createNode({
  data: `${directory}/one`,
  peerListen: `127.0.0.1:${one}`,
  durability: "process",
  healthListen: `127.0.0.1:${checks}`,
});
const second = await createNode({ data: `${directory}/two`, peerListen: `127.0.0.1:${other}` });
await Promise.all([node.ready(), second.ready()]);
await node.client().put("greeting", "hello");
process.stdout.write(`${await node.client().getText("greeting")}\n`);
process.stdout.write(`${String(await second.client().getText("greeting"))}\n`);
process.stdout.write(`${handlers().length - before} handlers\n`);
await Promise.all([node.close(), second.close()]);
process.stdout.write("closed\n");
