/**
 * With `introduce`, a database that may have lost data announces its current actor and generation to another owner
 * before it requests what it lacks. The peer stores them durably before it responds. From then on, the peer's acks
 * invalidate the requester's earlier acks. The response lists the shards that the peer is itself rebuilding, and all
 * actors that it knows, so that this knowledge survives the loss of a disk.
 */

import { readNodeId } from "../../cluster/members/member-entry.ts";
import { messageKind, PeerError, type WireFields } from "../../cluster/peers/peer-channel.ts";
import { asFields, readArray, readBytes, readInt } from "../../cluster/peers/wire-read.ts";
import { bytesFromByteString } from "../../core/base/bytes.ts";
import { type ActorId, actorIdFromBytes, type NodeId } from "../../core/base/ids.ts";
import { MEMBERS_MAX, REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { badMessage } from "../messages/data-messages.ts";
import type { KnownActor } from "../replica/actor-book.ts";
import type { Needs } from "../replica/context.ts";
import { ShardSet } from "../replica/shard-set.ts";

type Deps = Needs<"actors" | "channel" | "membership" | "rebuild">;
type Responder = Deps & Needs<"gaps">;

export const INTRODUCE = messageKind(12, "introduce", "nothing-stored");
/** Allows for current and former members. */
const BOOK_ENTRIES_MAX = 4 * MEMBERS_MAX;
const ACTOR_BYTES = 16;

/** REQUIRES: both nodes have the same layout version. @throws PeerError, DiskFullError */
export function handleIntroduction(r: Responder, fields: WireFields, from: NodeId): WireFields {
  const received = readActor(fields, 1);
  const isNewest = r.actors.learn(from, received);
  const layout = r.membership.layout();
  const shards = layout === undefined ? new ShardSet() : incompleteShards(r, layout);
  const book = [...r.actors.all()].map(([node, known]) => [node, ...encodeActor(known)]);
  return [isNewest, shards.encode(), book];
}

/** To a peer, a shard that may be a gap of a restore is the same as one that is rebuilding. */
function incompleteShards({ rebuild, gaps }: Responder, layout: ActiveLayout): ShardSet {
  const shards = rebuild.shards(layout);
  for (const [policy, partition] of gaps.owned(layout)) {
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
  const fields = [layout.version, ...encodeActor(own)];
  try {
    const response = await r.channel.send(peer, INTRODUCE, fields, {
      timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS,
      lane: "direct",
    });
    for (const entry of readArray(response, 2, "book", BOOK_ENTRIES_MAX)) {
      const received = asFields(entry, "book.entry", 3);
      r.actors.learn(readNodeId(received, 0, "book.node"), readActor(received, 1));
    }
    if (response[0] !== true) return null;
    const shards = ShardSet.decode(response, 1, "units");
    r.actors.noteStored(peer, own.generation);
    return r.actors.isKnownTo(peer) ? shards : null;
  } catch (error) {
    if (error instanceof PeerError) return null;
    throw error;
  }
}

function encodeActor({ actor, generation }: KnownActor): [Uint8Array, number] {
  return [bytesFromByteString(actor), generation];
}

function readActor(fields: WireFields, index: number): KnownActor {
  const bytes = readBytes(fields, index, "actor", ACTOR_BYTES);
  if (bytes.length !== ACTOR_BYTES) throw badMessage(`an actor of ${bytes.length} bytes`);
  const generation = readInt(fields, index + 1, "generation", 1, Number.MAX_SAFE_INTEGER);
  const actor: ActorId = actorIdFromBytes(bytes);
  return { actor, generation };
}
