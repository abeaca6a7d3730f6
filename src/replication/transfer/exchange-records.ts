import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import {
  ANTI_ENTROPY_MESSAGE_BYTES,
  ANTI_ENTROPY_ROWS_PER_MESSAGE,
  PUSH_ROWS_MIN,
} from "../../core/base/limits.ts";
import { largeBytesOf } from "../../core/records/large-value.ts";
import { equalRecords, recordBytes } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { type Ask, isTooLarge, readWhole } from "../messages/read-whole.ts";
import type { Needs } from "../replica/context.ts";
import { stillOwns } from "../routing/still-owns.ts";
import { hasForeignValue, type Incoming, withOwnValues } from "../values/own-values.ts";
import { allEnded } from "./all-ended.ts";
import {
  decodePullResponse,
  type ExchangeHead,
  encodePull,
  encodePush,
  type PushedRecord,
  TREE_PULL,
  TREE_PUSH,
} from "./record-messages.ts";
import type { TransferParts } from "./transfer-parts.ts";

/** Messages in flight per task of a round, to hide the round trip between regions. */
export const MESSAGES_AT_ONCE = 2;

/** The other side of an exchange, with the header that every request to it carries. */
export interface Peer {
  readonly node: NodeId;
  readonly ask: Ask;
  readonly head: ExchangeHead;
}

/** The peer refused a push because its disk is full. */
export function hasNoSpace(error: unknown): error is PeerError {
  return error instanceof PeerError && error.code === "disk_full";
}

/**
 * Pulls and merges the peer's records for the keys in `pull`, then pushes this node's records for the keys in `push`. A
 * key in both lists is pushed only if the merged record differs from the peer's. Returns the records transferred.
 */
export async function exchangeRecords(
  parts: TransferParts,
  peer: Peer,
  pull: readonly Key[],
  push: readonly Key[],
): Promise<number> {
  /** Keys whose record is now the same on both sides. */
  const settled = new Set<string>();
  // Under the same layout the peer lists only keys that this node owns, but input from a peer is checked anyway.
  const wanted = pull.filter((key) => stillOwns(parts.r, key));
  const rowsAtOnce = parts.rowsThrottle.burst(ANTI_ENTROPY_ROWS_PER_MESSAGE);
  let rows = await inBatches(chunksOf(wanted, rowsAtOnce), (keys) =>
    pullSome(parts, peer, keys, settled),
  );
  const left = push.filter((key) => !settled.has(key.id));
  rows += await inBatches(chunksOf(left, rowsAtOnce), (keys) => pushSome(parts, peer, keys));
  return rows;
}

async function inBatches<T>(
  items: readonly T[],
  act: (item: T) => Promise<number>,
): Promise<number> {
  let sum = 0;
  for (let at = 0; at < items.length; at += MESSAGES_AT_ONCE) {
    const counts = await allEnded(items.slice(at, at + MESSAGES_AT_ONCE).map(act));
    for (const count of counts) sum += count;
  }
  return sum;
}

function chunksOf(keys: readonly Key[], size: number): (readonly Key[])[] {
  const chunks: (readonly Key[])[] = [];
  for (let at = 0; at < keys.length; at += size) chunks.push(keys.slice(at, at + size));
  return chunks;
}

async function pullSome(
  parts: TransferParts,
  peer: Peer,
  keys: readonly Key[],
  settled: Set<string>,
): Promise<number> {
  const { r, figures, rowsThrottle } = parts;
  let pulled = 0;
  let left = keys;
  const merge = (key: Key, theirs: CausalRecord): number => {
    if (!stillOwns(r, key)) return 0;
    const { sequence, changed } = r.replica.merge(key, theirs);
    if (!changed) return sequence;
    pulled++;
    const now = r.store.peek(key);
    if (now.state === "record" && equalRecords(now.record, theirs)) settled.add(key.id);
    return sequence;
  };
  const askedAgain = new Set<Key>();
  await r.store.readAhead.rows(keys, "write", (key) => key);
  while (left.length > 0) {
    const diesMs = r.env.clock.monotonicMs() + r.lifeMs;
    const records = await pullFirst(r, peer, left);
    rowsThrottle.used(records.length);
    const found = records.flatMap((record, i): Incoming[] =>
      record === null ? [] : [{ key: left[i] as Key, record, diesMs }],
    );
    const foreign = found.filter(({ record }) => hasForeignValue(record));
    const complete = found.filter(({ record }) => !hasForeignValue(record));
    await r.scheduler.inSlices("receive-rows", complete, async (slice) => {
      // The keys of records that waited too long may have been reaped since. The next round fetches them again.
      if (r.env.clock.monotonicMs() > diesMs) return;
      await r.store.whenAllDurable(slice.map(({ key, record }) => merge(key, record)));
    });
    left = left.slice(records.length);
    for (const [i, incoming] of foreign.entries()) {
      const isOver = await pullLarge(parts, incoming, merge, askedAgain.has(incoming.key));
      if (isOver && r.env.clock.monotonicMs() <= diesMs) continue;
      // The records have expired while values queued. New ones find here what was fetched.
      askedAgain.add(incoming.key);
      left = [...foreign.slice(isOver ? i + 1 : i).map(({ key }) => key), ...left];
      break;
    }
  }
  figures.rowsReceived += pulled;
  return pulled;
}

/**
 * If the record's large values do not arrive, it is left to the next round and blocks no other record. False if it has
 * expired and is to be pulled again. That try is charged for the bytes: a pause before it could outlast the values.
 */
async function pullLarge(
  { r, figures, bytesThrottle }: TransferParts,
  incoming: Incoming,
  merge: (key: Key, theirs: CausalRecord) => number,
  isLastTry: boolean,
): Promise<boolean> {
  const { key, record } = incoming;
  const bytes = largeBytesOf(record);
  await bytesThrottle.wait();
  try {
    await withOwnValues(r, incoming, "transfer-values", (own) =>
      stillOwns(r, key) ? r.store.whenDurable(merge(key, own)) : undefined,
    );
  } catch (error) {
    if (!(error instanceof PeerError)) throw error;
    r.env.logger.debug("large-record-left", { namespace: key.namespace, error: error.message });
    if (r.env.clock.monotonicMs() < incoming.diesMs) return true;
    if (!isLastTry) return false;
  }
  bytesThrottle.used(bytes);
  figures.bytesReceived += bytes;
  return true;
}

/** Fetches the peer's records for as many of the first keys as fit in one response. */
async function pullFirst(
  r: Needs<"env">,
  { node, ask, head }: Peer,
  keys: readonly Key[],
): Promise<readonly (CausalRecord | null)[]> {
  try {
    const response = await ask(TREE_PULL, encodePull(head, keys));
    return decodePullResponse(r.env.hasher, response, node, keys.length);
  } catch (error) {
    if (!isTooLarge(error)) throw error;
  }
  // The oversized record must be the first one: the peer adds no other record that exceeds the message size.
  const key = keys[0] as Key;
  const response = await readWhole(r.env.hasher, node, head.layoutVersion, key, ask);
  if (response === null) {
    r.env.logger.warn("large-record-left", { namespace: key.namespace, key: key.text });
  }
  return [response?.record ?? null];
}

async function pushSome(
  { r, figures, bytesThrottle, rowsThrottle }: TransferParts,
  peer: Peer,
  keys: readonly Key[],
): Promise<number> {
  let pushed = 0;
  let at = 0;
  await r.store.readAhead.rows(keys, "read", (key) => key);
  while (at < keys.length) {
    // Throttle before reading the rows: during a long wait, a record held in memory may be reaped everywhere else.
    await bytesThrottle.wait();
    await rowsThrottle.wait();
    const records: PushedRecord[] = [];
    let bytes = 0;
    const sequences: number[] = [];
    await r.scheduler.run("send-rows", (rows) => {
      for (; at < keys.length && records.length < Math.max(rows, PUSH_ROWS_MIN); at++) {
        const key = keys[at] as Key;
        const found = r.store.peek(key);
        if (found.state !== "record") continue;
        bytes += recordBytes(found.record);
        if (records.length > 0 && bytes > ANTI_ENTROPY_MESSAGE_BYTES) break;
        r.underWay.keep(found.record, r.env.clock.monotonicMs() + r.lifeMs);
        sequences.push(found.sequence);
        records.push({ key, record: found.record });
      }
    });
    if (records.length === 0) break;
    // Never send a record before it is durable.
    await r.store.whenAllDurable(sequences);
    const largeBytes = records.reduce((sum, { record }) => sum + largeBytesOf(record), 0);
    try {
      await peer.ask(TREE_PUSH, encodePush(peer.head, records), largeBytes);
    } catch (error) {
      // A single oversized record. The peer will pull it in parts in a round of its own.
      if (isTooLarge(error)) continue;
      // Later rounds push the rest. Aborting here would keep this node from ever pulling what only the peer has.
      if (hasNoSpace(error)) break;
      throw error;
    }
    rowsThrottle.used(records.length);
    pushed += records.length;
  }
  figures.rowsSent += pushed;
  return pushed;
}
