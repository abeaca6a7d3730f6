import type { NodeId } from "../../core/base/ids.ts";
import {
  PIECE_BYTES,
  PIECE_WINDOW_MAX,
  PIECE_WINDOW_MIN,
  PUSHED_VALUE_KEPT_MS,
} from "../../core/base/limits.ts";
import { NO_POSITION } from "../../core/collections/roster.ts";
import type { Consistency } from "../../core/layout/consistency.ts";
import type { LargeValue } from "../../core/records/version.ts";
import { freeBytes } from "../../env/free-bytes.ts";
import { within } from "../../env/worker.ts";
import type { TakenValue, ValueWriter } from "../../storage/contract/large-values.ts";
import { timeoutForBytes } from "../messages/travel-time.ts";
import type { Needs } from "../replica/context.ts";
import type { PieceLease } from "../replica/piece-window.ts";
import type { UploadWriter } from "../replica/requests.ts";
import type { Receiving } from "../replica/values-under-way.ts";
import {
  askPiece,
  askUnlessPushed,
  isTransient,
  PIECE_TRIES,
  pieceTimeoutMs,
  windowOf,
} from "./piece-messages.ts";
import { pushRefused } from "./push-messages.ts";

type Deps = Needs<"channel" | "env" | "membership" | "store" | "underWay">;

/** For a piece that an upload waits for: a link of 4 Mbit/s needs nearly this long for all that can be in flight. */
const AWAITED_PIECE_MS = 30_000;

/** A piece that is not written yet. */
interface Slot {
  /** Null while it is being fetched. */
  bytes: Uint8Array | null;
  /** When its fetch began, monotonic. */
  askedMs?: number;
  /** Responds to the push that brought it. */
  respond: ((keepsUp: boolean) => void) | null;
}

/** The size, deadline and priority for fetching the missing pieces of a complete value. */
interface Fetch {
  readonly valueBytes: number;
  /** Monotonic. Infinity until a record claims the value. */
  readonly endMs: number;
  /** 0 for a claimed value, which goes first. The others go oldest first. */
  readonly rank: number;
}

/**
 * Copies a peer's large value into a local file. Pieces arrive in any order, and are written in order. Until the
 * upload ends they come only by push; after that the missing ones are fetched in a sliding window.
 */
export class IncomingValue implements Receiving {
  position = NO_POSITION;
  dueMs: number;
  readonly #r: Deps;
  readonly #node: NodeId;
  readonly #value: LargeValue;
  readonly #isBackground: boolean;
  readonly #lease: PieceLease;
  /** By piece number. */
  readonly #slots = new Map<number, Slot>();
  /** The number of the piece to write next. */
  #next = 0;
  #fetching: Fetch | null = null;
  #isClaimed = false;
  #delivered: Promise<boolean> | null = null;
  readonly #writer: ValueWriter | UploadWriter;
  #failure: { readonly error: unknown } | null = null;
  #isComplete = false;
  #wake: (() => void) | null = null;
  readonly #taken: Promise<TakenValue>;

  /** `name`: of the file at `node`. */
  constructor(r: Deps, node: NodeId, name: string, writer: ValueWriter, isBackground = false) {
    this.#writer = writer;
    this.#r = r;
    this.#node = node;
    this.#value = { name, node };
    this.#isBackground = isBackground;
    this.#lease = r.underWay.budget.lease(isBackground);
    this.dueMs = r.env.clock.monotonicMs() + PUSHED_VALUE_KEPT_MS;
    this.#taken = this.#write(writer);
    // Only a claim reports a failure.
    this.#taken.catch(() => undefined);
  }

  get isClaimable(): boolean {
    return !this.#isClaimed && this.#failure === null;
  }

  push(number: number, bytes: Uint8Array, waitMs: number): boolean | Promise<boolean> {
    if (this.#failure !== null) throw pushRefused("its value was discarded");
    const isKnown = number < this.#next || (this.#slots.get(number)?.bytes ?? null) !== null;
    if (isKnown || this.#isComplete) return true;
    if (number > this.#next + PIECE_WINDOW_MAX) throw pushRefused("it is outside the window");
    const slot = this.#slots.get(number) ?? this.#open(number);
    if (slot === null) throw pushRefused("no memory is free");
    slot.bytes = bytes;
    this.#wake?.();
    if (this.#fetching !== null) return true;
    const { clock } = this.#r.env;
    this.dueMs = clock.monotonicMs() + PUSHED_VALUE_KEPT_MS;
    return new Promise((resolve) => {
      const timer = clock.after(waitMs, () => resolve(false));
      slot.respond = (keepsUp) => {
        timer.cancel();
        resolve(keepsUp);
      };
    });
  }

  async complete(valueBytes: number, consistency: Consistency, waitMs: number): Promise<boolean> {
    if (!this.isClaimable) throw pushRefused("its value was discarded or claimed");
    const { clock } = this.#r.env;
    const writer = this.#writer;
    this.dueMs = clock.monotonicMs() + PUSHED_VALUE_KEPT_MS;
    if (this.#delivered === null) {
      this.#beginFetch({ valueBytes, endMs: Number.POSITIVE_INFINITY, rank: this.dueMs });
      const relay = async (): Promise<boolean> => {
        if ("deliver" in writer) await writer.deliver(consistency);
        return true;
      };
      this.#delivered = this.#taken.then(relay, () => false);
    }
    if (await within(clock, waitMs, this.#delivered)) return true;
    if (this.#failure !== null) throw pushRefused(String(this.#failure.error));
    if (writer.stalledMs() >= timeoutForBytes(valueBytes))
      throw pushRefused("the disk has stalled");
    const next = this.#slots.get(this.#next);
    const movedMs = Math.max(next?.askedMs ?? 0, this.#r.underWay.linkTo(this.#node).gaveMs);
    if (next?.bytes !== null || clock.monotonicMs() - movedMs < AWAITED_PIECE_MS) return false;
    throw pushRefused("no piece arrives from the sender");
  }

  claim(valueBytes: number, endMs: number): Promise<TakenValue> {
    this.#isClaimed = true;
    this.dueMs = Number.POSITIVE_INFINITY;
    this.#beginFetch({ valueBytes, endMs, rank: 0 });
    return this.#taken;
  }

  #beginFetch(fetch: Fetch): void {
    this.#fetching = fetch;
    // The sender has stopped pushing, and a fetch must not wait there for these responses.
    for (const { respond } of this.#slots.values()) respond?.(true);
    this.#fillWindow();
    this.#wake?.();
  }

  discard(): void {
    if (!this.isClaimable) return;
    this.#fail(new Error("No record has claimed the value"));
    this.#taken.then(
      ({ release }) => release(),
      () => undefined,
    );
  }

  tick(): void {
    this.discard();
    this.#r.underWay.endReceiving(this.#node, this.#value.name, this);
  }

  async #write(writer: ValueWriter): Promise<TakenValue> {
    try {
      while (!this.#isComplete) {
        if (this.#failure !== null) throw this.#failure.error;
        const slot = this.#slots.get(this.#next);
        if (slot !== undefined && slot.bytes !== null) await this.#writeNext(writer, slot.bytes);
        else if (this.#next >= this.#pieceCount()) this.#isComplete = true;
        else await new Promise<void>((wake) => (this.#wake = wake));
      }
      this.#dropSlots();
      return await writer.end();
    } catch (error) {
      this.#fail(error);
      writer.abandon();
      throw error;
    }
  }

  /** The slot stays open meanwhile, because its bytes still count against the budget. */
  async #writeNext(writer: ValueWriter, bytes: Uint8Array): Promise<void> {
    const number = this.#next++;
    this.#fillWindow();
    await writer.write(bytes);
    this.#isComplete = bytes.length < PIECE_BYTES && this.#failure === null;
    freeBytes(bytes);
    this.#slots.get(number)?.respond?.(true);
    this.#slots.delete(number);
    this.#hold(this.#slots.size);
  }

  /** Infinity until the size is known. */
  #pieceCount(): number {
    return Math.ceil((this.#fetching?.valueBytes ?? Number.POSITIVE_INFINITY) / PIECE_BYTES);
  }

  /** Null if the budget is used up. */
  #open(number: number): Slot | null {
    // A fetch always gets its next pieces, or it might never finish.
    const isNeeded = this.#fetching !== null && number < this.#next + PIECE_WINDOW_MIN;
    if (!this.#hold(this.#slots.size + 1) && !isNeeded) return null;
    const slot = { bytes: null, respond: null };
    this.#slots.set(number, slot);
    return slot;
  }

  #hold(slots: number): boolean {
    return this.#lease.hold(this.#fetching === null ? slots : slots - PIECE_WINDOW_MIN - 1);
  }

  #fillWindow(): void {
    const fetch = this.#fetching;
    if (fetch === null || this.#failure !== null || this.#isComplete) return;
    const end = Math.min(this.#pieceCount(), this.#next + windowOf(this.#r, this.#node));
    for (let number = this.#next; number < end; number++) {
      if (this.#slots.has(number)) continue;
      const slot = this.#open(number);
      if (slot === null) return;
      void this.#fetch(number, slot, fetch);
    }
  }

  /** Retries, so that one lost or late response does not waste all that has arrived. Never rejects. */
  async #fetch(number: number, slot: Slot, { valueBytes, endMs, rank }: Fetch): Promise<void> {
    const at = number * PIECE_BYTES;
    const length = Math.min(PIECE_BYTES, valueBytes - at);
    // The holder keeps the value long enough for all tries of the next piece.
    const keepMs = (PIECE_TRIES + 1) * pieceTimeoutMs(this.#r, this.#node);
    const isBackground = this.#isBackground;
    const timeoutMs = rank === 0 ? undefined : AWAITED_PIECE_MS;
    const node = this.#node;
    const piece = { node, value: this.#value, at, length, keepMs, isBackground, rank, timeoutMs };
    slot.askedMs = this.#r.env.clock.monotonicMs();
    const isWanted = (): boolean => slot.bytes === null && this.#slots.get(number) === slot;
    for (let tries = 1; isWanted(); tries++) {
      try {
        // After a push that has not arrived here, the second request gets the bytes.
        const bytes = await (tries === 1 ? askUnlessPushed : askPiece)(this.#r, piece, endMs);
        slot.bytes ??= bytes;
        if (!isBackground) this.#r.underWay.linkTo(node).gaveMs = this.#r.env.clock.monotonicMs();
        this.#wake?.();
      } catch (error) {
        if (!isWanted()) return;
        if (tries === PIECE_TRIES || !isTransient(error)) this.#fail(error);
        // The window has shrunk. Retrying all of the old one would congest the link again.
        else if (number >= this.#next + windowOf(this.#r, this.#node)) this.#slots.delete(number);
      }
    }
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#dropSlots();
    this.#wake?.();
  }

  #dropSlots(): void {
    for (const { respond } of this.#slots.values()) respond?.(false);
    this.#slots.clear();
    this.#lease.hold(0);
  }
}
