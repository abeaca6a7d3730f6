/** Responds to the anti-entropy rounds of peers. */

import {
  type MessageHandlers,
  PeerError,
  type WireFields,
} from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import {
  ANTI_ENTROPY_MESSAGE_BYTES,
  ANTI_ENTROPY_RANGE_ROWS_MAX,
  ANTI_ENTROPY_RESPONSES_MAX,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { hasUsedPartitionKeys } from "../../core/layout/namespace-partition-key.ts";
import { recordBytes } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { DiskFullError } from "../../env/disk.ts";
import { nextTurn } from "../../env/worker.ts";
import { digestToBytes } from "../../storage/contract/row-digest.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import { badMessage } from "../messages/data-messages.ts";
import { checkedLayout, type Guard } from "../messages/declaration.ts";
import { tooOld } from "../messages/refusals.ts";
import { committed, keyOf } from "../replica/rows.ts";
import { routeOf } from "../routing/route.ts";
import {
  type ExchangeHead,
  encodePullResponse,
  type PullMessage,
  type PushedRecord,
  type PushMessage,
  TREE_PULL,
  TREE_PUSH,
} from "../transfer/record-messages.ts";
import { refuseIfStopping } from "../transfer/transfer-parts.ts";
import { hasForeignValue, withOwnValues } from "../values/own-values.ts";
import {
  type PolicyRoots,
  type RootsMessage,
  type RowsItem,
  type RowsMessage,
  type RowsResponseItem,
  SHORT_BYTES,
  type SumsItem,
  type SumsMessage,
  TREE_ROOTS,
  TREE_ROWS,
  TREE_SUMS,
} from "./exchange-messages.ts";
import { areCompared, type RoundParts } from "./round-parts.ts";
import {
  ALL_PARTS,
  childSums,
  differenceMask,
  partSums,
  type RangeRow,
  rowsToCompare,
  type ScanCount,
  shortDigests,
} from "./tree-ranges.ts";

type ExchangeKind = "treeRoots" | "treeSums" | "treeRows" | "treePull" | "treePush";

/** The most keys that one response lists. The next round finds the rest. */
const EXTRA_KEYS_MAX = 4096;
const NO_DIFFERENCE: Readonly<Record<RowsItem["kind"], RowsResponseItem>> = {
  sums: { kind: "sums", mask: 0 },
  rows: { kind: "rows", missing: [], extra: [] },
};
const SPLIT: RowsResponseItem = { kind: "sums", mask: ALL_PARTS };

export class ExchangeResponder {
  readonly #r: RoundParts["r"];
  readonly #trees: Trees;
  readonly #parts: RoundParts;
  #inFlight = 0;

  constructor(parts: RoundParts) {
    this.#r = parts.r;
    this.#trees = parts.trees;
    this.#parts = parts;
  }

  handlers(guard: Guard): MessageHandlers {
    return [
      guard.serve(TREE_ROOTS, (message, { from }) =>
        this.#limited("treeRoots", message, from, (layout) => this.#roots(message, from, layout)),
      ),
      guard.serve(TREE_SUMS, (message, { from }) =>
        this.#limited("treeSums", message, from, (layout) => this.#sums(message, from, layout)),
      ),
      guard.serve(TREE_ROWS, (message, { from }) =>
        this.#limited("treeRows", message, from, (layout) => this.#rows(message, from, layout)),
      ),
      guard.serveEncoded(TREE_PULL, (message, { from }) =>
        this.#limited("treePull", message, from, () => this.#pull(message)),
      ),
      guard.serve(TREE_PUSH, (message, { from, diesMs }) =>
        this.#limited("treePush", message, from, (layout) => this.#push(message, diesMs, layout)),
      ),
    ];
  }

  /** Responds unless this node is busy or has another secret. @throws PeerError */
  async #limited<T>(
    kind: ExchangeKind,
    head: ExchangeHead,
    from: NodeId,
    respond: (layout: ActiveLayout) => Promise<T>,
  ): Promise<T> {
    const { keyId, busy } = this.#parts;
    // Records carry no digests, so a rebalance can transfer them while the secret is being rotated.
    const isTransfer = kind === "treePull" || kind === "treePush";
    if (head.keyId !== keyId && !isTransfer) {
      throw new PeerError("refused", "other_key", "This node keys its digests with another secret");
    }
    refuseIfStopping(this.#parts);
    if (this.#inFlight >= ANTI_ENTROPY_RESPONSES_MAX) {
      throw new PeerError("refused", "overloaded", "Too many concurrent anti-entropy requests");
    }
    const begins = kind === "treeRoots" || kind === "treeRows";
    if (begins && busy.refuses(from)) {
      throw new PeerError("refused", "overloaded", "Rows are being exchanged with another peer");
    }
    // A rebalance pulls records without comparing first. Such pulls must not block the rounds of other peers.
    if (kind === "treeRows" || (isTransfer && busy.other === from)) busy.noteMessageFrom(from);
    this.#inFlight++;
    try {
      return await respond(checkedLayout(this.#r));
    } finally {
      this.#inFlight--;
    }
  }

  async #roots(
    { policies }: RootsMessage,
    from: NodeId,
    layout: ActiveLayout,
  ): Promise<number[][]> {
    const differing: number[][] = [];
    for (const policy of policies) {
      if (differing.length > 0) await nextTurn(this.#r.env.clock);
      differing.push(await committed(this.#r, () => this.#differingRoots(policy, from, layout)));
    }
    return differing;
  }

  #differingRoots(asked: PolicyRoots, from: NodeId, layout: ActiveLayout): number[] {
    const { policy, partitions, roots } = asked;
    return partitions.filter((partition, i) => {
      if (!this.#isComparable(layout, policy, partition, from)) return false;
      const mine = digestToBytes(this.#trees.root(policy, partition));
      return mine.some((byte, at) => byte !== roots[i * mine.length + at]);
    });
  }

  #sums({ policy, items }: SumsMessage, from: NodeId, layout: ActiveLayout): Promise<number[]> {
    const sumsBytes = (this.#trees.shape?.fanOut ?? 0) * SHORT_BYTES;
    if (items.some(({ sums }) => sums.length !== sumsBytes))
      throw badMessage("sums: expected one per child");
    const mask = ({ partition, group, sums }: SumsItem): number =>
      this.#isComparable(layout, policy, partition, from)
        ? differenceMask(childSums(this.#trees, policy, partition, group), sums)
        : 0;
    return committed(this.#r, () => items.map(mask));
  }

  async #rows(
    { policy, items }: RowsMessage,
    from: NodeId,
    layout: ActiveLayout,
  ): Promise<RowsResponseItem[]> {
    const { shape } = this.#trees;
    if (shape === null) return [];
    if (items.some(({ bits }) => bits < shape.partitionBits))
      throw badMessage("range: larger than a shard");
    const responses: RowsResponseItem[] = [];
    const scanned: ScanCount = { rows: 0 };
    let keys = 0;
    for (const item of items) {
      const partition = shape.partitionOf(shape.hashAt(item.from));
      let response = NO_DIFFERENCE[item.kind];
      if (this.#isShared(layout, policy, partition, from)) {
        // Versions without partition keys cannot read a mask in response to a list.
        const maySplit = item.kind === "sums" || hasUsedPartitionKeys(layout.document);
        const rows = await rowsToCompare(this.#r, this.#trees, policy, item, scanned, maySplit);
        response = rows === null ? SPLIT : this.#compareRows(item, rows, EXTRA_KEYS_MAX - keys);
      }
      responses.push(response);
      if (response.kind === "rows") keys += response.extra.length;
      // Let other work run. The peer requests the remaining ranges again.
      if (this.#parts.isStopping()) break;
      if (scanned.rows >= ANTI_ENTROPY_RANGE_ROWS_MAX || keys >= EXTRA_KEYS_MAX) break;
    }
    return responses;
  }

  #compareRows(item: RowsItem, rows: readonly RangeRow[], keysMax: number): RowsResponseItem {
    if (item.kind === "sums") {
      return { kind: "sums", mask: differenceMask(partSums(item, rows), item.digests) };
    }
    const theirs = new Map<string, number>();
    for (let at = 0; at < item.digests.length; at += SHORT_BYTES) {
      theirs.set(textOf(item.digests, at), at / SHORT_BYTES);
    }
    const mine = shortDigests(rows.map((row) => row.digest));
    const extra = rows.filter((_, i) => !theirs.delete(textOf(mine, i * SHORT_BYTES)));
    const keys = extra
      .slice(0, keysMax)
      .map((row) => keyOf(this.#r, row.namespace, row.keyBytes))
      .filter((key) => key !== null);
    return { kind: "rows", missing: [...theirs.values()], extra: keys };
  }

  async #pull({ keys }: PullMessage): Promise<WireFields> {
    const { store } = this.#r;
    await store.readAhead.rows(keys, "read", (key) => key);
    const records: (CausalRecord | null)[] = [];
    let bytes = 0;
    while (records.length < keys.length && bytes <= ANTI_ENTROPY_MESSAGE_BYTES) {
      const slice = await this.#r.scheduler.run("send-rows", (rows) => {
        refuseIfStopping(this.#parts);
        const some = keys.slice(records.length, records.length + rows);
        return committed(this.#r, () => this.#read(some, bytes, records.length === 0));
      });
      records.push(...slice.records);
      bytes = slice.bytes;
    }
    this.#parts.figures.rowsSent += records.length;
    return encodePullResponse(records);
  }

  /** Stops before the record that takes a response of `bytesBefore` over its limit, unless that is its first. */
  #read(
    keys: readonly Key[],
    bytesBefore: number,
    isFirstSlice: boolean,
  ): { readonly records: readonly (CausalRecord | null)[]; readonly bytes: number } {
    const { env, store, underWay, lifeMs } = this.#r;
    const records: (CausalRecord | null)[] = [];
    let bytes = bytesBefore;
    for (const key of keys) {
      const stored = store.peek(key);
      const record = stored.state === "record" ? stored.record : null;
      // Large values count in full, because the requester fetches them before it merges any of these records.
      if (record !== null) bytes += recordBytes(record);
      const isFirst = isFirstSlice && records.length === 0;
      if (!isFirst && bytes > ANTI_ENTROPY_MESSAGE_BYTES) break;
      if (record !== null) underWay.keep(record, env.clock.monotonicMs() + lifeMs);
      records.push(record);
    }
    return { records, bytes };
  }

  async #push({ records }: PushMessage, diesMs: number, layout: ActiveLayout): Promise<number> {
    this.#mayMerge(records, layout);
    const foreign = records.filter(({ record }) => hasForeignValue(record));
    const others = foreign.length === 0 ? records : records.filter((one) => !foreign.includes(one));
    let stored = 0;
    await this.#r.store.readAhead.rows(others, "write", ({ key }) => key);
    try {
      await this.#r.scheduler.inSlices("receive-rows", others, async (slice, before) => {
        if (stored < before) return;
        refuseIfStopping(this.#parts);
        // While the slice waited, its keys may have been reaped, or have moved to other owners.
        if (this.#r.env.clock.monotonicMs() > diesMs) {
          throw tooOld();
        }
        this.#mayMerge(slice, this.#r.membership.layout() ?? layout);
        stored += await this.#merge(slice);
      });
      for (const { key, record } of foreign) {
        if (stored < others.length) break;
        stored += await withOwnValues(
          this.#r,
          { key, record, diesMs },
          "transfer-values",
          (own) => {
            this.#mayMerge([{ key }], this.#r.membership.layout() ?? layout);
            return this.#merge([{ key, record: own }]);
          },
        );
      }
    } catch (error) {
      if (!(error instanceof DiskFullError) || stored === 0) throw error;
    }
    return stored;
  }

  /** @throws PeerError */
  #mayMerge(records: readonly Pick<PushedRecord, "key">[], layout: ActiveLayout): void {
    if (this.#r.membership.refusesWrites()) {
      throw new PeerError("refused", "not_formed", "No writes until the layout is final");
    }
    for (const { key } of records) {
      const route = routeOf(layout, key);
      // With equal layout versions, a namespace can be unknown only because a full disk could not store it.
      if (route === undefined) throw new DiskFullError("no space for the layout");
      if (!route.owners.all.includes(this.#r.self)) {
        throw new PeerError("refused", "not_home", "This node does not own a pushed record");
      }
    }
  }

  /** Returns how many records fitted on the disk. @throws DiskFullError if none did. */
  async #merge(records: readonly PushedRecord[]): Promise<number> {
    const { store, replica } = this.#r;
    const sequences: number[] = [];
    const changes: number[] = [];
    try {
      for (const { key, record } of records) {
        const { sequence, changed } = replica.merge(key, record);
        sequences.push(sequence);
        if (!changed) continue;
        changes.push(sequence);
        this.#parts.figures.rowsReceived++;
      }
      await store.whenAllDurable(sequences);
    } catch (error) {
      // A large batch, or one with deletes, spans several commits, and some of them may have succeeded.
      const stored = changes.filter((sequence) => !store.isRolledBack(sequence));
      if (!(error instanceof DiskFullError) || stored.length === 0) throw error;
      await store.whenAllDurable(stored);
      return stored.length;
    }
    return records.length;
  }

  /** Both nodes serve reads of the shard, and the local tree is built. */
  #isComparable(layout: ActiveLayout, policy: string, partition: number, from: NodeId): boolean {
    return this.#isShared(layout, policy, partition, from) && this.#trees.isBuilt(partition);
  }

  #isShared(layout: ActiveLayout, policy: string, partition: number, from: NodeId): boolean {
    // The name comes from a peer, so inherited properties such as "constructor" must not match.
    if (!Object.hasOwn(layout.document.policies, policy) || partition >= layout.partitions)
      return false;
    return areCompared(layout.owners(policy, partition as PartitionId), this.#r.self, from);
  }
}

function textOf(bytes: Uint8Array, at: number): string {
  let text = "";
  for (let i = at; i < at + SHORT_BYTES; i++) text += String.fromCharCode(bytes[i] as number);
  return text;
}
