/**
 * Large values in transit between nodes. Storage deletes a file that no row refers to, so a request that has read or
 * sent a record pins its values here until its deadline, or until they are delivered.
 */

import type { NodeId } from "../../core/base/ids.ts";
import { PIECES_FROM_PEER_MAX, PUSHED_VALUES_MAX } from "../../core/base/limits.ts";
import { BoundedMap } from "../../core/collections/bounded-map.ts";
import { NO_POSITION } from "../../core/collections/roster.ts";
import { Semaphore } from "../../core/collections/semaphore.ts";
import type { Consistency } from "../../core/layout/consistency.ts";
import { largeNamesIn, largeValueOf } from "../../core/records/large-value.ts";
import type { CausalRecord, Dot, LargeValue } from "../../core/records/version.ts";
import type { TakenValue } from "../../storage/contract/large-values.ts";
import type { RecordStore } from "../../storage/contract/record-store.ts";
import type { Deadlines, Waiting } from "./deadlines.ts";
import { PieceBudget, PieceWindow } from "./piece-window.ts";
import { RecentPieces } from "./recent-pieces.ts";

const NEVER = Number.NEGATIVE_INFINITY;
/** The rest of PIECES_FROM_PEER_MAX is kept for clients. */
const BACKGROUND_PIECES_MAX = 12;

/** The owner of a pin: a put, a message, or a peer that fetches the value. Null for a pin that is left to expire. */
type Holder = object | NodeId | null;

interface Kept {
  /** When each pin expires, monotonic. */
  readonly pins: Map<Holder, number>;
  readonly release: () => void;
  /** False if it is kept only because a peer has fetched a piece. */
  isInRecord: boolean;
  /** When each peer last asked for a piece of it, monotonic. */
  readonly fetchedMs: Map<NodeId, number>;
}

interface Arriving {
  /** Never rejects. */
  readonly ended: Promise<void>;
  /** Null until it is here. */
  taken: TakenValue | null;
  /** Monotonic. Infinity while its record waits to be merged. */
  untilMs: number;
}

/** The pieces of a local value that were pushed to one peer. */
export interface Pushed {
  /** By number: whether the peer has accepted it. None rejects. */
  readonly pieces: Promise<boolean>[];
  /** When it last accepted one, monotonic. */
  acceptedMs: number;
}

/** A peer's value that is being copied here. It expires unless a record claims it. */
export interface Receiving extends Waiting {
  readonly isClaimable: boolean;
  /**
   * Takes over the bytes. True once they are written, which lets the sender push more. False if that takes longer than
   * `waitMs`. @throws PeerError if the piece is not accepted.
   */
  push(number: number, bytes: Uint8Array, waitMs: number): boolean | Promise<boolean>;
  /**
   * Fetches the missing pieces without a deadline. True once the value is durable and, if it is relayed, delivered.
   * False if that takes longer than `waitMs`. @throws PeerError if it has failed or stalled.
   */
  complete(valueBytes: number, consistency: Consistency, waitMs: number): Promise<boolean>;
  /** Fetches the missing pieces until `endMs` (monotonic). REQUIRES: isClaimable. @throws PeerError, DiskFullError */
  claim(valueBytes: number, endMs: number): Promise<TakenValue>;
  /** Removes the file, unless the value was claimed. */
  discard(): void;
}

/** Bounds the concurrent transfers with one peer. */
interface PeerLink {
  readonly window: PieceWindow;
  /** Pushed pieces in flight to it, over all values. */
  pushes: number;
  /** Uploads that wait for it to fetch their values. */
  awaited: number;
  /** When a piece of a replica was last fetched from it, monotonic. */
  gaveMs: number;
  readonly pieces: Semaphore;
  readonly backgroundPieces: Semaphore;
  /** When it last asked for a piece of any value, monotonic. */
  fetchedMs: number;
}

export class ValuesUnderWay implements Waiting {
  position = NO_POSITION;
  dueMs = Number.POSITIVE_INFINITY;
  readonly budget = new PieceBudget();
  readonly recent: RecentPieces;
  readonly #store: Pick<RecordStore, "values">;
  readonly #deadlines: Deadlines;
  /** By the name of the file. */
  readonly #kept = new Map<string, Kept>();
  readonly #peers = new Map<NodeId, PeerLink>();
  /** By the name of the file, for as long as it is uploaded or kept. */
  readonly #pushed = new Map<string, Map<NodeId, Pushed>>();
  /** By the sender and the name of its file. */
  readonly #receiving = new Map<string, Receiving>();
  /** The same names for the latest aborted values, oldest first: an abort may overtake a piece. */
  readonly #aborted = new BoundedMap<string, true>(PUSHED_VALUES_MAX);
  /** By dot, from the first piece until a row refers to the value or its record can no longer be resent. */
  readonly #arriving = new Map<string, Arriving>();

  constructor(store: Pick<RecordStore, "values">, deadlines: Deadlines) {
    this.recent = new RecentPieces(store);
    this.#store = store;
    this.#deadlines = deadlines;
  }

  /** Pins the record's local values. REQUIRES: they are held, or the record was read in this event-loop turn. */
  keep(record: CausalRecord, untilMs: number, holder: Holder = null): void {
    for (const sibling of record.siblings) {
      const value = largeValueOf(sibling);
      if (value?.node === null) this.#keepValue(value, untilMs, holder).isInRecord = true;
    }
  }

  /** Ends the holder's pins early. */
  unpin(record: CausalRecord, holder: NonNullable<Holder>): void {
    if (this.#kept.size === 0) return;
    for (const name of largeNamesIn(record)) {
      const kept = this.#kept.get(name);
      if (kept?.pins.delete(holder) === true && kept.pins.size === 0) this.#sweepAt(NEVER);
    }
  }

  #keepValue(value: LargeValue, untilMs: number, holder: Holder): Kept {
    let kept = this.#kept.get(value.name);
    if (kept === undefined) {
      const release = this.#store.values.hold(value);
      kept = { pins: new Map(), release, isInRecord: false, fetchedMs: new Map() };
      this.#kept.set(value.name, kept);
    }
    this.#sweepAt(untilMs);
    kept.pins.set(holder, Math.max(kept.pins.get(holder) ?? NEVER, untilMs));
    return kept;
  }

  #sweepAt(dueMs: number): void {
    if (dueMs >= this.dueMs) return;
    this.dueMs = dueMs;
    this.#deadlines.add(this);
  }

  tick(nowMs: number): void {
    this.dueMs = Number.POSITIVE_INFINITY;
    const isOver = (untilMs: number): boolean => {
      if (untilMs > nowMs) this.#sweepAt(untilMs);
      return untilMs <= nowMs;
    };
    for (const [name, kept] of this.#kept) {
      for (const [holder, untilMs] of kept.pins) if (isOver(untilMs)) kept.pins.delete(holder);
      if (kept.pins.size > 0) continue;
      this.#kept.delete(name);
      // Without a record the upload may still wait for its quorum, and `endPush` follows.
      if (kept.isInRecord) this.#pushed.delete(name);
      kept.release();
    }
    for (const [dot, { untilMs, taken }] of this.#arriving) {
      if (!isOver(untilMs)) continue;
      this.#arriving.delete(dot);
      taken?.release();
    }
    if (this.#kept.size === 0 && this.#arriving.size === 0) this.#deadlines.delete(this);
  }

  /** The peer fetches a piece, and wants the value kept for `keepMs` more. `isCopy`: for a file of its own. */
  noteFetch(peer: NodeId, value: LargeValue, nowMs: number, keepMs: number, isCopy: boolean): void {
    this.#keepValue(value, nowMs + keepMs, isCopy ? peer : null).fetchedMs.set(peer, nowMs);
    this.linkTo(peer).fetchedMs = nowMs;
  }

  /** When the peer last asked this node for any piece, monotonic; -Infinity for never. */
  fetchedAnyMs(peer: NodeId): number {
    return this.#peers.get(peer)?.fetchedMs ?? NEVER;
  }

  /** The same for the values of the record, including pushed pieces. REQUIRES: they are kept. */
  fetchedMs(peer: NodeId, record: CausalRecord): number {
    let lastMs = NEVER;
    for (const sibling of record.siblings) {
      const value = largeValueOf(sibling);
      if (value === null) continue;
      const atMs = this.#kept.get(value.name)?.fetchedMs.get(peer) ?? NEVER;
      lastMs = Math.max(lastMs, atMs, this.pushedTo(peer, value)?.acceptedMs ?? NEVER);
    }
    return lastMs;
  }

  linkTo(peer: NodeId): PeerLink {
    let link = this.#peers.get(peer);
    if (link === undefined) {
      link = {
        window: new PieceWindow(),
        pushes: 0,
        awaited: 0,
        gaveMs: NEVER,
        pieces: new Semaphore(PIECES_FROM_PEER_MAX),
        backgroundPieces: new Semaphore(BACKGROUND_PIECES_MAX),
        fetchedMs: NEVER,
      };
      this.#peers.set(peer, link);
    }
    return link;
  }

  /** Call `endPush` when the upload's put has ended. */
  beginPush({ name }: LargeValue, peer: NodeId): Pushed {
    const pushed: Pushed = { pieces: [], acceptedMs: NEVER };
    this.#pushed.set(name, (this.#pushed.get(name) ?? new Map()).set(peer, pushed));
    return pushed;
  }

  pushedTo(peer: NodeId, { name }: LargeValue): Pushed | undefined {
    return this.#pushed.get(name)?.get(peer);
  }

  /** Returns true if a record refers to the value, so that peers still need it. Otherwise unpins the value. */
  endPush({ name }: LargeValue): boolean {
    const kept = this.#kept.get(name);
    if (kept?.isInRecord === true) return true;
    kept?.release();
    this.#kept.delete(name);
    this.#pushed.delete(name);
    return false;
  }

  receiving(from: NodeId, name: string): Receiving | undefined {
    return this.#receiving.get(sentName(from, name));
  }

  /** Whether a push may begin another value. */
  get acceptsPushes(): boolean {
    return this.#receiving.size < PUSHED_VALUES_MAX;
  }

  isAborted(from: NodeId, name: string): boolean {
    return this.#aborted.has(sentName(from, name));
  }

  beginReceiving(from: NodeId, name: string, value: Receiving): void {
    this.#receiving.set(sentName(from, name), value);
    this.#deadlines.add(value);
  }

  endReceiving(from: NodeId, name: string, value: Receiving): void {
    this.#deadlines.delete(value);
    if (this.receiving(from, name) === value) this.#receiving.delete(sentName(from, name));
  }

  abortReceiving(from: NodeId, name: string): void {
    this.#aborted.set(sentName(from, name), true);
    const value = this.receiving(from, name);
    if (value === undefined) return;
    value.discard();
    this.endReceiving(from, name, value);
  }

  /** Discards the values that no record has claimed, so that a stopped node has no file open. */
  close(): void {
    for (const value of this.#receiving.values()) value.discard();
  }

  /**
   * A value that is arriving or is in no row yet. Two messages may bring the same write, and a failed merge is retried.
   */
  arriving(dot: Dot): { readonly ended: Promise<void>; readonly taken: TakenValue | null } | null {
    return this.#arriving.get(nameOf(dot)) ?? null;
  }

  /** Registers a running fetch. REQUIRES: no other one of this dot. Call `arrived` at the end, unless it fails. */
  async takeIn(dot: Dot, take: Promise<TakenValue>): Promise<TakenValue> {
    const name = nameOf(dot);
    const ended = take.then(nothing, nothing);
    const arriving: Arriving = { ended, taken: null, untilMs: Number.POSITIVE_INFINITY };
    this.#arriving.set(name, arriving);
    try {
      arriving.taken = await take;
      return arriving.taken;
    } catch (error) {
      this.#arriving.delete(name);
      throw error;
    }
  }

  /**
   * Ends a fetch. If the record was not merged, the value is kept until `untilMs` so that a retry need not fetch it.
   */
  arrived(dot: Dot, isMerged: boolean, untilMs: number): void {
    const name = nameOf(dot);
    const arriving = this.#arriving.get(name);
    if (arriving === undefined) return;
    if (isMerged) {
      this.#arriving.delete(name);
      arriving.taken?.release();
      return;
    }
    arriving.untilMs = untilMs;
    this.#sweepAt(untilMs);
  }
}

function sentName(from: NodeId, name: string): string {
  return `${from} ${name}`;
}

function nothing(): void {
  // The caller of takeIn handles the failure.
}

function nameOf({ actor, epoch, counter }: Dot): string {
  return `${actor} ${epoch} ${counter}`;
}
