import type { Server } from "node:net";
import { LISTEN_BACKLOG } from "../../src/env/listen-backlog.ts";
import { clearInterval, setInterval } from "../system/real-timers.ts";
import { type ClientListenOptions, urlOf } from "./listener.ts";

const ACCEPT_AGAIN_MS = 1_000;

/** A server's internal handle, which no runtime documents. */
interface Handle {
  listen?(backlog: number): unknown;
}

/**
 * Binds a server and returns its URL. `onFailure` is called when a connection cannot be accepted, for example for lack
 * of file descriptors; the server keeps running. @throws Error if the address is unavailable.
 */
export async function bindServer(
  server: Server,
  { host, port, reusePort }: Pick<ClientListenOptions, "host" | "port" | "reusePort">,
  onFailure: (error: unknown) => void,
): Promise<string> {
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    // Bun ignores the backlog, and always asks for 512.
    const options = { host, port, backlog: LISTEN_BACKLOG };
    server.listen({ ...options, ...(reusePort === true && { reusePort }) }, () => {
      server.off("error", reject);
      server.on("error", onFailure);
      resolve();
    });
  });
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("Cannot determine the port");
  if ("Deno" in globalThis) keepAccepting(server);
  return urlOf(host, address.port);
}

/**
 * When it runs out of file descriptors, Deno silently stops accepting for good. Calling `listen` again revives it, and
 * is harmless otherwise.
 */
function keepAccepting(server: Server): void {
  const again = setInterval(() => listenAgain(server, LISTEN_BACKLOG), ACCEPT_AGAIN_MS);
  again.unref();
  server.once("close", () => clearInterval(again));
}

/** On Node, changes the backlog and keeps the connections that already wait. Deno and Bun keep their first one. */
export function listenAgain(server: Server, backlog: number): void {
  const { _handle: handle } = server as Server & { readonly _handle?: Handle | null };
  if (server.listening) handle?.listen?.(backlog);
}
