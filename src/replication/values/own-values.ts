/**
 * Fetches the large values of a peer's record into local files before the record is merged. Messages therefore stay
 * small, and the receiver controls the rate.
 */

import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { isBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { LARGE_VALUE_BYTES, PIECE_BYTES } from "../../core/base/limits.ts";
import { equalDots } from "../../core/records/context.ts";
import type { CausalRecord, LargeValue, Sibling } from "../../core/records/version.ts";
import { OpenFilesError } from "../../env/files.ts";
import { within } from "../../env/worker.ts";
import {
  isBackground,
  type PiecePriority,
  type TakenValue,
  type ValueWriter,
} from "../../storage/contract/large-values.ts";
import { badMessage } from "../messages/data-messages.ts";
import type { Needs } from "../replica/context.ts";
import type { PutContent } from "../replica/requests.ts";
import { IncomingValue } from "./incoming-value.ts";
import { beginRelay, type PushDeps } from "./pushing-writer.ts";

type Deps = Needs<"channel" | "counters" | "env" | "lifeMs" | "membership" | "store" | "underWay">;

/** Nothing was stored. Another node may be able to fetch it. */
export const VALUE_NOT_FETCHED = "value_not_fetched";

/** A record as it came from another node. */
export interface Incoming {
  readonly key: Key;
  readonly record: CausalRecord;
  /** The monotonic time after which it must not be merged. See MessageContext. */
  readonly diesMs: number;
}

/**
 * False for nearly all records. True also for a large value that has arrived whole, which needs a file: rows that 0.1.0
 * wrote hold it inline, and 0.8.0 sends it so to a peer whose member entry it lacks.
 */
export function hasForeignValue({ siblings }: CausalRecord): boolean {
  for (const { value } of siblings) {
    if (value === null) continue;
    if (isBytes(value) ? value.length > LARGE_VALUE_BYTES : value.node !== null) return true;
  }
  return false;
}

/**
 * Fetches the missing values and calls `act` with a record whose values are all local. They are held until `act` has
 * finished. `act` must check ownership again, as the layout may have changed. @throws PeerError, also when the record
 * has expired; DiskFullError
 */
export async function withOwnValues<T>(
  r: Deps,
  { key, record, diesMs }: Incoming,
  priority: PiecePriority,
  act: (own: CausalRecord) => T | Promise<T>,
): Promise<T> {
  const own: OwnValue[] = [];
  let isMerged = false;
  try {
    for (const sibling of record.siblings)
      own.push(await ownValueOf(r, key, sibling, diesMs, priority));
    // An expired record must not be merged: the key may have been reaped everywhere since.
    if (r.env.clock.monotonicMs() > diesMs) throw expiredInTransfer();
    const siblings = record.siblings.map((sibling, i) => ({
      ...sibling,
      value: own[i]?.value ?? sibling.value,
    }));
    const result = await act({ context: record.context, siblings });
    isMerged = true;
    return result;
  } finally {
    for (const { release } of own) release(isMerged);
  }
}

function expiredInTransfer(): PeerError {
  return new PeerError("refused", "expired", "The record expired while its values were fetched");
}

interface OwnValue {
  readonly value: Sibling["value"];
  readonly release: (isMerged: boolean) => void;
}

function nothing(): void {
  // A value in memory needs no release.
}

async function ownValueOf(
  r: Deps,
  key: Key,
  sibling: Sibling,
  diesMs: number,
  priority: PiecePriority,
): Promise<OwnValue> {
  const { value, dot } = sibling;
  if (value === null) return { value, release: nothing };
  const isSmall = isBytes(value) && value.length <= LARGE_VALUE_BYTES;
  if (isSmall) return { value, release: nothing };
  if (!isBytes(value) && value.node === null) return heldHere(r, value);
  for (;;) {
    const here = valueHere(r, key, sibling);
    if (here !== null) return isBytes(here) ? { value: here, release: nothing } : heldHere(r, here);
    const other = r.underWay.arriving(dot);
    if (other === null) break;
    // The other transfer may have a later deadline.
    const { clock } = r.env;
    await within(clock, diesMs - clock.monotonicMs(), other.ended);
    if (clock.monotonicMs() >= diesMs) throw expiredInTransfer();
  }
  const begin = (): ValueWriter => r.store.values.begin(key, priority);
  // Background pieces may queue until their record has expired. The value then waits here for the record's next try.
  const endMs = isBackground(priority) ? Number.POSITIVE_INFINITY : diesMs;
  const take = isBytes(value)
    ? takeWhole(begin(), value)
    : fetchValue(r, begin, sibling, value, endMs, priority);
  const taken = await r.underWay.takeIn(dot, take);
  return {
    value: taken.value,
    release: (isMerged) => r.underWay.arrived(dot, isMerged, r.env.clock.monotonicMs() + r.lifeMs),
  };
}

function heldHere(r: Deps, value: LargeValue): OwnValue {
  return { value, release: r.store.values.hold(value) };
}

/**
 * The value if this node already has it, in a row or a hint of the key or freshly fetched. REQUIRES: the caller holds
 * it within this event-loop turn.
 */
export function valueHere(
  r: Needs<"store" | "underWay">,
  key: Key,
  { dot, valueHash }: Pick<Sibling, "dot" | "valueHash">,
): Uint8Array | LargeValue | null {
  const arrived = r.underWay.arriving(dot)?.taken;
  if (arrived !== undefined && arrived !== null) return arrived.value;
  const stored = r.store.read(key);
  const records = stored.state === "record" ? [stored.record] : [];
  for (const side of r.store.sideRowsOf(key))
    if (side.state === "record") records.push(side.record);
  for (const { siblings } of records) {
    for (const { value, ...other } of siblings) {
      const isSame = other.valueHash.hi === valueHash.hi && other.valueHash.lo === valueHash.lo;
      if (value !== null && isSame && equalDots(other.dot, dot)) return value;
    }
  }
  return null;
}

/** As hasForeignValue, for the value of a forwarded put. */
export function isForeignGiven(given: PutContent["value"]): boolean {
  return isBytes(given) ? given.length > LARGE_VALUE_BYTES : given.value.node !== null;
}

/** Stores the value of a forwarded put locally. REQUIRES: isForeignGiven. @throws PeerError, DiskFullError */
export function takeGiven(
  r: Deps & PushDeps,
  key: Key,
  given: PutContent["value"],
  endMs: number,
): Promise<TakenValue> {
  if (isBytes(given)) return takeWhole(r.store.values.begin(key, "replica"), given);
  return fetchValue(r, () => beginRelay(r, key), given, given.value, endMs, "replica");
}

async function takeWhole(writer: ValueWriter, value: Uint8Array): Promise<TakenValue> {
  try {
    for (let at = 0; at < value.length; at += PIECE_BYTES) {
      await writer.write(value.subarray(at, at + PIECE_BYTES));
    }
    return await writer.end();
  } catch (error) {
    writer.abandon();
    throw notStored(error);
  }
}

/** Fetches the part of the value that its holder has not pushed. @throws PeerError, DiskFullError */
async function fetchValue(
  r: Deps,
  begin: () => ValueWriter,
  { valueBytes, valueHash }: Pick<Sibling, "valueBytes" | "valueHash">,
  { node, name }: LargeValue,
  endMs: number,
  priority: PiecePriority,
): Promise<TakenValue> {
  if (node === null) throw new Error("Cannot fetch a value that is already local");
  let incoming = r.underWay.receiving(node, name);
  if (incoming?.isClaimable !== true) {
    incoming = new IncomingValue(r, node, name, begin(), isBackground(priority));
    r.underWay.beginReceiving(node, name, incoming);
  }
  let taken: TakenValue;
  try {
    taken = await incoming.claim(valueBytes, endMs);
  } catch (error) {
    r.counters.largeFetchesFailed++;
    throw error instanceof PeerError ? notFetched(node, error) : notStored(error);
  } finally {
    r.underWay.endReceiving(node, name, incoming);
  }
  r.counters.largeFetches++;
  const { hi, lo } = taken.valueHash;
  if (taken.valueBytes === valueBytes && hi === valueHash.hi && lo === valueHash.lo) return taken;
  taken.release();
  throw badMessage("record: a value does not match its hash");
}

/** Without a file descriptor the value cannot be fetched for now. Returns any other error unchanged. */
function notStored(cause: unknown): unknown {
  if (!(cause instanceof OpenFilesError)) return cause;
  const message = `Cannot store a large value: ${cause.message}`;
  return new PeerError("refused", VALUE_NOT_FETCHED, message, { cause });
}

/** Replaces the other node's error code, which the record's sender would take for this node's own. */
function notFetched(node: NodeId, cause: PeerError): PeerError {
  const message = `Cannot fetch a large value from node ${node}: ${cause.message}`;
  return new PeerError("refused", VALUE_NOT_FETCHED, message, { cause });
}
