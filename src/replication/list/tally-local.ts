/** Sums up this node's rows in a range of keys, shard by shard (docs/internals/counting.md). */

import { keyBefore } from "../../core/base/bytes.ts";
import type { NamespaceId } from "../../core/base/ids.ts";
import { hashOf, partitionOf, RING_POSITIONS } from "../../core/base/key.ts";
import { SCAN_SLICE_ROWS, TALLY_BYTES_MAX, TALLY_ROWS } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import { ByteWriter } from "../../core/encoding/byte-writer.ts";
import { isPending } from "../../core/intents/pending-rows.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import { resolve } from "../../core/records/conflict.ts";
import { sumOf } from "../../core/records/counter.ts";
import { newestStamp } from "../../core/records/record.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { nextTurn } from "../../env/worker.ts";
import type { PlacedRow } from "../../storage/contract/record-store.ts";
import { checkedLayout } from "../messages/declaration.ts";
import type { ShardTally, TallyMessage, TallyResponse } from "../messages/tally-message.ts";
import { READ_AHEAD_SHARE } from "../messages/travel-time.ts";
import type { Needs } from "../replica/context.ts";
import { type DeadRowDeps, deadFromMs, mayCountForRow, readSlice } from "../replica/dead-rows.ts";
import type { ScanRange } from "../replica/dead-runs.ts";
import { noteUnreadable } from "../replica/rows.ts";
import { becomesDurable, readAheadOf } from "./scan-local.ts";

type Deps = DeadRowDeps & Needs<"membership">;

/** The keys and heads of a usual tally. A shard's buffer begins with its share, because growing it is slow. */
const USUAL_BYTES = 128 * TALLY_ROWS;

/**
 * Yields between slices, as a scan does.
 * @throws PeerError refused `overloaded` if the rows cannot be read ahead in time
 */
export async function tallyLocal(
  r: Deps,
  message: TallyMessage,
  timeoutMs: number,
): Promise<TallyResponse> {
  const readByMs = r.env.clock.monotonicMs() + timeoutMs * READ_AHEAD_SHARE;
  const { namespace, start, end, atMs } = message;
  const tallies = new Tallies(r, message);
  let range: ScanRange = { namespace, start, end, reverse: false };
  let rebuilding = false;
  let work = 0;
  for (;;) {
    const request = { ...range, limit: Math.min(SCAN_SLICE_ROWS, message.limit), deadAtMs: atMs };
    if (r.store.readAhead.isActive) await readAheadOf(r, request, readByMs);
    rebuilding ||= !r.may.countForScans || !r.may.countForNamespace(namespace);
    const slice = readSlice(r, request);
    // Before any wait: a row that is recovered meanwhile is not the one that was read.
    const areTrusted = slice.rows.map(({ keyBytes }) => mayCountForRow(r, namespace, keyBytes));
    if (!r.store.isDurable(slice.sequence) && !(await becomesDurable(r, slice.sequence))) continue;
    for (const [at, row] of slice.rows.entries()) tallies.add(row, areTrusted[at] === true);
    if (slice.rest === null) return { shards: tallies.finish(), lastKey: null, rebuilding };
    range = slice.rest;
    work += slice.work;
    const isFull = work >= message.limit || tallies.bytes >= TALLY_BYTES_MAX;
    const lastKey = isFull ? lastKeyBefore(range.start, slice.rows) : null;
    if (lastKey !== null) return { shards: tallies.finish(), lastKey, rebuilding };
    await nextTurn(r.env.clock);
  }
}

/**
 * The key after which a count continues. The rest may begin at the first key of a dead run, which no cursor can
 * express. Then it is the slice's last row, or null if it has none.
 */
function lastKeyBefore(rest: Uint8Array, rows: readonly PlacedRow[]): Uint8Array | null {
  return keyBefore(rest) ?? rows.at(-1)?.keyBytes ?? null;
}

interface OpenTally {
  live: number;
  isDecided: boolean;
  /** Hashed at the end, because one long hash is much cheaper than many short ones. */
  readonly rows: ByteWriter;
}

class Tallies {
  /** Of the keys and heads that are kept. */
  bytes = 0;
  readonly #r: Deps;
  readonly #message: TallyMessage;
  readonly #kind: NamespaceEntry["kind"];
  readonly #partitions: number;
  readonly #shards = new Map<number, OpenTally>();

  constructor(r: Deps, message: TallyMessage) {
    const layout = checkedLayout(r);
    this.#r = r;
    this.#message = message;
    this.#kind = layout.namespaceById(message.namespace as NamespaceId)?.kind;
    this.#partitions = layout.partitions;
  }

  /** REQUIRES: the rows come in key order. */
  add(row: PlacedRow, isTrusted: boolean): void {
    const { namespace, keyBytes } = row;
    if (row.state === "unknown") {
      noteUnreadable(this.#r, row);
      // Its position may be what is damaged.
      const hash = hashOf(this.#r.env.hasher, namespace, keyBytes);
      this.#shardOf(partitionOf(hash, this.#partitions)).isDecided = false;
      return;
    }
    const record = isTrusted ? orNull(() => decodeHead(row.head)) : null;
    const verdict = record === null ? "undecided" : verdictOf(record, this.#kind, this.#message);
    if (verdict === "dead") return;
    const shard = this.#shardOf(Math.floor((row.position / RING_POSITIONS) * this.#partitions));
    if (verdict === "undecided") shard.isDecided = false;
    if (verdict === "live") shard.live++;
    shard.rows.varint(keyBytes.length);
    shard.rows.bytes(keyBytes);
    shard.rows.varint(row.head.length);
    shard.rows.bytes(row.head);
    this.bytes += keyBytes.length + row.head.length;
  }

  finish(): ShardTally[] {
    const { hasher } = this.#r.env;
    return Array.from(this.#shards, ([partition, { live, isDecided, rows }]) => ({
      partition,
      live,
      digest: isDecided ? hasher.hash128(rows.finish()) : null,
    }));
  }

  #shardOf(partition: number): OpenTally {
    let shard = this.#shards.get(partition);
    if (shard === undefined) {
      shard = { live: 0, isDecided: true, rows: new ByteWriter(USUAL_BYTES / this.#partitions) };
      this.#shards.set(partition, shard);
    }
    return shard;
  }
}

/**
 * What a list would say of the key, if all owners that it scans had this record.
 *
 * - `dead`: the record has no value, so it cannot give the key one in any merge.
 * - `hidden`: it has a value, but the conflict policy chooses a tombstone or an expired sibling.
 */
function verdictOf(
  record: CausalRecord,
  kind: NamespaceEntry["kind"],
  { atMs, conflict }: TallyMessage,
): "live" | "hidden" | "dead" | "undecided" {
  if (kind === "atomic" && isPending(record)) return "undecided";
  if (deadFromMs(record) <= atMs) return "dead";
  if (kind === "counters") {
    // The coordinator reads a counter at its own time, or as late as the record's newest stamp.
    const latestMs = Math.max(atMs, newestStamp(record) / 1000);
    return sumOf(record, latestMs) === null ? "undecided" : "live";
  }
  // Equal records outvote no sibling, whatever their number.
  const terms = { record, responses: [record], owners: 1, policy: conflict, nowMs: atMs };
  return resolve(terms).chosen.length > 0 ? "live" : "hidden";
}
