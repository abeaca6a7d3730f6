import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import {
  PIECE_BYTES,
  PIECE_WINDOW_MAX,
  PIECE_WINDOW_MIN,
  PUSHED_VALUE_KEPT_MS,
} from "../../core/base/limits.ts";
import { NO_POSITION } from "../../core/collections/roster.ts";
import type { LargeValue } from "../../core/records/version.ts";
import { freeBytes } from "../../env/free-bytes.ts";
import type { TakenValue, ValueWriter } from "../../storage/contract/large-values.ts";
import type { Needs } from "../replica/context.ts";
import type { PieceLease } from "../replica/piece-window.ts";
import type { Receiving } from "../replica/values-under-way.ts";
import { askPiece, askUnlessPushed, pieceTimeoutMs, windowOf } from "./piece-messages.ts";
import { pushRefused } from "./push-messages.ts";

type Deps = Needs<"channel" | "env" | "membership" | "store" | "underWay">;

/** Attempts for one piece. */
const PIECE_TRIES = 3;

/** A piece that is not written yet. */
interface Slot {
  /** Null while it is being fetched. */
  bytes: Uint8Array | null;
  /** Responds to the push that brought it. */
  respond: ((keepsUp: boolean) => void) | null;
}

/** The size and deadline that come with the value's record. */
interface Claim {
  readonly valueBytes: number;
  /** Monotonic. */
  readonly endMs: number;
}

/**
 * Copies a peer's large value into a local file. Pieces arrive in any order, and are written in order. Until a record
 * claims the value they come only by push; after that the missing ones are fetched in a sliding window.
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
  #claim: Claim | null = null;
  #failure: { readonly error: unknown } | null = null;
  #isComplete = false;
  #wake: (() => void) | null = null;
  readonly #taken: Promise<TakenValue>;

  /** `name`: of the file at `node`. */
  constructor(r: Deps, node: NodeId, name: string, writer: ValueWriter, isBackground = false) {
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
    return this.#claim === null && this.#failure === null;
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
    if (this.#claim !== null) return true;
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

  claim(valueBytes: number, endMs: number): Promise<TakenValue> {
    this.#claim = { valueBytes, endMs };
    this.dueMs = Number.POSITIVE_INFINITY;
    // The sender has stopped pushing, and a fetch must not wait there for these responses.
    for (const { respond } of this.#slots.values()) respond?.(true);
    this.#fillWindow();
    this.#wake?.();
    return this.#taken;
  }

  discard(): void {
    if (this.#claim !== null || this.#failure !== null) return;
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

  /** Infinity until the value is claimed. */
  #pieceCount(): number {
    return Math.ceil((this.#claim?.valueBytes ?? Number.POSITIVE_INFINITY) / PIECE_BYTES);
  }

  /** Null if the budget is used up. */
  #open(number: number): Slot | null {
    // A claimed value always gets its next pieces, or it might never finish.
    const isNeeded = this.#claim !== null && number < this.#next + PIECE_WINDOW_MIN;
    if (!this.#hold(this.#slots.size + 1) && !isNeeded) return null;
    const slot = { bytes: null, respond: null };
    this.#slots.set(number, slot);
    return slot;
  }

  #hold(slots: number): boolean {
    return this.#lease.hold(this.#claim === null ? slots : slots - PIECE_WINDOW_MIN - 1);
  }

  #fillWindow(): void {
    const claim = this.#claim;
    if (claim === null || this.#failure !== null || this.#isComplete) return;
    const end = Math.min(this.#pieceCount(), this.#next + windowOf(this.#r, this.#node));
    for (let number = this.#next; number < end; number++) {
      if (this.#slots.has(number)) continue;
      const slot = this.#open(number);
      if (slot === null) return;
      void this.#fetch(number, slot, claim);
    }
  }

  /** Retries, so that one lost or late response does not waste all that has arrived. Never rejects. */
  async #fetch(number: number, slot: Slot, { valueBytes, endMs }: Claim): Promise<void> {
    const at = number * PIECE_BYTES;
    const length = Math.min(PIECE_BYTES, valueBytes - at);
    // The holder keeps the value long enough for all tries of the next piece.
    const keepMs = (PIECE_TRIES + 1) * pieceTimeoutMs(this.#r, this.#node);
    const isBackground = this.#isBackground;
    const piece = { node: this.#node, value: this.#value, at, length, keepMs, isBackground };
    const isWanted = (): boolean => slot.bytes === null && this.#slots.get(number) === slot;
    for (let tries = 1; isWanted(); tries++) {
      try {
        // After a push that has not arrived here, the second request gets the bytes.
        const bytes = await (tries === 1 ? askUnlessPushed : askPiece)(this.#r, piece, endMs);
        slot.bytes ??= bytes;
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

function isTransient(error: unknown): boolean {
  return error instanceof PeerError && (error.outcome !== "refused" || error.code === "overloaded");
}
