/** The Deno-specific parts of a node. */
import process from "node:process";
import { listenClient } from "../http-server/listen-node.ts";
import { listenPeer } from "../peer-transport/listen-peer.ts";
import { loadNodeSqlite } from "../sqlite/sqlite-node.ts";
import type { RuntimeParts } from "./runtime-parts.ts";

export const denoParts: RuntimeParts = {
  name: `deno ${process.versions["deno"] ?? ""}`,
  loadSqlite: loadNodeSqlite,
  listenClient,
  listenPeer,
};
