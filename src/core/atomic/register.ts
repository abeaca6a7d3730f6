/** What each operation does to the value of an atomic key. */
import { assert } from "../base/assert.ts";
import { byteString, isBytes, utf8Encode } from "../base/bytes.ts";
import type { Hasher } from "../base/hasher.ts";
import { ATOMIC_VALUE_BYTES_MAX, EXPIRES_AT_LAST_MS } from "../base/limits.ts";
import type { Staged, Verdict } from "../intents/attempt.ts";
import type { AgreedTime } from "../records/clock.ts";
import { isLive } from "../records/record.ts";
import { isStillMissing } from "../records/still-missing.ts";
import type { Sibling } from "../records/version.ts";
import { type Content, TOMBSTONE, valueSibling } from "./columns.ts";
import type { Effect } from "./ledger-codec.ts";
import type { Change, OperationFailure, SlidingAdd } from "./operations.ts";
import { etagOfRevision, nextRevision, revisionOfEtag } from "./revision.ts";
import { LOG_CONTENT_TYPE, slide, windowMetadata } from "./sliding-add.ts";
import type { KeyOperation } from "./steps.ts";
import {
  hasLifetimeLeft,
  isSameValueSince,
  type Revised,
  touchMark,
  valueRevisionOf,
} from "./touches.ts";
import type { AtomicPut, AtomicWrite, Tags } from "./writes.ts";

type Add = Extract<Change, { readonly op: "add" }>;
type Touch = Extract<Change, { readonly op: "touch" }>;
type Rest = Pick<Content, "contentType" | "metadata" | "expiresAtMs">;

const NUMBER_CONTENT_TYPE = "text/plain";
/** A sign and the 16 digits of 2^53-1. */
const NUMBER_BYTES_MAX = 17;
const NUMBER = /^-?\d+$/;

/** The key's value while a batch is applied. */
export class Register {
  value: Sibling;
  readonly #hasher: Hasher;
  readonly #ballot: number;
  readonly #time: AgreedTime;
  readonly #marksTouches: boolean;

  constructor(
    value: Sibling,
    hasher: Hasher,
    ballot: number,
    time: AgreedTime,
    marksTouches = false,
  ) {
    this.value = value;
    this.#hasher = hasher;
    this.#ballot = ballot;
    this.#time = time;
    this.#marksTouches = marksTouches;
  }

  /** The lowest revision that a change would get now. */
  get nextRevision(): number {
    return nextRevision(this.value.stamp, this.#time.passedMs, this.#ballot);
  }

  /** When a TTL would start now. */
  get startMs(): number {
    return this.#time.startMs;
  }

  get isOverdue(): boolean {
    return !this.value.deleted && !isLive(this.value, this.#time.passedMs);
  }

  /** Expiry is a change. Otherwise a node with a slower clock would show the value again. */
  expire(): void {
    if (this.isOverdue) this.#set(TOMBSTONE);
  }

  /** What the operation would store. It changes nothing. */
  stage(operation: KeyOperation): Staged | OperationFailure {
    const old = this.value;
    const { change, ttlMs } = withTtlKept(operation, old);
    if (!conditionsHold(operation, old)) return conditionFailed(old);
    if (change.op === "put") return { ...change, ttlMs };
    if (change.op !== "add") return change;
    const sum = sumOf(old, change);
    if (typeof sum !== "number") return sum;
    const { contentType, metadata, expiresAtMs } = restAfterAdd(old, change);
    const value = utf8Encode(String(sum));
    return { op: "put", value, contentType, metadata, expiresAtMs, ttlMs: old.deleted ? ttlMs : 0 };
  }

  /** REQUIRES: the verdict's revision is above the value's. */
  store(staged: Staged, { revision, startMs }: Verdict): void {
    if (staged.op === "check") return;
    const content = staged.op === "put" ? this.#contentFrom(staged, startMs) : TOMBSTONE;
    this.value = valueSibling(this.#ballot, revision, content);
  }

  write(given: AtomicWrite): Effect {
    const old = this.value;
    const write = withTtlKept(given, old);
    const change = withTtlStarted(write, this.#time.startMs);
    if (!conditionsHold(write, old)) return conditionFailed(old);
    switch (change.op) {
      case "put":
        return this.#put(change, 0);
      case "restore":
        if (old.deleted || old.stamp < change.revision) return this.#put(change, change.revision);
        return { status: "written", revision: old.stamp };
      case "delete":
        return { status: "written", revision: this.#set(TOMBSTONE) };
      case "add":
        return this.#add(change);
      case "slide":
        return this.#slide(change);
      case "touch":
        return this.#touch(change);
      case "take": {
        if (old.deleted) return { status: "absent" };
        const { contentType, metadata } = old;
        const revision = this.#set(TOMBSTONE);
        return { status: "taken", revision, value: bytesOf(old), contentType, metadata };
      }
    }
  }

  #put(put: Omit<AtomicPut, "op">, revisionMin: number): Effect {
    assert(put.value.length <= ATOMIC_VALUE_BYTES_MAX, "an atomic value must fit its limit");
    const revision = this.#set(contentOf(this.#hasher, put.value, put), revisionMin);
    return { status: "written", revision };
  }

  #contentFrom(put: Extract<Staged, { op: "put" }>, startMs: number): Content {
    const expiresAtMs = put.ttlMs === 0 ? put.expiresAtMs : endOfTtl(startMs, put.ttlMs);
    return contentOf(this.#hasher, put.value, { ...put, expiresAtMs });
  }

  #add(add: Add): Effect {
    const value = sumOf(this.value, add);
    if (typeof value !== "number") return value;
    const rest = restAfterAdd(this.value, add);
    const revision = this.#set(contentOf(this.#hasher, utf8Encode(String(value)), rest));
    return { status: "added", revision, value, expiresAtMs: rest.expiresAtMs };
  }

  #touch({ expiresAtMs, ifTtlBelowMs }: Touch): Effect {
    const old = this.value;
    if (old.deleted) return { status: "absent" };
    if (ifTtlBelowMs !== undefined && hasLifetimeLeft(old, ifTtlBelowMs, this.#time.startMs)) {
      return { status: "touched", revision: old.stamp, expiresAtMs: old.expiresAtMs };
    }
    const bodyDigest = this.#marksTouches ? touchMark(valueRevisionOf(old)) : "";
    const revision = this.#set({ ...old, expiresAtMs, bodyDigest });
    return { status: "touched", revision, expiresAtMs };
  }

  #slide(add: SlidingAdd): Effect {
    const old = this.value;
    const stored = old.deleted ? null : { bytes: bytesOf(old), metadata: old.metadata };
    const slid = slide(stored, add, this.#time.passedMs);
    if (slid.status !== "added") return slid;
    const { log, ...added } = slid;
    if (log === "same") return { ...added, revision: old.stamp };
    if (log === "empty") return { ...added, revision: this.#set(TOMBSTONE) };
    const content = contentOf(this.#hasher, log, {
      contentType: LOG_CONTENT_TYPE,
      metadata: windowMetadata(add.windowMs),
      expiresAtMs: add.expiresAtMs,
    });
    return { ...added, revision: this.#set(content) };
  }

  /** Returns the new revision. */
  #set(content: Content, revisionMin = 0): number {
    const revision = Math.max(this.nextRevision, revisionMin);
    this.value = valueSibling(this.#ballot, revision, content);
    return revision;
  }
}

function withTtlKept<Write extends AtomicWrite | KeyOperation>(write: Write, old: Sibling): Write {
  const { change, touches } = write;
  if (change.op !== "put" || touches?.keepsTtl !== true || old.deleted) return write;
  return { ...write, change: { ...change, expiresAtMs: old.expiresAtMs }, ttlMs: 0 };
}

function withTtlStarted({ change, ttlMs }: AtomicWrite, startMs: number): AtomicWrite["change"] {
  if (ttlMs === 0 || !("expiresAtMs" in change)) return change;
  return { ...change, expiresAtMs: endOfTtl(startMs, ttlMs) };
}

function endOfTtl(startMs: number, ttlMs: number): number {
  return Math.min(startMs + ttlMs, EXPIRES_AT_LAST_MS);
}

function sumOf(old: Sibling, { by, min, max }: Add): number | OperationFailure {
  const present = old.deleted ? 0 : numberIn(bytesOf(old));
  if (present === null) return { status: "not-a-number" };
  const sum = present + by;
  if ((min !== null && sum < min) || (max !== null && sum > max)) {
    return { status: "out-of-range", value: present, expiresAtMs: old.expiresAtMs };
  }
  return Number.isSafeInteger(sum) ? sum : { status: "not-a-number" };
}

/** An add changes only the number of a key that has one. */
function restAfterAdd(old: Sibling, { expiresAtMs }: Add): Rest {
  return old.deleted ? { contentType: NUMBER_CONTENT_TYPE, metadata: "", expiresAtMs } : old;
}

export function conditionFailed({ deleted, stamp }: Sibling): OperationFailure {
  return { status: "precondition-failed", revision: deleted ? 0 : stamp };
}

export function conditionsHold(
  write: Pick<AtomicWrite, "ifMatch" | "ifNoneMatch" | "seenRevision" | "touches">,
  value: Revised,
): boolean {
  const { ifMatch, ifNoneMatch, seenRevision, touches } = write;
  const { deleted, stamp } = value;
  if (isStillMissing(ifMatch)) return deleted && stamp === seenRevision;
  const isOnlyTouchedSince = (revision: number): boolean =>
    touches?.areIgnored === true && isSameValueSince(revision, value);
  const matches = (wanted: Tags): boolean =>
    !deleted && ("any" in wanted || wanted.tags.includes(etagOfRevision(stamp)));
  if (ifMatch !== null && !matches(ifMatch)) {
    if ("any" in ifMatch || !ifMatch.tags.map(revisionOfEtag).some(isOnlyTouchedSince))
      return false;
  }
  if (ifNoneMatch !== null && matches(ifNoneMatch)) return false;
  if (seenRevision === null || seenRevision === stamp) return true;
  return seenRevision === 0 ? deleted : isOnlyTouchedSince(seenRevision);
}

/** Null unless the bytes are a safe integer in decimal. */
function numberIn(bytes: Uint8Array): number | null {
  if (bytes.length > NUMBER_BYTES_MAX) return null;
  const text = byteString(bytes);
  // Adding 0 turns -0 into 0.
  return NUMBER.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) + 0 : null;
}

export function contentOf(hasher: Hasher, value: Uint8Array, rest: Rest): Content {
  return {
    deleted: false,
    value,
    valueBytes: value.length,
    valueHash: hasher.hash64(value),
    contentType: rest.contentType,
    metadata: rest.metadata,
    expiresAtMs: rest.expiresAtMs,
  };
}

export function bytesOf({ value }: Sibling): Uint8Array {
  assert(isBytes(value), "the base of a proposal must have its values");
  return value;
}
