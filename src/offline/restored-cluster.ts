/** Changes to the meta rows of a backup whose node does not rejoin a running cluster. */
import { decode, encode } from "@msgpack/msgpack";
import { decodeLayout, encodeLayout } from "../cluster/layout/layout-codec.ts";
import { BELONGS, DOCUMENT, REUNITING_META } from "../cluster/layout/layout-store.ts";
import { ADDRESS_BOOK } from "../cluster/members/address-book.ts";
import { bytesToHex, utf8Encode } from "../core/base/bytes.ts";
import type { Hasher } from "../core/base/hasher.ts";
import { type ClusterId, type NodeId, parseClusterId, parseNodeId } from "../core/base/ids.ts";
import { layoutOfNewCluster } from "../core/layout/new-cluster.ts";
import { ACTOR_OF_META } from "../replication/replica/actor-book.ts";
import { DATABASE_OF_META, DATABASE_SEEN_META } from "../storage/contract/meta-names.ts";
import { DataDirectoryError } from "../storage/directory/data-directory-error.ts";
import type { BackupMeta, Manifest } from "../storage/directory/manifest.ts";
import type { Afresh, RestoredMeta } from "../storage/directory/restore.ts";

type MetaChanges = Map<string, Uint8Array | null>;

/**
 * Drops the address book, which may record later starts of a node than that node's own backup does. A node that learned
 * of one would consider itself superseded. After a whole-cluster restore it is not recovering, so it could not raise
 * its incarnation above that start.
 */
function reuniting(): MetaChanges {
  return new Map([...REUNITING_META, [ADDRESS_BOOK, null] as const]);
}

/** Undefined for a database that had not joined a cluster, or had just replaced a lost one. */
export function clusterIdOf(meta: BackupMeta): ClusterId | undefined {
  const stored = meta.get(BELONGS);
  return stored && parseClusterId(String(decode(stored)));
}

/** Every node of the cluster is restored, under its own id. */
export function sameCluster({ nodeId, clusterId }: Manifest): Afresh {
  return { identity: { nodeId, clusterId }, meta: reuniting() };
}

/**
 * Creates a separate cluster from the backup. The new ids derive from the old ones and `name`, so nodes restored on
 * different machines agree on them. @throws DataDirectoryError if the backup has no layout or no data
 */
export function newCluster(
  found: RestoredMeta,
  { nodeId, clusterId }: Manifest,
  parts: { readonly name: string; readonly wholeCluster: boolean; readonly hasher: Hasher },
): Afresh {
  const stored = found.get(DOCUMENT);
  if (stored === undefined || clusterId === undefined) {
    throw new DataDirectoryError(
      "Cannot create a cluster from this backup: its node never joined one. Start a node with an empty directory.",
    );
  }
  const { name, wholeCluster, hasher } = parts;
  const renamed = (former: string): string =>
    bytesToHex(hasher.hash128(utf8Encode(`gyre new cluster\n${name}\n${former}`)));
  const ids = {
    clusterId: parseClusterId(renamed(clusterId)),
    nodeId: (former: NodeId) => parseNodeId(renamed(former)),
  };
  const layout = layoutOfNewCluster(decodeLayout(stored), ids, wholeCluster ? null : nodeId);
  if (layout === null) {
    throw new DataDirectoryError(
      "Cannot create a cluster from this backup: its node is a gateway, which holds no data. Use a storage node's backup.",
    );
  }
  const meta = reuniting();
  // Actors, layout state and Paxos promises belong to the original cluster.
  for (const prefix of [ACTOR_OF_META, DATABASE_OF_META, DATABASE_SEEN_META, "layout/", "paxos/"]) {
    for (const stale of found.names(prefix)) meta.set(stale, meta.get(stale) ?? null);
  }
  meta.set(DOCUMENT, encodeLayout(layout));
  meta.set(BELONGS, encode(ids.clusterId));
  return { identity: { nodeId: ids.nodeId(nodeId), clusterId: ids.clusterId }, meta };
}
