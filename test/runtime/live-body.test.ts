/** A long-lived body on the client listener of the current runtime. */
import { expect, onTestFinished, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:net";
import { listenClient as listenOnBun } from "../../runtimes/http-server/listen-bun.ts";
import { listenClient as listenOnNode } from "../../runtimes/http-server/listen-node.ts";
import type { ClientFetch } from "../../runtimes/http-server/listener.ts";
import type { LiveBodySink } from "../../src/env/live-body.ts";

/** Several times what the kernel buffers for a connection. */
const FLOOD_BYTES = 32_000_000;
/** Outlasts the test. */
const GRACE_MS = 3_600_000;

// A watcher that had stopped reading held a node's stop for the whole grace period.
test("a closed body does not hold up a stop, although its client has stopped reading", async () => {
  const started = Promise.withResolvers<LiveBodySink>();
  const body = { start: started.resolve, pull: () => undefined, cancel: () => undefined };
  const fetch: ClientFetch = (_, { respondLive }) => respondLive?.({}, body) ?? Response.error();
  const listen = "Bun" in globalThis ? listenOnBun : listenOnNode;
  const listener = await listen({ host: "127.0.0.1", port: 0, fetch });
  const socket = connect(Number(new URL(listener.url).port), "127.0.0.1");
  onTestFinished(() => void socket.destroy());
  socket.on("error", () => undefined).write("GET / HTTP/1.1\r\nhost: localhost\r\n\r\n");
  const sink = await started.promise;
  sink.enqueue(new Uint8Array(FLOOD_BYTES));
  await once(socket, "readable");
  sink.close();
  await listener.close(GRACE_MS);
  expect(socket.bytesRead).toBeLessThan(FLOOD_BYTES);
});
