/** The Bun-specific parts of a node. */
import process from "node:process";
import { listenClient } from "../http-server/listen-bun.ts";
import { listenPeer } from "../peer-transport/listen-peer.ts";
import { loadBunSqlite } from "../sqlite/sqlite-bun.ts";
import type { RuntimeParts } from "./runtime-parts.ts";

export const bunParts: RuntimeParts = {
  name: `bun ${process.versions["bun"] ?? ""}`,
  loadSqlite: loadBunSqlite,
  listenClient,
  // Bun.serve can neither hand over an upgraded connection, nor accept TLS and plain connections on one port.
  listenPeer,
};
