/**
 * One anti-entropy round with one peer (Dynamo section 4.7): compare Merkle roots, descend, compare again, exchange
 * records. The roots cost 18 bytes per shared shard. Below them, only subtrees that differ are requested.
 */

import type { MessageKind, PeerError, WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { estimateWireBytes } from "../../cluster/peers/wire/peer-codec.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import {
  ANTI_ENTROPY_WHOLE_ROWS_MAX,
  REQUEST_TIMEOUT_MAX_MS,
  RUN_ROWS_MAX,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { nextTurn, sleep } from "../../env/worker.ts";
import { DIGEST_BYTES, digestToBytes } from "../../storage/contract/row-digest.ts";
import type { TreeShape } from "../../storage/trees/tree-shape.ts";
import { READ } from "../messages/data-messages.ts";
import { type Ask, isTooLarge } from "../messages/read-whole.ts";
import { timeoutForBytes } from "../messages/travel-time.ts";
import { committed } from "../replica/rows.ts";
import { BulkPull } from "../transfer/bulk-pull.ts";
import { hasNoSpace } from "../transfer/exchange-records.ts";
import { type ExchangeHead, TREE_PULL, TREE_PUSH } from "../transfer/record-messages.ts";
import { pullShards } from "../transfer/shard-copy.ts";
import {
  decodeMasks,
  decodeRootsResponse,
  encodeRoots,
  encodeSums,
  type PolicyRoots,
  type PositionRange,
  type SumsItem,
  TREE_ROOTS,
  TREE_SUMS,
} from "./exchange-messages.ts";
import { repairRanges } from "./repair-ranges.ts";
import { areCompared, RoundAborted, type RoundParts } from "./round-parts.ts";
import { bitsOf, childSums, rowsOfRange } from "./tree-ranges.ts";

/** A difference must outlast this delay and a few round trips. Otherwise it may be a write in flight. */
const RECHECK_MIN_MS = 500;
const RECHECK_ROUND_TRIPS = 4;
/** Caps the round-trip time, which is infinite until it has been measured. No real link is slower. */
const ROUND_TRIP_MAX_MS = 1_000;
/** How often a waiting round checks whether the node is stopping. */
const STOP_POLL_MS = 50;
/** Tree nodes per message: 64 KiB of sums. */
const SUMS_PER_MESSAGE = 256;
/** A group with at least this many differing leaves is compared as one range, if it has few rows. */
const WHOLE_GROUP_LEAVES = 4;
/** A difference is large if the differing leaves hold one in this many of the shared rows. */
const CATCH_UP_SPARSEST = 16;
const SAMPLED_SHARDS = 4;

/** The differing leaves of one shard: a bit mask per group. */
type ShardLeaves = Map<number, number>;

export class AntiEntropyRound {
  readonly #parts: RoundParts;
  readonly #peer: NodeId;
  readonly #layout: ActiveLayout;
  readonly #shape: TreeShape;
  readonly #head: ExchangeHead;
  /** Records sent or received. */
  rows = 0;
  /** A large difference remains, for the peer to fetch. */
  isLeftToPeer = false;
  #failure: { readonly error: unknown } | null = null;
  /** Set once the peer's disk is full. The round then stops pushing but keeps pulling. */
  #noSpace: PeerError | null = null;

  constructor(parts: RoundParts, peer: NodeId, layout: ActiveLayout, shape: TreeShape) {
    this.#parts = parts;
    this.#peer = peer;
    this.#layout = layout;
    this.#shape = shape;
    this.#head = { layoutVersion: layout.version, keyId: parts.keyId };
  }

  /** @throws PeerError, RoundAborted, DiskFullError */
  async run(): Promise<void> {
    const policies = Object.keys(this.#layout.document.policies);
    const differing = await this.#differingShards(policies);
    for (const [i, policy] of policies.entries()) {
      const shards = differing[i] ?? [];
      this.#parts.figures.shardsDiffering += shards.length;
      if (shards.length > 0) await this.#repairShards(policy, shards);
    }
  }

  async #differingShards(policies: readonly string[]): Promise<readonly number[][]> {
    const { r, trees } = this.#parts;
    const lists: PolicyRoots[] = [];
    for (const policy of policies) {
      if (lists.length > 0) await nextTurn(r.env.clock);
      const list = await committed(r, (): PolicyRoots => {
        const partitions = this.#comparable(policy);
        const roots = new Uint8Array(partitions.length * DIGEST_BYTES);
        partitions.forEach((partition, i) => {
          roots.set(digestToBytes(trees.root(policy, partition)), i * DIGEST_BYTES);
        });
        return { policy, partitions, roots };
      });
      lists.push(list);
    }
    if (lists.every((list) => list.partitions.length === 0)) return [];
    const response = await this.#ask(TREE_ROOTS, encodeRoots(this.#head, lists));
    return decodeRootsResponse(response, policies.length);
  }

  #comparable(policy: string): number[] {
    const { r, trees } = this.#parts;
    const partitions: number[] = [];
    for (let p = 0; p < this.#layout.partitions; p++) {
      const owners = this.#layout.owners(policy, p as PartitionId);
      if (areCompared(owners, r.self, this.#peer) && trees.isBuilt(p)) partitions.push(p);
    }
    return partitions;
  }

  async #repairShards(policy: string, shards: readonly number[]): Promise<void> {
    const { r, figures } = this.#parts;
    const differing = await this.#differingGroups(policy, shards);
    if (await this.#catchUp(policy, differing)) return;
    const { whole, cut } = await this.#wholeOrCut(policy, differing);
    const first = await this.#differingLeaves(policy, cut);
    if (first.size === 0 && whole.length === 0) return;
    await this.#waitForWritesInFlight();
    const groups = new Map<number, number[]>();
    for (const [partition, leaves] of first) groups.set(partition, [...leaves.keys()]);
    const second = await this.#differingLeaves(policy, groups);
    const small = [...(await this.#differingGroups(policy, whole)).keys()];
    const ranges = small.map((partition) => this.#rangeOf(partition, 0, this.#shape.partitionBits));
    for (const [partition, leaves] of second) {
      await nextTurn(r.env.clock);
      const both: ShardLeaves = new Map();
      for (const [group, mask] of leaves) {
        const twice = mask & (first.get(partition)?.get(group) ?? 0);
        if (twice !== 0) both.set(group, twice);
        figures.leavesDiffering += bitsOf(twice).length;
      }
      ranges.push(...(await this.#rangesOf(policy, partition, both)));
    }
    if (ranges.length === 0) return;
    const isFull = () => this.#noSpace !== null;
    const peer = { node: this.#peer, ask: this.#ask, head: this.#head };
    const repair = { parts: this.#parts, peer, policy, isFull };
    await this.#exchange(() => repairRanges(repair, ranges));
  }

  /** `transfer` returns the number of records. @throws RoundAborted if another exchange is in progress. */
  async #exchange(transfer: () => Promise<number>): Promise<number> {
    const { r, busy } = this.#parts;
    if (!busy.begin(r.self, this.#peer)) throw new RoundAborted("another exchange goes on", true);
    try {
      const rows = await transfer();
      this.rows += rows;
      return rows;
    } finally {
      busy.end();
    }
  }

  /**
   * Fetches a large difference in bulk, as after an absence. If a sample shows that the peer is behind instead, the
   * peer gets one round's time to do so. True if that leaves nothing to do in this round.
   */
  async #catchUp(policy: string, groups: ReadonlyMap<number, readonly number[]>): Promise<boolean> {
    const { r, catchUps, busy, figures } = this.#parts;
    const name = `${this.#peer}/${policy}`;
    const last = catchUps.get(name);
    const leaves = await this.#leavesOfLargeDifference(policy, groups);
    if (leaves === 0) {
      catchUps.delete(name);
      return false;
    }
    const shards = [...groups.keys()].map((p) => ({ policy, partition: p as PartitionId }));
    const inRingOrder = async (count: number): Promise<number> =>
      (await pullShards(this.#parts, this.#layout, shards.slice(0, count), this.#peer)).rows;
    // A rebuild makes its own pass.
    if (r.rebuild.any || 4 * (await this.#exchange(() => inRingOrder(SAMPLED_SHARDS))) < leaves) {
      catchUps.set(name, "left-to-peer");
      this.isLeftToPeer ||= last !== "left-to-peer";
      return last !== "left-to-peer";
    }
    const resumes = last instanceof BulkPull && last.isInterrupted;
    const pull = resumes ? last : new BulkPull(this.#parts, this.#layout, shards, this.#peer);
    catchUps.set(name, pull);
    await this.#exchange(async () => {
      const before = figures.rowsReceived;
      busy.pulls++;
      await pull.run().finally(() => busy.pulls--);
      await inRingOrder(shards.length);
      return figures.rowsReceived - before;
    });
    return true;
  }

  /** How many leaves of the first shards differ, or 0 if the difference is small. */
  async #leavesOfLargeDifference(
    policy: string,
    groups: ReadonlyMap<number, readonly number[]>,
  ): Promise<number> {
    const { r, trees } = this.#parts;
    const shared = this.#comparable(policy);
    const rows = shared.reduce((sum, partition) => sum + (trees.rowsIn(policy, partition) ?? 0), 0);
    const rowsPerLeaf = Math.max(1, rows / shared.length / this.#shape.leaves);
    const least = Math.max(r.runRows ?? RUN_ROWS_MAX, rows / CATCH_UP_SPARSEST) / rowsPerLeaf;
    if ([...groups.values()].flat().length * this.#shape.fanOut < least) return 0;
    const sample = new Map([...groups].slice(0, SAMPLED_SHARDS));
    const found = await this.#differingLeaves(policy, sample);
    const leaves = [...found.values()].flatMap((masks) => [...masks.values()].flatMap(bitsOf));
    return leaves.length * groups.size < least * sample.size ? 0 : leaves.length;
  }

  /**
   * A small shard that mostly differs is compared as one range, because its leaves would take more bytes than its rows.
   * This happens after a node was down, never because of writes in flight.
   */
  async #wholeOrCut(
    policy: string,
    groups: ReadonlyMap<number, readonly number[]>,
  ): Promise<{ whole: readonly number[]; cut: ReadonlyMap<number, readonly number[]> }> {
    const whole: number[] = [];
    const cut = new Map<number, readonly number[]>();
    for (const [partition, differing] of groups) {
      const shard = this.#rangeOf(partition, 0, this.#shape.partitionBits);
      const isWhole =
        differing.length * 2 >= this.#shape.fanOut && (await this.#isShort(policy, shard));
      if (isWhole) whole.push(partition);
      else cut.set(partition, differing);
    }
    return { whole, cut };
  }

  async #waitForWritesInFlight(): Promise<void> {
    const { r, isStopping } = this.#parts;
    const roundTripMs = Math.min(r.membership.roundTripMs(this.#peer), ROUND_TRIP_MAX_MS);
    const untilMs =
      r.env.clock.monotonicMs() + Math.max(RECHECK_MIN_MS, RECHECK_ROUND_TRIPS * roundTripMs);
    while (!isStopping() && r.env.clock.monotonicMs() < untilMs)
      await sleep(r.env.clock, STOP_POLL_MS);
  }

  /** The groups of leaves that differ, by shard. */
  async #differingGroups(
    policy: string,
    shards: readonly number[],
  ): Promise<ReadonlyMap<number, readonly number[]>> {
    const nodes = shards.map((partition) => ({ partition, group: null }));
    const groups = new Map<number, number[]>();
    await this.#compareSums(policy, nodes, ({ partition }, mask) => {
      if (mask !== 0) groups.set(partition, bitsOf(mask));
    });
    return groups;
  }

  async #differingLeaves(
    policy: string,
    groups: ReadonlyMap<number, readonly number[]>,
  ): Promise<ReadonlyMap<number, ShardLeaves>> {
    const nodes = [...groups].flatMap(([partition, list]) =>
      list.map((group) => ({ partition, group })),
    );
    const leaves = new Map<number, ShardLeaves>();
    await this.#compareSums(policy, nodes, ({ partition, group }, mask) => {
      if (mask === 0 || group === null) return;
      leaves.set(partition, (leaves.get(partition) ?? new Map<number, number>()).set(group, mask));
    });
    return leaves;
  }

  async #compareSums(
    policy: string,
    nodes: readonly Pick<SumsItem, "partition" | "group">[],
    take: (node: Pick<SumsItem, "partition" | "group">, mask: number) => void,
  ): Promise<void> {
    const { r, trees } = this.#parts;
    for (let at = 0; at < nodes.length; at += SUMS_PER_MESSAGE) {
      // A shard's tree may have started rebuilding since the last comparison.
      const chunk = nodes
        .slice(at, at + SUMS_PER_MESSAGE)
        .filter((node) => trees.isBuilt(node.partition));
      if (chunk.length === 0) continue;
      const items = await committed(r, () =>
        chunk.map((node): SumsItem => {
          const sums = childSums(trees, policy, node.partition, node.group);
          return { ...node, sums };
        }),
      );
      const response = await this.#ask(TREE_SUMS, encodeSums(this.#head, policy, items));
      const masks = decodeMasks(response, items.length);
      for (const [i, item] of items.entries()) take(item, masks[i] as number);
    }
  }

  /** A group with few rows and many differing leaves becomes one range. Otherwise each leaf is a range. */
  async #rangesOf(
    policy: string,
    partition: number,
    leaves: ShardLeaves,
  ): Promise<PositionRange[]> {
    const { fanOut } = this.#shape;
    const ranges: PositionRange[] = [];
    for (const [group, mask] of leaves) {
      const found = bitsOf(mask);
      const bits = this.#shape.leafPositionBits - this.#shape.leafBits / 2;
      const whole = this.#rangeOf(partition, group * fanOut, bits);
      if (found.length >= WHOLE_GROUP_LEAVES && (await this.#isShort(policy, whole))) {
        ranges.push(whole);
        continue;
      }
      const leafBits = this.#shape.leafPositionBits;
      for (const leaf of found)
        ranges.push(this.#rangeOf(partition, group * fanOut + leaf, leafBits));
    }
    return ranges;
  }

  #rangeOf(partition: number, leaf: number, bits: number): PositionRange {
    return { from: this.#shape.leafStart(partition, leaf), bits };
  }

  async #isShort(policy: string, range: PositionRange): Promise<boolean> {
    const { r, trees, busy, isStopping } = this.#parts;
    // Up to one scan for each shard would be in vain.
    if (isStopping()) throw new RoundAborted("the node is stopping");
    if (!busy.mayBegin(r.self, this.#peer))
      throw new RoundAborted("another exchange goes on", true);
    const limit = ANTI_ENTROPY_WHOLE_ROWS_MAX + 1;
    // The scan also reads rows of other policies. If there are many of those, compare by leaves.
    const scanned = { rows: 0, max: 4 * limit };
    const rows = await rowsOfRange(r, trees, policy, range, limit, scanned);
    return rows.length < limit && scanned.rows < scanned.max;
  }

  /** After one request fails, no other is sent, so all tasks of the round end with the same error. */
  readonly #ask: Ask = async (kind, fields, fetchedBytes = 0) => {
    if (kind === TREE_PUSH && this.#noSpace !== null) throw this.#noSpace;
    try {
      return await this.#send(kind, fields, fetchedBytes);
    } catch (error) {
      // One oversized record is no reason to abort the round.
      if (isTooLarge(error)) throw error;
      if (hasNoSpace(error)) {
        this.#noSpace = error;
        throw error;
      }
      this.#failure ??= { error };
      throw this.#failure.error;
    }
  };

  async #send(kind: MessageKind, fields: WireFields, fetchedBytes: number): Promise<WireFields> {
    const { r, figures, bytesThrottle, isStopping } = this.#parts;
    // A push has already waited, before reading its rows, so that they are fresh when sent.
    if (kind !== TREE_PUSH) {
      await bytesThrottle.wait();
    }
    if (this.#failure !== null) throw this.#failure.error;
    if (isStopping()) throw new RoundAborted("the node is stopping");
    if (r.membership.layout()?.version !== this.#layout.version) {
      throw new RoundAborted("the layout has changed");
    }
    const sent = estimateWireBytes(fields) + fetchedBytes;
    figures.bytesSent += sent;
    bytesThrottle.used(sent);
    // The size of the requested records is unknown, so allow the longest timeout.
    const getsRecords = kind === TREE_PULL || kind === READ;
    const response = await r.channel.send(this.#peer, kind, fields, {
      timeoutMs: getsRecords ? REQUEST_TIMEOUT_MAX_MS : timeoutForBytes(sent),
      queue: "direct",
    });
    const received = estimateWireBytes(response);
    figures.bytesReceived += received;
    bytesThrottle.used(received);
    return response;
  }
}
