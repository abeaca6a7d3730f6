/**
 * With `introduce`, a database that may have lost data announces its current actor and generation to another owner
 * before it requests what it lacks. The peer stores them durably before it responds. From then on, the peer's acks
 * invalidate the requester's earlier acks. The response lists the shards that the peer is itself rebuilding, and all
 * actors that it knows, so that this knowledge survives the loss of a disk.
 */

import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import {
  flag,
  int,
  list,
  nodeId,
  struct,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { MEMBERS_MAX, REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { exchange } from "../messages/ask.ts";
import { actorId } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";
import type { KnownActor } from "../replica/actor-book.ts";
import type { Needs } from "../replica/context.ts";
import { ShardSet, shardSet, shardsOf } from "../replica/shard-set.ts";

type Deps = Needs<"actors" | "channel" | "env" | "membership" | "rebuild">;
type Responder = Deps & Needs<"gaps">;

/** Allows for current and former members. */
const BOOK_ENTRIES_MAX = 4 * MEMBERS_MAX;

const ACTOR_FIELDS = { actor: actorId, generation: int(1) };

interface Introduced {
  /** False if the peer knows an earlier database of the requester under a higher generation. */
  readonly isNewest: boolean;
  readonly shards: ShardSet;
  readonly book: readonly (KnownActor & { readonly node: NodeId })[];
}

export const INTRODUCE = dataMessage({
  id: 12,
  name: "introduce",
  onDiskFull: "nothing-stored",
  layout: "same-version",
  showsRows: false,
  request: wireStruct({ layoutVersion: int(1), ...ACTOR_FIELDS }),
  response: wireStruct<Introduced>({
    isNewest: flag,
    shards: shardSet,
    book: list(struct({ node: nodeId, ...ACTOR_FIELDS }, 3), BOOK_ENTRIES_MAX),
  }),
});

/** REQUIRES: both nodes have the same layout version. @throws PeerError, DiskFullError */
export function handleIntroduction(
  r: Responder,
  { actor, generation }: KnownActor,
  from: NodeId,
): Introduced {
  const isNewest = r.actors.learn(from, { actor, generation });
  const layout = r.membership.layout();
  const shards = layout === undefined ? new ShardSet() : incompleteShards(r, layout);
  const book = [...r.actors.all()].map(([node, known]) => ({ node, ...known }));
  return { isNewest, shards, book };
}

/** To a peer, a shard that may be a gap is the same as one that is rebuilding. */
function incompleteShards({ rebuild, gaps }: Responder, layout: ActiveLayout): ShardSet {
  const shards = rebuild.shards(layout);
  for (const [policy, partition] of gaps.owned(layout)) {
    shards.add(policy, partition, layout.partitions);
  }
  if (!rebuild.outdated.isSet) return shards;
  for (const [policy, partition] of shardsOf(layout)) {
    if (rebuild.outdated.isGap({ layout, policy, partition }))
      shards.add(policy, partition, layout.partitions);
  }
  return shards;
}

/**
 * Introduces this database to a peer and returns the shards that the peer is rebuilding. Returns null if the peer is
 * unreachable, or if an earlier database of this node was known under a higher generation. In that case the local
 * generation has been raised above it, and every member needs a new introduction.
 */
export async function introduce(
  r: Deps,
  layout: ActiveLayout,
  peer: NodeId,
): Promise<ShardSet | null> {
  const { own } = r.actors;
  const request = { layoutVersion: layout.version, ...own };
  const options = { timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS, queue: "direct" } as const;
  try {
    const { isNewest, shards, book } = await exchange(r, peer, INTRODUCE, request, options);
    for (const { node, ...known } of book) r.actors.learn(node, known);
    if (!isNewest) return null;
    r.actors.noteStored(peer, own.generation);
    return r.actors.isKnownTo(peer) ? shards : null;
  } catch (error) {
    if (error instanceof PeerError) return null;
    throw error;
  }
}
