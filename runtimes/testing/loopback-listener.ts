/**
 * The listener of a test store. The node's own would replace the global Request and Response of the test's process, and
 * keep that process alive.
 */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { getRequestListener } from "@hono/node-server";
import { type Listener, urlOf } from "../http-server/listener.ts";
import type { Network } from "./network.ts";

const HOST = "127.0.0.1";

export async function listenOnLoopback(network: Network): Promise<Listener> {
  const sockets = new Set<Socket>();
  const listener = getRequestListener(
    async (adapted, { incoming }) => {
      const breakOff = (): Response => {
        incoming.socket.destroy();
        return new Response(null);
      };
      // The adapter's own class of request is no argument for `clone` on every runtime.
      const { url, method, headers, body, signal } = adapted;
      const request = new Request(url, { method, headers, body, signal, duplex: "half" } as object);
      try {
        return withQuietFailure(await network.send(request, incoming.url), breakOff);
      } catch {
        return breakOff();
      }
    },
    { overrideGlobalObjects: false, hostname: HOST },
  );
  const server = createServer(listener).on("connection", (socket) => {
    sockets.add(socket.unref().on("close", () => sockets.delete(socket)));
  });
  // A server that closes idle connections races with the next request of a slow test.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, HOST), "listening");
  server.unref();
  return {
    url: urlOf(HOST, (server.address() as AddressInfo).port),
    close: async () => {
      const closed = once(server.ref().close(), "close");
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

/** The adapter would print the error of a watch's stream to the console. */
function withQuietFailure(response: Response, breakOff: () => void): Response {
  const { status, headers } = response;
  if (!headers.get("content-type")?.startsWith("text/event-stream") || !response.body)
    return response;
  const { readable, writable } = new TransformStream<Uint8Array>();
  response.body.pipeTo(writable, { preventAbort: true }).catch(breakOff);
  return new Response(readable, { status, headers });
}
