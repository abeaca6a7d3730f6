/** How Bun does what the runtimes do differently. */
import process from "node:process";
import { listenClient, listenPeer } from "./listen-bun.ts";
import { listenPeer as listenPeerNet } from "./listen-peer.ts";
import type { RuntimeParts } from "./runtime-parts.ts";
import { loadBunSqlite } from "./sqlite-bun.ts";
import { createNetTransport } from "./transport-net.ts";

export const bunParts: RuntimeParts = {
  name: `bun ${process.versions["bun"] ?? ""}`,
  loadSqlite: loadBunSqlite,
  createTransport: createNetTransport,
  listenClient,
  // Bun.serve cannot take callers with and without TLS at one port.
  listenPeer: (options) => (options.tls ? listenPeerNet : listenPeer)(options),
};
