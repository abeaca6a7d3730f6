/** Prints the port of a client listener, and serves until it is killed or a minute has passed. */
import process from "node:process";
import { listenClient as listenOnBun } from "../../../runtimes/http-server/listen-bun.ts";
import { listenClient as listenOnNode } from "../../../runtimes/http-server/listen-node.ts";

// As a node does at startup: Deno panics if it has no file descriptor for its first signal handler.
process.on("SIGHUP", () => undefined);
const listen = "Bun" in globalThis ? listenOnBun : listenOnNode;
const options = { host: "127.0.0.1", port: 0, fetch: () => new Response("here") };
const { url } = await listen(options);
process.stdout.write(`${new URL(url).port}\n`);
setTimeout(() => process.exit(), 60_000);
