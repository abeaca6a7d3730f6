/** The change function of CASPaxos (Rystsov 2018, section 2.2): applies a batch of operations to an atomic key. */

import { assert } from "../base/assert.ts";
import { byteString, utf8Encode } from "../base/bytes.ts";
import type { Hasher } from "../base/hasher.ts";
import { ATOMIC_VALUE_BYTES_MAX, EXPIRES_AT_LAST_MS } from "../base/limits.ts";
import { LEDGER_COLUMN, siblingIn } from "../records/atomic-columns.ts";
import type { AgreedTime } from "../records/clock.ts";
import { isLive } from "../records/record.ts";
import type { CausalRecord, Sibling } from "../records/version.ts";
import {
  ballotOf,
  ballotRecord,
  type Content,
  TOMBSTONE,
  termOf,
  valueSibling,
  valueSiblingOf,
  withoutPromise,
} from "./columns.ts";
import { Ledger, type LedgerRefusal, type ReceiptLimits } from "./ledger.ts";
import type { Effect } from "./ledger-codec.ts";
import type { AtomicRefusal, Change, ChangeResult, RetryId, SlidingAdd } from "./operations.ts";
import { etagOfRevision, nextRevision } from "./revision.ts";
import { LOG_CONTENT_TYPE, slide, windowMetadata } from "./sliding-add.ts";
import { TAKEN_CONTENT_TYPE } from "./sweep.ts";

type Tags = { readonly any: true } | { readonly tags: readonly string[] };

export interface AtomicPut {
  readonly op: "put";
  /** REQUIRES: at most ATOMIC_VALUE_BYTES_MAX. */
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly metadata: string;
  readonly expiresAtMs: number;
}

/** A put from a backup. The key ends with at least this revision, and keeps a value that already has one. */
export interface AtomicRestore extends Omit<AtomicPut, "op"> {
  readonly op: "restore";
  readonly revision: number;
}

export interface AtomicWrite {
  readonly change: AtomicPut | AtomicRestore | { readonly op: "delete" } | Change;
  readonly ifMatch: Tags | null;
  readonly ifNoneMatch: Tags | null;
  /** The revision in the client's context, or 0 if it saw no value. Null without a context. */
  readonly seenRevision: number | null;
  /** The client's, or one from `LaneLender`. */
  readonly retry: RetryId;
  /**
   * Unless 0, the value expires this long after the write is applied, however long it has waited. The change's
   * `expiresAtMs`, which counts from its arrival, is then only for older nodes.
   */
  readonly ttlMs: number;
}

export type AtomicOperation = AtomicWrite | { readonly change: { readonly op: "get" } };

/**
 * `receipt-dropped`, `too-many-lanes` and `sequence-outdated` leave no receipt, and so say nothing about other attempts
 * of the same write. A node that has made one (in a lost round, or by passing it on) must report an unknown outcome.
 */
export type AtomicResult =
  /** Of a get. The stamp is the revision. A tombstone means absent, and has stamp 0 if the key was never written. */
  | { readonly status: "read"; readonly value: Sibling }
  /** Of a put or delete. */
  | { readonly status: "written"; readonly revision: number; readonly etag: string }
  | ChangeResult
  | AtomicRefusal
  | { readonly status: "precondition-failed"; readonly etag: string | null }
  | { readonly status: "idempotency-mismatch" };

export interface Proposal {
  /** What to send, without a promise. It has the base's ballot if the batch changed nothing within the base's term. */
  readonly record: CausalRecord;
  /** One for each operation. None holds until a majority has accepted `record`. */
  readonly results: readonly AtomicResult[];
}

/**
 * Applies the operations in order.
 *
 * @param base the row with the highest ballot, with its values.
 * @param args.ballot the next ballot, above the base's.
 * @param args.graceMs how long a dead row is kept before it is reaped.
 * @throws FormatError if the base's ledger is malformed.
 */
export function applyOperations(
  base: CausalRecord | null,
  operations: readonly AtomicOperation[],
  args: {
    readonly hasher: Hasher;
    readonly ballot: number;
    readonly time: AgreedTime;
    readonly graceMs: number;
    readonly receipts?: ReceiptLimits;
  },
): Proposal {
  const { hasher, ballot } = args;
  const time = { passedMs: Math.floor(args.time.passedMs), startMs: Math.floor(args.time.startMs) };
  assert(ballot > ballotOf(base), "a proposal must have a higher ballot than its base");
  const before = valueSiblingOf(base) ?? valueSibling(ballot, 0, TOMBSTONE);
  const register = new Register(before, hasher, ballot, time);
  const receipts = siblingIn(base, LEDGER_COLUMN);
  const ledger = new Ledger(receipts === undefined ? null : bytesOf(receipts), time, args.receipts);
  // The ledger may have been swept just now, but a whole row is reaped only a grace period after that.
  ledger.assumeHorizon(ballotOf(base) > 0 ? time.startMs : time.startMs - args.graceMs);
  const results = operations.map((operation): AtomicResult => {
    register.expire();
    if (!("retry" in operation)) return { status: "read", value: register.value };
    return resultOf(
      ledger.once(operation.retry, () => register.write(operation)),
      ledger,
    );
  });
  const isSame = register.value === before && !ledger.isChanged;
  if (base !== null && isSame && termOf(ballotOf(base)) === termOf(ballot)) {
    return { record: withoutPromise(base), results };
  }
  const { bytes, expiresAtMs } = ledger.encode();
  const contentType = ledger.hasTakenValue ? TAKEN_CONTENT_TYPE : "";
  const content = contentOf(hasher, bytes, { contentType, metadata: "", expiresAtMs });
  return { record: ballotRecord(ballot, register.value, content), results };
}

const NUMBER_CONTENT_TYPE = "text/plain";
/** A sign and the 16 digits of 2^53-1. */
const NUMBER_BYTES_MAX = 17;
const NUMBER = /^-?\d+$/;

/** The key's value while a batch is applied. */
class Register {
  value: Sibling;
  readonly #hasher: Hasher;
  readonly #ballot: number;
  readonly #time: AgreedTime;

  constructor(value: Sibling, hasher: Hasher, ballot: number, time: AgreedTime) {
    this.value = value;
    this.#hasher = hasher;
    this.#ballot = ballot;
    this.#time = time;
  }

  /** Expiry is a change. Otherwise a node with a slower clock would show the value again. */
  expire(): void {
    if (!this.value.deleted && !isLive(this.value, this.#time.passedMs)) this.#set(TOMBSTONE);
  }

  write(write: AtomicWrite): Effect {
    const change = withTtlStarted(write, this.#time.startMs);
    const old = this.value;
    if (!conditionsHold(write, old)) {
      return { status: "precondition-failed", revision: old.deleted ? 0 : old.stamp };
    }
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
      case "touch": {
        if (old.deleted) return { status: "absent" };
        const { expiresAtMs } = change;
        return { status: "touched", revision: this.#set({ ...old, expiresAtMs }), expiresAtMs };
      }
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

  #add({ by, min, max, expiresAtMs }: Extract<Change, { op: "add" }>): Effect {
    const old = this.value;
    const present = old.deleted ? 0 : numberIn(bytesOf(old));
    if (present === null) return { status: "not-a-number" };
    const value = present + by;
    if ((min !== null && value < min) || (max !== null && value > max)) {
      return { status: "out-of-range", value: present, expiresAtMs: old.expiresAtMs };
    }
    if (!Number.isSafeInteger(value)) return { status: "not-a-number" };
    const rest = old.deleted
      ? { contentType: NUMBER_CONTENT_TYPE, metadata: "", expiresAtMs }
      : old;
    const revision = this.#set(contentOf(this.#hasher, utf8Encode(String(value)), rest));
    return { status: "added", revision, value, expiresAtMs: rest.expiresAtMs };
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
    const next = nextRevision(this.value.stamp, this.#time.passedMs, this.#ballot);
    const revision = Math.max(next, revisionMin);
    this.value = valueSibling(this.#ballot, revision, content);
    return revision;
  }
}

function withTtlStarted({ change, ttlMs }: AtomicWrite, startMs: number): AtomicWrite["change"] {
  if (ttlMs === 0 || !("expiresAtMs" in change)) return change;
  return { ...change, expiresAtMs: Math.min(startMs + ttlMs, EXPIRES_AT_LAST_MS) };
}

export function conditionsHold(
  write: Pick<AtomicWrite, "ifMatch" | "ifNoneMatch" | "seenRevision">,
  { deleted, stamp }: Pick<Sibling, "deleted" | "stamp">,
): boolean {
  const { ifMatch, ifNoneMatch, seenRevision } = write;
  const matches = (wanted: Tags): boolean =>
    !deleted && ("any" in wanted || wanted.tags.includes(etagOfRevision(stamp)));
  if (ifMatch !== null && !matches(ifMatch)) return false;
  if (ifNoneMatch !== null && matches(ifNoneMatch)) return false;
  return seenRevision === null || seenRevision === stamp || (seenRevision === 0 && deleted);
}

/** Null unless the bytes are a safe integer in decimal. */
function numberIn(bytes: Uint8Array): number | null {
  if (bytes.length > NUMBER_BYTES_MAX) return null;
  const text = byteString(bytes);
  // Adding 0 turns -0 into 0.
  return NUMBER.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) + 0 : null;
}

function resultOf(effect: Effect | LedgerRefusal, ledger: Ledger): AtomicResult {
  switch (effect.status) {
    case "written":
    case "added":
    case "touched":
      return { ...effect, etag: etagOfRevision(effect.revision) };
    case "precondition-failed": {
      const etag = effect.revision === 0 ? null : etagOfRevision(effect.revision);
      return { status: "precondition-failed", etag };
    }
    case "taken-and-dropped":
      return { status: "receipt-dropped", horizonMs: ledger.newestIssuedMs };
    default:
      return effect;
  }
}

function contentOf(
  hasher: Hasher,
  value: Uint8Array,
  rest: Pick<Content, "contentType" | "metadata" | "expiresAtMs">,
): Content {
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

function bytesOf({ value }: Sibling): Uint8Array {
  assert(value instanceof Uint8Array, "the base of a proposal must have its values");
  return value;
}
