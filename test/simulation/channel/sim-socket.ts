/**
 * A Unix domain socket between two members. It keeps the order of bytes and loses none, but cuts them anywhere. A paused
 * member reads nothing. A member that dies leaves what the kernel has taken, which may end in the middle of a frame.
 */

import type { Clock } from "../../../src/env/clock.ts";
import type { ChannelEnd } from "../../../src/machine/channel/channel-end.ts";
import type { Pipe } from "../../../src/machine/channel/link.ts";
import type { SeededRandom } from "../seeded-random.ts";
import type { SimProcess } from "../sim-process.ts";

export interface Member {
  readonly process: SimProcess;
  readonly end: ChannelEnd;
}

export interface SocketParts {
  readonly clock: Clock;
  readonly random: SeededRandom;
  /** The longest time from a write to its arrival. */
  readonly delayMs: number;
  /** Called with each write, which holds whole frames, and again when its reader has taken all of it. */
  readonly onBytes: (step: "written" | "read", from: Member, to: Member, bytes: Uint8Array) => void;
}

/** The share of writes that the kernel takes in two pieces. */
const SPLIT_SHARE = 0.25;

interface Piece {
  /** Null for the end of the stream. */
  readonly bytes: Uint8Array | null;
  /** Its writer holds it until the reader has taken the piece before. */
  readonly isQueued: boolean;
  /** The write that it completes. */
  readonly completes?: Uint8Array;
}

export class SimSocket {
  readonly #directions: readonly Direction[];

  constructor(parts: SocketParts, a: Member, b: Member) {
    const [there, back] = [new Direction(parts, a, b), new Direction(parts, b, a)];
    this.#directions = [there, back];
    there.open(back);
    back.open(there);
  }

  /** What the kernel does when a process has died. */
  closeFor(process: SimProcess): void {
    for (const direction of this.#directions) {
      if (direction.from.process === process) direction.close();
    }
  }
}

class Direction implements Pipe {
  readonly from: Member;
  readonly #to: Member;
  readonly #parts: SocketParts;
  #pieces: Piece[] = [];
  #reader: ReturnType<ChannelEnd["attach"]> | null = null;
  #isClosed = false;

  constructor(parts: SocketParts, from: Member, to: Member) {
    this.#parts = parts;
    this.from = from;
    this.#to = to;
  }

  /** The reader accepts the connection in its next turn, and will write to `back`. */
  open(back: Pipe): void {
    this.#to.process.deliver(() => {
      this.#reader = this.#to.end.attach(back);
      this.#read();
    });
  }

  write(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    const { random, onBytes } = this.#parts;
    const cut = random.chance(SPLIT_SHARE) ? random.integer(1, bytes.length - 1) : 0;
    if (cut > 0) this.#push({ bytes: bytes.slice(0, cut), isQueued: false });
    this.#push({ bytes: bytes.slice(cut), isQueued: cut > 0, completes: bytes });
    onBytes("written", this.from, this.#to, bytes);
    this.from.process.sent();
  }

  queuedBytes(): number {
    return this.#unsent().reduce((sum, { bytes }) => sum + (bytes?.length ?? 0), 0);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pieces.length -= this.#unsent().length;
    this.#push({ bytes: null, isQueued: false });
  }

  #unsent(): readonly Piece[] {
    const first = this.#pieces.findIndex(({ isQueued }) => isQueued);
    return first === -1 ? [] : this.#pieces.slice(first);
  }

  #push(piece: Piece): void {
    this.#pieces.push(piece);
    const { clock, random, delayMs } = this.#parts;
    clock.after(random.between(0, delayMs), () => this.#to.process.deliver(() => this.#read()));
  }

  /** Takes all that there is, as a read of a real socket does. */
  #read(): void {
    const reader = this.#reader;
    if (reader === null) return;
    for (const { bytes, completes } of this.#pieces.splice(0)) {
      if (!this.#to.process.alive) return;
      if (bytes === null) reader.close();
      else reader.onData(bytes);
      if (completes !== undefined) this.#parts.onBytes("read", this.from, this.#to, completes);
    }
  }
}
