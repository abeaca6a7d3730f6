/**
 * Records the current database of each node. Once a database may have lost data (it was replaced, restored or damaged),
 * its earlier acks must not count. Otherwise a write is acknowledged by a disk that is gone, and a strict read misses
 * it. Nodes that have met the new database report that in every ack.
 *
 * On the wire an actor is named by its generation, a number that only rises for each node. Acks carry the owners'
 * generations in layout order, a byte or two each, so that the hot path neither encodes ids nor looks them up.
 */

import { bytesFromByteString } from "../../core/base/bytes.ts";
import { type ActorId, actorIdFromBytes, type NodeId, parseNodeId } from "../../core/base/ids.ts";
import { readU64, writeU64 } from "../../core/encoding/big-endian.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Logger } from "../../env/logger.ts";
import type { MetaStore } from "../../env/meta-store.ts";

/** Followed by the node id. The value: 16 bytes of the actor id, 8 bytes of the generation. */
export const ACTOR_OF_META = "actor-of/";
const ACTOR_BYTES = 16;
const ENTRY_BYTES = ACTOR_BYTES + 8;

export interface KnownActor {
  readonly actor: ActorId;
  readonly generation: number;
}

interface Owners {
  /** The book's edition when these were looked up. */
  readonly edition: number;
  readonly generations: readonly number[];
}

export class ActorBook {
  readonly #meta: MetaStore;
  readonly #logger: Logger;
  readonly #self: NodeId;
  readonly #known = new Map<NodeId, KnownActor>();
  /** Rises with each change, which invalidates #owners. */
  #edition = 0;
  /** Keyed by the layout's own array of owners, which lives as long as the layout. */
  readonly #owners = new WeakMap<readonly NodeId[], Owners>();
  /** The newest of this node's own generations that each peer has stored. */
  readonly #storedBy = new Map<NodeId, number>();

  /**
   * Each start has a new actor and a higher generation. `incarnation` is the boot counter of the data directory. It
   * outlives a database, so a new one starts above all earlier generations.
   */
  constructor(parts: {
    readonly meta: MetaStore;
    readonly logger: Logger;
    readonly self: NodeId;
    readonly actorId: ActorId;
    readonly incarnation: number;
  }) {
    this.#meta = parts.meta;
    this.#logger = parts.logger;
    this.#self = parts.self;
    for (const name of parts.meta.names(ACTOR_OF_META)) {
      const entry = decodeEntry(parts.meta.get(name));
      if (entry !== null) this.#known.set(parseNodeId(name.slice(ACTOR_OF_META.length)), entry);
    }
    const before = this.#known.get(parts.self)?.generation ?? 0;
    const generation = Math.max(1, parts.incarnation, before + 1);
    const own = { actor: parts.actorId, generation };
    // A full disk must not prevent a start. If the next start takes the same generation, peers make it raise that.
    this.#known.set(parts.self, own);
    try {
      this.#store(parts.self, own);
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
    }
  }

  get own(): KnownActor {
    return this.#known.get(this.#self) as KnownActor;
  }

  /** The peer has confirmed this generation as the newest that it knows of this node. */
  noteStored(peer: NodeId, generation: number): void {
    // Responses may arrive out of order.
    this.#storedBy.set(peer, Math.max(generation, this.#storedBy.get(peer) ?? 0));
  }

  /** Whether the peer has stopped counting acks of this node's earlier generations. */
  isKnownTo(peer: NodeId): boolean {
    return this.#storedBy.get(peer) === this.own.generation;
  }

  /** 0 for an unknown node. */
  generationOf(node: NodeId): number {
    return this.#known.get(node)?.generation ?? 0;
  }

  all(): IterableIterator<[NodeId, KnownActor]> {
    return this.#known.entries();
  }

  /** The newest generations known of these nodes, in their order. REQUIRES an array that is never changed. */
  generationsOf(owners: readonly NodeId[]): readonly number[] {
    const found = this.#owners.get(owners);
    if (found?.edition === this.#edition) return found.generations;
    const generations = owners.map((node) => this.generationOf(node));
    this.#owners.set(owners, { edition: this.#edition, generations });
    return generations;
  }

  /** Voids all earlier acks of this database, because it has lost data. @throws DiskFullError */
  raise(above: number = this.own.generation): void {
    if (above < this.own.generation) return;
    this.#store(this.#self, { actor: this.own.actor, generation: above + 1 });
  }

  /** This node mints under another actor from now on. @throws DiskFullError */
  renewed(actor: ActorId): void {
    this.#store(this.#self, { actor, generation: this.own.generation + 1 });
  }

  /**
   * Durably records a node's actor. False when a newer one, or another of that generation, is known. @throws
   * DiskFullError
   */
  learn(node: NodeId, told: KnownActor): boolean {
    if (node === this.#self) return this.#toldOfSelf(told);
    const known = this.#known.get(node);
    if (known !== undefined && told.generation <= known.generation) {
      return told.generation === known.generation && told.actor === known.actor;
    }
    if (known !== undefined && known.actor !== told.actor) {
      this.#logger.debug("actor-superseded", { node, generation: told.generation });
    }
    this.#store(node, told);
    return true;
  }

  #toldOfSelf(told: KnownActor): boolean {
    const { own } = this;
    if (told.generation < own.generation) return false;
    if (told.generation === own.generation && told.actor === own.actor) return true;
    // An earlier database of this node whose boot counter was lost, or this database before it was rolled back.
    this.raise(told.generation);
    return false;
  }

  #store(node: NodeId, entry: KnownActor): void {
    this.#meta.set(ACTOR_OF_META + node, encodeEntry(entry));
    this.#known.set(node, entry);
    this.#edition++;
  }
}

function encodeEntry({ actor, generation }: KnownActor): Uint8Array {
  const bytes = new Uint8Array(ENTRY_BYTES);
  bytes.set(bytesFromByteString(actor), 0);
  writeU64(bytes, ACTOR_BYTES, generation);
  return bytes;
}

/** Null for a damaged entry, which is learned again from peers. */
function decodeEntry(bytes: Uint8Array | undefined): KnownActor | null {
  if (bytes === undefined || bytes.length !== ENTRY_BYTES) return null;
  return {
    actor: actorIdFromBytes(bytes.subarray(0, ACTOR_BYTES)),
    generation: readU64(bytes, ACTOR_BYTES),
  };
}
