/**
 * Tracks what this replica is rebuilding after data loss. It must not report a key as absent then: its rows still join
 * a merge, but neither they nor their absence count towards R, and its scans are not complete. A replica with amnesia
 * would otherwise break R + W > N, even if nothing is lost in the end.
 */

import { bytesToHex, hexToBytes, utf8Decode } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { type NodeId, type PartitionId, parseNamespaceId } from "../../core/base/ids.ts";
import { type Key, makeKey } from "../../core/base/key.ts";
import { type ActiveLayout, hasOwnersOf } from "../../core/layout/active-layout.ts";
import { blockOf } from "../../core/layout/consistency.ts";
import type { Logger } from "../../env/logger.ts";
import type { MetaStore } from "../../env/meta-store.ts";
import { REBUILDING_META } from "../../storage/contract/meta-names.ts";
import { OutdatedMark } from "./outdated-mark.ts";
import { ShardSet, shardsOf } from "./shard-set.ts";

/** Followed by the namespace's number, a slash and the key in hex. */
const META_ROW_PREFIX = "row-in-doubt/";
/** Each rebuilding row costs a commit. Above this number the whole database is rebuilt instead. */
const ROWS_MAX = 1_000;

interface RebuildingRow {
  readonly key: Key;
  /** The mark is stored in the database. */
  readonly durable: boolean;
  /** False once the row has been overwritten. */
  readonly unreadable: boolean;
  /** Rises with each loss of the row. Responses from before a loss prove nothing. */
  readonly lossNumber: number;
  /** All other owners have responded since the loss, but some of them hold restored rows back. */
  readonly askedAll?: boolean;
}

/** The responses of a row's other current owners since its loss. See heardRow. */
export interface RowHearing {
  readonly others: number;
  /** This many of them together hold every write that a majority has acknowledged. */
  readonly needed: number;
  /** Their records are merged and durable here. */
  readonly answered: number;
  /** Of those, the ones that hold no restored rows back. */
  readonly heard: number;
  /** Of those, the ones that count towards a quorum. */
  readonly trusted: number;
}

/**
 * How a comparison with a peer in ring order has ended. `proven`: all that this node needs from the peer is durable.
 * `pulled`: a scan must follow.
 */
export type Pulled = "proven" | "pulled" | "interrupted";

interface Heard {
  /** The shards that the peer was itself rebuilding when its scan began. For those its rows prove nothing. */
  readonly rebuilding: ShardSet;
  readonly times: number;
}

/** A peer that is itself rebuilding is scanned this often before it is given up, as its rebuild may be about to end. */
const REBUILDING_PEER_ATTEMPTS = 2;

/** See RebuildState.#stateOf. */
type ShardState = "rebuilding" | "trusted" | "all-heard" | "gap";

function isIncomplete(state: ShardState): boolean {
  return state === "rebuilding" || state === "gap";
}

export class RebuildState {
  /** Set if the rebuild makes up for a later state of this node. It outlasts the rebuild if that leaves gaps. */
  readonly outdated: OutdatedMark;
  readonly #meta: MetaStore;
  readonly #logger: Logger;
  readonly #self: NodeId;
  readonly #holdsApart: () => boolean;
  #everywhere: boolean;
  /** By key id. */
  readonly #rows = new Map<string, RebuildingRow>();
  #losses = 0;
  /** Peers whose complete scans were merged since the rebuild began or shards moved. */
  readonly #heard = new Map<NodeId, Heard>();
  /** The layout of those scans. Adopting one that moves shards starts over. */
  #layout: ActiveLayout | null = null;

  /** `forgotten`: this start found the database gone. A rebuild survives restarts until all shards are complete. */
  constructor(parts: {
    readonly meta: MetaStore;
    readonly logger: Logger;
    readonly hasher: Hasher;
    readonly self: NodeId;
    readonly forgotten: boolean;
    /** A side table holds rows of a restored backup, which no other node may have. */
    readonly holdsApart?: () => boolean;
  }) {
    this.#holdsApart = parts.holdsApart ?? (() => false);
    this.#meta = parts.meta;
    this.#logger = parts.logger;
    this.#self = parts.self;
    this.outdated = new OutdatedMark(parts.meta, parts.self);
    const isStored = parts.meta.get(REBUILDING_META) !== undefined;
    // A copy marks its rows as restored before it marks the rebuild, and may have been killed in between.
    this.#everywhere = parts.forgotten || isStored || this.#holdsApart();
    if (this.#everywhere && !isStored) parts.meta.set(REBUILDING_META, new Uint8Array([1]));
    for (const name of parts.meta.names(META_ROW_PREFIX)) {
      const [namespace, hex] = name.slice(META_ROW_PREFIX.length).split("/");
      const text = utf8Decode(hexToBytes(hex ?? ""));
      const key = makeKey(parts.hasher, parseNamespaceId(Number(namespace)), text);
      this.#rows.set(key.id, { key, durable: true, unreadable: false, lossNumber: 0 });
    }
  }

  /** True when the row may lack what a quorum has acknowledged. One comparison on the path of every healthy read. */
  ofRow(key: Key): boolean {
    return this.#rows.size > 0 && this.#rows.has(key.id);
  }

  get anyRow(): boolean {
    return this.#rows.size > 0;
  }

  get rows(): readonly { readonly key: Key; readonly lossNumber: number }[] {
    return [...this.#rows.values()];
  }

  /** Rises with each loss of a row or of the database. Acks from before a loss are void. */
  get losses(): number {
    return this.#losses;
  }

  /** Schedules the row's recovery. No durable mark is needed while the row itself is unreadable. */
  noteUnreadable(key: Key): void {
    const known = this.#rows.get(key.id);
    if (known?.unreadable === true || (known === undefined && this.#rows.size >= ROWS_MAX)) return;
    const durable = known?.durable === true;
    this.#rows.set(key.id, { key, durable, unreadable: true, lossNumber: ++this.#losses });
  }

  /**
   * Durably marks an unreadable row before it is overwritten. The new row lacks what was lost and no longer shows that,
   * so a read that trusted it could miss an acknowledged write. @throws DiskFullError
   */
  beforeOverwrite(key: Key): void {
    const known = this.#rows.get(key.id);
    if (known === undefined && this.#rows.size >= ROWS_MAX) {
      if (!this.#everywhere) this.#meta.set(REBUILDING_META, new Uint8Array([1]));
      this.#everywhere = true;
      // Scans from before this loss must be repeated.
      this.#heard.clear();
      this.#losses++;
      return;
    }
    if (known?.durable !== true) this.#meta.set(rowName(key), new Uint8Array(0));
    const lossNumber = known?.unreadable === true ? known.lossNumber : ++this.#losses;
    this.#rows.set(key.id, { key, durable: true, unreadable: false, lossNumber });
  }

  /** Ends the row's rebuild when enough owners have responded, or none is left to ask. @throws DiskFullError */
  heardRow(
    key: Key,
    lossNumber: number,
    { others, needed, answered, heard, trusted }: RowHearing,
  ): "trusted" | "all-heard" | "goes-on" {
    const known = this.#rows.get(key.id);
    if (known?.lossNumber !== lossNumber) return "goes-on";
    const isEnough = trusted >= needed;
    if (!isEnough && heard < others) {
      if (answered === others) this.#rows.set(key.id, { ...known, askedAll: true });
      return "goes-on";
    }
    if (!isEnough) this.#logger.error("row-owners-in-doubt", { others, trusted });
    this.forgetRow(key);
    return isEnough ? "trusted" : "all-heard";
  }

  /**
   * No other owner has what was lost, except perhaps among restored rows. An owner with such rows must then stop
   * waiting for this one, or both would wait forever.
   */
  hasAskedAll(key: Key): boolean {
    return this.#rows.get(key.id)?.askedAll === true;
  }

  /** Ends the row's rebuild. @throws DiskFullError */
  forgetRow(key: Key): void {
    if (this.#rows.get(key.id)?.durable === true) this.#meta.delete(rowName(key));
    this.#rows.delete(key.id);
  }

  /** Starts a rebuild because this database is a copy, which may lack later writes. @throws DiskFullError */
  begin(): void {
    this.#meta.set(REBUILDING_META, new Uint8Array([1]));
    this.#everywhere = true;
    this.#heard.clear();
    this.#losses++;
  }

  /** Restored rows wait in a side table for the other owners' verdict, so a scan of this node is incomplete. */
  get holdsApart(): boolean {
    return this.#holdsApart();
  }

  /** True while any shard of this node is rebuilding. One comparison on the path of every healthy read. */
  get any(): boolean {
    return this.#everywhere;
  }

  of(layout: ActiveLayout, policy: string, partition: PartitionId): boolean {
    if (!this.#everywhere) return false;
    this.#restartIfAdopted(layout);
    return isIncomplete(this.#stateOf(layout, policy, partition));
  }

  /** The shards that this node is rebuilding. */
  shards(layout: ActiveLayout): ShardSet {
    const shards = new ShardSet();
    if (!this.#everywhere) return shards;
    this.#restartIfAdopted(layout);
    for (const [policy, partition] of this.#ownShards(layout)) {
      if (!isIncomplete(this.#stateOf(layout, policy, partition))) continue;
      shards.add(policy, partition, layout.partitions);
    }
    return shards;
  }

  /**
   * Records a merged scan of `peer`, which was itself rebuilding these shards. May end the rebuild. @throws
   * DiskFullError
   */
  heard(layout: ActiveLayout, peer: NodeId, rebuilding: ShardSet): void {
    this.#restartIfAdopted(layout);
    const times = (this.#heard.get(peer)?.times ?? 0) + 1;
    this.#heard.set(peer, { rebuilding, times });
    this.endIfPossible(layout);
  }

  /**
   * Whether another scan of the peer is useless: it is still rebuilding the same shards, and has used up its attempts.
   */
  isScanUseless(layout: ActiveLayout, peer: NodeId, rebuilding: ShardSet): boolean {
    this.#restartIfAdopted(layout);
    const heard = this.#heard.get(peer);
    return (
      (heard?.times ?? 0) >= REBUILDING_PEER_ATTEMPTS &&
      heard?.rebuilding.equals(rebuilding) === true
    );
  }

  /** The peers that must still be scanned. */
  unheard(layout: ActiveLayout): NodeId[] {
    this.#restartIfAdopted(layout);
    const storage = layout.document.members.filter((member) => member.role === "storage");
    return storage
      .map((member) => member.id)
      .filter((id) => id !== this.#self && this.#heard.get(id)?.rebuilding.isEmpty !== true);
  }

  /** @throws DiskFullError */
  endIfPossible(layout: ActiveLayout): void {
    this.#restartIfAdopted(layout);
    let allRebuilding = 0;
    const gaps = new ShardSet();
    for (const [policy, partition] of this.#ownShards(layout)) {
      const state = this.#stateOf(layout, policy, partition);
      if (state === "rebuilding") return;
      if (state === "all-heard") allRebuilding++;
      if (state === "gap") gaps.add(policy, partition, layout.partitions);
    }
    if (gaps.isEmpty && this.#mayLackLayouts(layout)) return;
    this.outdated.endRebuild(gaps);
    if (allRebuilding > 0) this.#logger.error("all-owners-in-doubt", { units: allRebuilding });
    // The disk goes first, as it may be full. Otherwise the next start would rebuild again.
    this.#meta.delete(REBUILDING_META);
    this.#everywhere = false;
    this.#heard.clear();
    this.#logger.info("doubt-ended", { layoutVersion: layout.version });
  }

  /**
   * An outdated database may own nothing under its own layout, and shards under the cluster's. A scan needs the same
   * layout on both sides, so one is enough to tell. It must be of another machine if there is one, because the members
   * of this machine may have been rolled back to the same layout.
   */
  #mayLackLayouts(layout: ActiveLayout): boolean {
    if (!this.outdated.isSet || layout.member(this.#self)?.role !== "storage") return false;
    const unheard = this.unheard(layout);
    const machine = layout.machineOf(this.#self);
    const isElsewhere = (node: NodeId): boolean => layout.machineOf(node) !== machine;
    if (unheard.some(isElsewhere)) return ![...this.#heard.keys()].some(isElsewhere);
    return this.#heard.size === 0 && unheard.length > 0;
  }

  /** Earlier scans stay valid under a new layout unless shards have moved. A new namespace has lost nothing. */
  #restartIfAdopted(layout: ActiveLayout): void {
    if (this.#layout === layout) return;
    if (this.#layout !== null && !hasOwnersOf(layout, this.#layout)) this.#heard.clear();
    this.#layout = layout;
  }

  *#ownShards(layout: ActiveLayout): Generator<readonly [policy: string, partition: PartitionId]> {
    for (const [policy, partition] of shardsOf(layout)) {
      if (layout.owners(policy, partition).all.includes(this.#self)) yield [policy, partition];
    }
  }

  /**
   * A shard is `trusted` once enough current owners that are not rebuilding were scanned to intersect every majority.
   * The current owners are used in every phase of a rebalance round, since the next ones may be incomplete until it
   * ends. If too few owners are intact, the rebuild ends when all others were scanned, rebuilding ones twice
   * (`all-heard`, logged as an error). A sole owner's ends at once. If no other owner is intact and this database
   * is outdated, the shard is a `gap` instead, which still does not count afterwards.
   * REQUIRES: #restartIfAdopted was called.
   */
  #stateOf(layout: ActiveLayout, policy: string, partition: PartitionId): ShardState {
    if (this.#holdsApart()) return "rebuilding";
    const [present] = layout.owners(policy, partition).writes;
    const { others, needed } = othersOf(present, this.#self, layout.lost);
    const withoutSource = this.outdated.isSet ? "gap" : "all-heard";
    if (others.length === 0) return withoutSource;
    let trusted = 0;
    let settled = 0;
    for (const owner of others) {
      const heard = this.#heard.get(owner);
      if (heard === undefined) continue;
      if (!heard.rebuilding.has(policy, partition)) trusted++;
      else if (heard.times >= REBUILDING_PEER_ATTEMPTS) settled++;
    }
    if (trusted >= needed) return "trusted";
    if (trusted + settled < others.length) return "rebuilding";
    return trusted === 0 ? withoutSource : "all-heard";
  }
}

/**
 * The other current owners, and how many of them intersect every majority. `lost` nodes are left out, or one damaged
 * row beside a destroyed machine would be rebuilding forever.
 */
export function othersOf(
  present: readonly NodeId[],
  self: NodeId,
  lost: ReadonlySet<NodeId>,
): { readonly others: readonly NodeId[]; readonly needed: number } {
  const others = present.filter((owner) => owner !== self && !lost.has(owner));
  return { others, needed: Math.min(others.length, blockOf(present.length)) };
}

function rowName(key: Key): string {
  return `${META_ROW_PREFIX}${key.namespace}/${bytesToHex(key.bytes)}`;
}
