/** Anti-entropy: runs background rounds that bring replicas into sync, and handles the rounds of peers. */

import { type MessageHandlers, PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { ANTI_ENTROPY_BYTES_PER_SECOND, ANTI_ENTROPY_INTERVAL_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Shard } from "../../core/layout/shard-owners.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Worker } from "../../env/worker.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import type { Guard } from "../messages/declaration.ts";
import type { Pulled } from "../replica/rebuild-state.ts";
import { ShardSet, shardsOf } from "../replica/shard-set.ts";
import { Throttle } from "../replica/throttle.ts";
import { BulkPull } from "../transfer/bulk-pull.ts";
import { RunStream } from "../transfer/run-stream.ts";
import { pullShards } from "../transfer/shard-copy.ts";
import {
  type AntiEntropyFigures,
  type AntiEntropyView,
  antiEntropyView,
  newAntiEntropyFigures,
} from "./anti-entropy-figures.ts";
import { AntiEntropyRound } from "./anti-entropy-round.ts";
import { Busy } from "./busy.ts";
import { ExchangeResponder } from "./exchange-responder.ts";
import { RoundAborted, type RoundParts } from "./round-parts.ts";

export interface AntiEntropyOptions {
  readonly r: RoundParts["r"];
  readonly trees: Trees;
  /** Identifies the secret that keys the row digests. */
  readonly keyId: string;
  readonly intervalMs?: number | undefined;
  readonly bytesPerSecond?: number | undefined;
}

const PAUSE_MIN_MS = 50;
/** The pause while Merkle trees are being built or no peer is available. */
const PAUSE_IDLE_MS = 500;

export class AntiEntropy {
  readonly figures: AntiEntropyFigures = newAntiEntropyFigures();
  readonly #options: AntiEntropyOptions;
  readonly #parts: RoundParts;
  readonly #responses: ExchangeResponder;
  readonly #intervalMs: number;
  /** When the last round with each peer began, on the monotonic clock. */
  readonly #lastRounds = new Map<NodeId, number>();
  /** Cached by layout object: on a full disk, two layouts can share a version (cluster/layout/layout-store.ts). */
  #coOwners: { readonly layout: ActiveLayout; readonly nodes: readonly NodeId[] } | null = null;
  #stopping = false;
  #rebuildPull: BulkPull | undefined;
  /** This process has verified and written every row, so the Merkle trees also vouch for the values. */
  readonly #beganEmpty: boolean;

  constructor(options: AntiEntropyOptions) {
    const { r, trees, keyId } = options;
    const { clock } = r.env;
    this.#options = options;
    this.#beganEmpty = r.store.usage().rows === 0;
    this.#intervalMs = options.intervalMs ?? ANTI_ENTROPY_INTERVAL_MS;
    this.#parts = {
      r,
      trees,
      keyId,
      figures: this.figures,
      bytesThrottle: new Throttle(clock, options.bytesPerSecond ?? ANTI_ENTROPY_BYTES_PER_SECOND),
      rowsThrottle: new Throttle(clock, Number.POSITIVE_INFINITY),
      busy: new Busy(clock),
      catchUps: new Map(),
      isStopping: () => this.#stopping,
    };
    this.#responses = new ExchangeResponder(this.#parts);
  }

  /** The current round ends at its next message. */
  stop(): void {
    this.#stopping = true;
  }

  view(): AntiEntropyView {
    return antiEntropyView(this.figures, this.#options.trees);
  }

  handlers(guard: Guard): MessageHandlers {
    return this.#responses.handlers(guard);
  }

  worker(): Worker {
    return { name: "anti-entropy", step: () => this.#step() };
  }

  async #step(): Promise<number> {
    const { r, trees } = this.#options;
    const layout = r.membership.layout();
    if (layout?.member(r.self) === undefined || trees.shape === null) return PAUSE_IDLE_MS;
    if (!r.may.showRows || !trees.wereBuilt) return PAUSE_IDLE_MS;
    const peers = this.#peers(layout);
    const peer = this.#longestAgo(peers);
    if (peer === undefined || this.#stopping || this.#parts.busy.other !== null)
      return PAUSE_IDLE_MS;
    this.#lastRounds.set(peer, r.env.clock.monotonicMs());
    const rows = await this.roundWith(peer, layout);
    if (rows === "busy") return PAUSE_IDLE_MS + r.env.random.below(PAUSE_IDLE_MS);
    // The responses may have been truncated, so continue soon.
    if (rows !== "failed" && rows > 0) return PAUSE_MIN_MS;
    return Math.max(PAUSE_MIN_MS, this.#intervalMs / peers.length);
  }

  /** Returns the number of records exchanged, or why the round did not complete. */
  async roundWith(peer: NodeId, layout: ActiveLayout): Promise<number | "busy" | "failed"> {
    const { r, trees } = this.#options;
    if (trees.shape === null) return "failed";
    const round = new AntiEntropyRound(this.#parts, peer, layout, trees.shape);
    try {
      await round.run();
    } catch (error) {
      if (isBusy(error)) return "busy";
      this.figures.roundsFailed++;
      this.#gaveUp(peer, error);
      return "failed";
    }
    const { rows } = round;
    this.figures.rounds++;
    if (!round.isLeftToPeer)
      this.figures.perPeer.set(peer, { completedAtMs: Math.floor(r.env.clock.wallMs()), rows });
    if (rows > 0) r.env.logger.info("anti-entropy-exchanged", { peer, rows });
    return rows;
  }

  /**
   * For a rebuild: fetches this node's shards in key order, and then compares those of the peer in ring order. After a
   * failure it goes on as long as it advances: a change of the layout must not end a transfer that takes hours.
   * @throws DiskFullError
   */
  async pullAll(peer: NodeId): Promise<Pulled> {
    const { r, busy } = this.#parts;
    const first = r.membership.layout();
    if (first === undefined) return "interrupted";
    let shards = ownShards(first, r.self);
    if (!this.#rebuildPull?.mayResume) this.#rebuildPull = new BulkPull(this.#parts, first, shards);
    busy.pulls++;
    try {
      await this.#rebuildPull.run();
      const owned = ShardSet.of(ownShards(first, peer), first.partitions);
      const stream = new RunStream(this.#parts, first, peer, owned);
      const counts = await stream.counts();
      // Only a scan finds orphaned rows.
      const hasNoOthers = counts?.isCounted === true && counts.rowsInShards === counts.rowsInTable;
      const isCovered = hasNoOthers || (counts !== null && first.moved === 0);
      for (;;) {
        const layout = r.membership.layout() ?? first;
        if (layout.moved !== first.moved) return "interrupted";
        shards = shards.filter(({ policy }) => Object.hasOwn(layout.document.policies, policy));
        const { rows, isCutShort, left } = await pullShards(this.#parts, layout, shards, peer);
        const isProof = isCovered && this.#beganEmpty && r.rebuild.losses === 0;
        if (!isCutShort) return isProof && left.length === 0 ? "proven" : "pulled";
        if (rows === 0 && left.length === shards.length && layout === r.membership.layout())
          return "interrupted";
        shards = left;
      }
    } finally {
      busy.pulls--;
    }
  }

  #gaveUp(peer: NodeId, error: unknown): void {
    const { r } = this.#options;
    if (error instanceof PeerError) {
      if (error.code === "stale_layout") r.adoptRefusal(error.detail);
      else if (error.code === "bad_message" || error.code === "other_key") {
        r.env.logger.warn("anti-entropy-refused", { peer, reason: error.message });
      }
      return;
    }
    if (error instanceof RoundAborted || error instanceof DiskFullError) return;
    throw error;
  }

  /** Members that share a shard with this node and are not believed to be down. */
  #peers(layout: ActiveLayout): readonly NodeId[] {
    const { r } = this.#options;
    if (layout !== this.#coOwners?.layout) {
      this.#coOwners = { layout, nodes: this.#coOwnersIn(layout) };
    }
    return this.#coOwners.nodes.filter((peer) => r.membership.liveness(peer) !== "down");
  }

  #coOwnersIn(layout: ActiveLayout): readonly NodeId[] {
    const { r } = this.#options;
    const peers = new Set<NodeId>();
    for (const policy of Object.keys(layout.document.policies)) {
      for (let p = 0; p < layout.partitions; p++) {
        const { reads } = layout.owners(policy, p as PartitionId);
        if (!reads.includes(r.self)) continue;
        for (const owner of reads) if (owner !== r.self) peers.add(owner);
      }
    }
    for (const known of this.#lastRounds.keys()) {
      if (peers.has(known)) continue;
      this.#lastRounds.delete(known);
      this.figures.perPeer.delete(known);
    }
    return [...peers];
  }

  #longestAgo(peers: readonly NodeId[]): NodeId | undefined {
    let found: NodeId | undefined;
    let foundMs = Number.POSITIVE_INFINITY;
    for (const peer of peers) {
      const lastMs = this.#lastRounds.get(peer) ?? Number.NEGATIVE_INFINITY;
      if (found !== undefined && lastMs >= foundMs) continue;
      found = peer;
      foundMs = lastMs;
    }
    return found;
  }
}

function ownShards(layout: ActiveLayout, self: NodeId): readonly Shard[] {
  return [...shardsOf(layout)]
    .map(([policy, partition]) => ({ policy, partition }))
    .filter(({ policy, partition }) => layout.owners(policy, partition).all.includes(self));
}

/** This node or the peer is exchanging rows with a third node. That is normal and brief. */
function isBusy(error: unknown): boolean {
  if (error instanceof RoundAborted) return error.isBusy;
  return error instanceof PeerError && error.code === "overloaded";
}
