/**
 * Fetches the rows of many shards, in passes over their sources' tables in key order. A pass proves nothing: the caller
 * compares in ring order afterwards (docs/internals/rebalance.md#rows-travel-in-key-order).
 *
 * Ascending keys always land ahead of the cursor, so a pass that carried them might never end. The source therefore
 * leaves out what it has written since the pass began: this node got those writes too, or the comparison finds them.
 */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { ActorId, NodeId } from "../../core/base/ids.ts";
import { COPY_ROW_BYTES, RUN_SPARSEST } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Shard } from "../../core/layout/shard-owners.ts";
import { ShardSet } from "../replica/shard-set.ts";
import { RunStream } from "./run-stream.ts";
import { peerOf } from "./shard-copy.ts";
import { takeRows } from "./take-rows.ts";
import type { TransferParts } from "./transfer-parts.ts";

/** Pages come with bodies while one in this many rows is new. Otherwise the new ones are pulled by key. */
const BODIES_SPARSEST = 8;

interface Pass<U> {
  readonly source: NodeId;
  readonly shards: readonly U[];
  readonly stream: RunStream;
  /** The source's, when the pass began. */
  readonly database: ActorId;
  /** The bytes that have arrived, with COPY_ROW_BYTES for a small row. */
  cost: number;
}

/** `share` of each of these shards has arrived, from 0 to 1. */
type OnProgress<U> = (shards: readonly U[], share: number) => void;

export class BulkPull<U extends Shard = Shard> {
  readonly #parts: TransferParts;
  readonly #layout: ActiveLayout;
  readonly #database: ActorId;
  readonly #left: Set<U>;
  readonly #aheadPeer: NodeId | undefined;
  /** The pass under way, or one that was interrupted. */
  #pass: Pass<U> | null = null;

  /** @param aheadPeer the only source, which is known to have many newer rows. */
  constructor(
    parts: TransferParts,
    layout: ActiveLayout,
    shards: readonly U[],
    aheadPeer?: NodeId,
  ) {
    this.#parts = parts;
    this.#layout = layout;
    this.#database = parts.r.store.databaseId;
    this.#left = new Set(shards);
    this.#aheadPeer = aheadPeer;
  }

  /** False in another phase of a rebalance, or after this node has lost rows. */
  get mayResume(): boolean {
    const { membership, store } = this.#parts.r;
    return membership.layout()?.moved === this.#layout.moved && store.databaseId === this.#database;
  }

  get isInterrupted(): boolean {
    return this.#pass !== null && this.mayResume;
  }

  /** Tries each source once. Another call resumes an interrupted pass. @throws DiskFullError */
  async run(onProgress: OnProgress<U> = () => undefined): Promise<void> {
    const tried = new Set<NodeId>();
    while (this.mayResume && !this.#parts.isStopping()) {
      if (this.#pass !== null && !tried.has(this.#pass.source)) {
        tried.add(this.#pass.source);
        await this.#resume(this.#pass, onProgress);
        continue;
      }
      const best = this.#bestSource(tried);
      if (best === undefined) return;
      if (!(await this.#begin(...best))) tried.add(best[0]);
    }
  }

  /** The owner that has most of the remaining shards, from this region if possible. */
  #bestSource(tried: ReadonlySet<NodeId>): readonly [NodeId, readonly U[]] | undefined {
    const { self, region, membership } = this.#parts.r;
    const layout = this.#layout;
    const members = layout.document.members.map(({ id }) => id);
    const offers = new Map<NodeId, U[]>();
    for (const node of this.#aheadPeer === undefined ? members : [this.#aheadPeer])
      if (node !== self && !tried.has(node) && membership.liveness(node) !== "down")
        offers.set(node, []);
    for (const shard of this.#left)
      for (const node of layout.owners(shard.policy, shard.partition).writes[0])
        offers.get(node)?.push(shard);
    const all = [...offers].filter(([, shards]) => shards.length > 0);
    const near = all.filter(([node]) => layout.regionOf(node) === region);
    const eligible = near.length > 0 ? near : all;
    const most = Math.max(...eligible.map(([, shards]) => shards.length));
    const best = eligible.filter(([, shards]) => shards.length === most);
    // Receivers with the same choice take different sources.
    const rank = members.filter((id) => !all.some(([node]) => node === id)).indexOf(self);
    return best[rank % best.length];
  }

  /** False if the source does not serve the shards, or if too few of its rows are missing here to pay for a pass. */
  async #begin(source: NodeId, shards: readonly U[]): Promise<boolean> {
    const set = ShardSet.of(shards, this.#layout.partitions);
    const stream = new RunStream(this.#parts, this.#layout, source, set);
    const counts = await stream.counts();
    if (counts === null) return false;
    let missing = counts.rowsInShards;
    for (const { policy, partition } of this.#aheadPeer === undefined ? shards : [])
      missing -= this.#parts.trees.rowsIn(policy, partition) ?? 0;
    if (missing * RUN_SPARSEST <= counts.rowsInTable) return false;
    stream.untilSequence = counts.sequence;
    this.#pass = { source, shards, stream, database: counts.database, cost: 0 };
    return true;
  }

  async #resume(pass: Pass<U>, onProgress: OnProgress<U>): Promise<void> {
    const { r, figures, bytesThrottle, rowsThrottle } = this.#parts;
    const { source, shards, stream } = pass;
    for (let start = stream.at; start !== null; start = stream.at) {
      await bytesThrottle.wait();
      await rowsThrottle.wait();
      const page = await stream.next();
      if (page === null || !this.mayResume) return;
      if (page.database !== pass.database) {
        this.#pass = null;
        return;
      }
      const { rows, rowsInShards, rowsInTable, bytesInTable, diesMs } = page;
      let bytes = 0;
      for (const row of rows)
        bytes += row.keyBytes.length + (row.head?.length ?? 0) + (row.body?.length ?? 0);
      figures.bytesReceived += bytes;
      bytesThrottle.used(bytes);
      if (rows[0]?.body) rowsThrottle.used(rows.length);
      const cost = Math.max(bytes, rows.length * COPY_ROW_BYTES);
      // Includes the large values, which follow in ring order.
      const total =
        rowsInShards * Math.max(COPY_ROW_BYTES, bytesInTable / Math.max(1, rowsInTable));
      const peer = peerOf(this.#parts, r.membership.layout() ?? this.#layout, source);
      try {
        const { changed } = await takeRows(this.#parts, peer, rows, diesMs, (taken) =>
          onProgress(shards, Math.min(1, (pass.cost + taken * cost) / Math.max(1, total))),
        );
        stream.content = changed * BODIES_SPARSEST >= rows.length ? "bodies" : "heads";
      } catch (error) {
        // The comparison finds the rows that could not be pulled.
        if (error instanceof PeerError) continue;
        stream.at = start;
        throw error;
      }
      pass.cost += cost;
    }
    for (const shard of shards) this.#left.delete(shard);
    this.#pass = null;
  }
}
