/** How Node does what the runtimes do differently. */
import process from "node:process";
import { loadEmbeddedAddon } from "./embedded-addon.ts";
import { listenClient } from "./listen-node.ts";
import { listenPeer } from "./listen-peer.ts";
import type { RuntimeParts } from "./runtime-parts.ts";
import { canLoadBetterSqlite, loadBetterSqlite } from "./sqlite-better.ts";
import { loadNodeSqlite } from "./sqlite-node.ts";
import { createNetTransport } from "./transport-net.ts";

export const nodeParts: RuntimeParts = {
  name: `node ${process.versions.node}`,
  loadSqlite: () =>
    canLoadBetterSqlite() ? loadBetterSqlite(loadEmbeddedAddon()) : loadNodeSqlite(),
  createTransport: createNetTransport,
  listenClient,
  listenPeer,
};
