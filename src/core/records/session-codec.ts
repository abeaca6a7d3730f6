/**
 * Encodes a session as the payload of the Gyre-Session header (grammar and example in
 * docs/internals/protocol/tokens.md). Each actor is written once, because a session's keys mostly share a few
 * coordinators.
 *
 * The format has nothing after the entries, so holders and evictions are written as entries too. The entries are
 * grouped by their holders, and each group begins with a marker: an entry with a reserved hash, whose dots hold the
 * group's filter of evicted keys.
 *
 * A client may still hold a token that a release up to 0.5.0 has written. Those added entries at the front, where an
 * entry is not taken to be on a majority, and evicted from the end without a trace.
 */

import { byteString } from "../base/bytes.ts";
import type { ActorId } from "../base/ids.ts";
import { EPOCH_MAX, SESSION_BYTES_MAX, SESSION_LIFE_MS, STAMP_MAX } from "../base/limits.ts";
import { ByteReader } from "../encoding/byte-reader.ts";
import { ByteWriter } from "../encoding/byte-writer.ts";
import { validateContext } from "./context.ts";
import {
  NEW_SESSION,
  type Session,
  type SessionEntry,
  type SessionTime,
  withOneEvicted,
  withoutOld,
} from "./session.ts";
import {
  type EvictedKeys,
  type Evictions,
  everyKey,
  FILTER_WORDS,
  type Holders,
  withEvicted,
} from "./session-evictions.ts";
import type { Dot } from "./version.ts";

/** An entry or a marker. */
type Slot = Omit<SessionEntry, "holders">;

const ACTOR_BYTES = 16;
/** Replaces the issue time when the wall clock is unconfirmed. The session's idle time then cannot be measured. */
const TIME_UNKNOWN = 0;
/** Only releases up to 0.5.0 have filled the last one, so a token that has it may have lost entries. */
const SLOTS_MAX = 64;
/** The same for bytes: only those releases have written more, up to SESSION_BYTES_MAX. */
export const PAYLOAD_BYTES_MAX = SESSION_BYTES_MAX - 1024;

/** The groups of a token, in order. The low half of a marker's hash is the index here. */
const GROUPS: readonly Holders[] = ["owner", "any", "majority"];
/** The high half of a marker's hash: "gyre". */
const MARKER_HI = 0x6779_7265;
const MARKER_ACTOR = "\0".repeat(ACTOR_BYTES) as ActorId;
/** The epochs below it are the indexes of the filter's words. */
const AGE_EPOCH = FILTER_WORDS;

/** Evicts entries until the rest fits in PAYLOAD_BYTES_MAX. */
export function encodeSession(session: Session, time: SessionTime): Uint8Array {
  for (let kept = session; ; kept = withOneEvicted(kept)) {
    const bytes = encodeSlots(slotsOf(kept, time.nowMs), kept, time);
    if (bytes.length <= PAYLOAD_BYTES_MAX) return bytes;
  }
}

function slotsOf({ entries, evictions, moved }: Session, nowMs: number): Slot[] {
  const slots: Slot[] = [];
  for (const [lo, holders] of GROUPS.entries()) {
    const group = entries.filter((entry) => entry.holders === holders);
    const evicted = evictions[holders];
    if (group.length === 0 && evicted === undefined) continue;
    slots.push({
      hash: { hi: MARKER_HI, lo },
      usedAtMs: nowMs,
      goneFromMs: holders === "owner" ? moved : null,
      dots: evicted === undefined ? [] : dotsOfFilter(evicted, nowMs),
    });
    slots.push(...group);
  }
  return slots;
}

function dotsOfFilter({ words, usedAtMs }: EvictedKeys, nowMs: number): Dot[] {
  const dots = words.map((counter, epoch) => ({ actor: MARKER_ACTOR, epoch, counter }));
  dots.push({ actor: MARKER_ACTOR, epoch: AGE_EPOCH, counter: 1 + nowMs - usedAtMs });
  return dots.filter(({ counter }) => counter !== 0);
}

function filterOfMarker(marker: Slot): EvictedKeys {
  const words = new Array<number>(FILTER_WORDS).fill(0);
  let { usedAtMs } = marker;
  for (const { epoch, counter } of marker.dots) {
    if (epoch < FILTER_WORDS) words[epoch] = counter;
    else usedAtMs -= counter - 1;
  }
  return { words, usedAtMs };
}

function encodeSlots(slots: readonly Slot[], session: Session, time: SessionTime): Uint8Array {
  const actors = new Map<ActorId, number>();
  for (const { dots } of slots) {
    for (const { actor } of dots) if (!actors.has(actor)) actors.set(actor, actors.size);
  }
  const writer = new ByteWriter(32 + ACTOR_BYTES * actors.size + 24 * slots.length);
  writer.varint(time.confirmedMs ?? TIME_UNKNOWN);
  writer.varint(session.newestStamp);
  writer.varint(actors.size);
  for (const actor of actors.keys()) writer.byteString(actor);
  writer.varint(slots.length);
  for (const { hash, usedAtMs, goneFromMs, dots } of slots) {
    writer.u32(hash.hi);
    writer.u32(hash.lo);
    writer.varint(time.nowMs - usedAtMs);
    writer.varint(goneFromMs === null ? 0 : Math.ceil(goneFromMs) + 1);
    writer.varint(dots.length);
    for (const { actor, epoch, counter } of dots) {
      writer.varint(actors.get(actor) as number);
      writer.varint(epoch);
      writer.varint(counter);
    }
  }
  return writer.finish();
}

/** Drops expired entries. @throws FormatError unless the bytes are a session of this version. */
export function decodeSession(bytes: Uint8Array, { nowMs, confirmedMs }: SessionTime): Session {
  const reader = new ByteReader(bytes);
  const restedMs = restOf(reader.varint(), confirmedMs);
  const issuedMs = nowMs - restedMs;
  const newestStamp = reader.varint(STAMP_MAX);
  const actors: ActorId[] = [];
  for (let left = reader.varint(bytes.length / ACTOR_BYTES); left > 0; left--) {
    actors.push(byteString(reader.bytes(ACTOR_BYTES)) as ActorId);
  }
  const slots: Slot[] = [];
  for (let left = reader.varint(SLOTS_MAX); left > 0; left--) {
    slots.push(decodeSlot(reader, issuedMs, actors));
  }
  reader.expectEnd();
  if (restedMs > SESSION_LIFE_MS) return NEW_SESSION;
  const mayBeCut = slots.length === SLOTS_MAX || bytes.length > PAYLOAD_BYTES_MAX;
  const groups = readGroups(slots, mayBeCut ? everyKey(issuedMs) : null);
  return withoutOld({ ...NEW_SESSION, newestStamp, ...groups }, nowMs - SESSION_LIFE_MS);
}

/** `cut`: the keys that an early release may have dropped from the end. */
function readGroups(
  slots: readonly Slot[],
  cut: EvictedKeys | null,
): Pick<Session, "entries" | "evictions" | "moved"> {
  const entries: SessionEntry[] = [];
  let evictions: Evictions = {};
  let moved: number | null = null;
  let holders: Holders = "owner";
  for (const slot of slots) {
    const group = slot.hash.hi === MARKER_HI ? GROUPS[slot.hash.lo] : undefined;
    if (group === undefined) {
      const { hash, usedAtMs, dots, goneFromMs } = slot;
      entries.push({ hash, usedAtMs, dots, goneFromMs, holders });
      continue;
    }
    holders = group;
    if (holders === "owner") moved = slot.goneFromMs;
    if (slot.dots.length > 0) evictions = withEvicted(evictions, holders, filterOfMarker(slot));
  }
  if (cut !== null) evictions = withEvicted(evictions, holders, cut);
  return { entries, evictions, moved };
}

/** Idle time counts only between two confirmed wall clocks, so that a wrong clock cannot end a session's guarantees. */
function restOf(issuedAtMs: number, confirmedMs: number | null): number {
  if (issuedAtMs === TIME_UNKNOWN || confirmedMs === null) return 0;
  return Math.max(0, confirmedMs - issuedAtMs);
}

function decodeSlot(reader: ByteReader, issuedMs: number, actors: readonly ActorId[]): Slot {
  const hash = { hi: reader.u32(), lo: reader.u32() };
  const usedAtMs = issuedMs - reader.varint();
  const gone = reader.varint();
  const dots: Dot[] = [];
  for (let left = reader.varint(reader.remaining); left > 0; left--) {
    const actor = actors[reader.varint(actors.length - 1)] as ActorId;
    dots.push({ actor, epoch: reader.varint(EPOCH_MAX), counter: reader.varint() });
  }
  validateContext(dots);
  return { hash, usedAtMs, dots, goneFromMs: gone === 0 ? null : gone - 1 };
}
