/** How far sequence numbers may be reordered: more than a peer can have in flight. */
const WINDOW = 1_024;
const BITS = 32;
/** Reservations for bodies that have not arrived. Beyond this the oldest is dropped; its connection likely broke. */
const RESERVED_MAX = 1_024;

/** Accepts each sequence number once (RFC 4303, section 3.4.3). Numbers older than the window count as taken. */
export class ReplayWindow {
  /** Ring of bits: number n is bit n mod WINDOW. */
  readonly #taken = new Uint32Array(WINDOW / BITS);
  readonly #reserved = new Set<number>();
  #highest = 0;

  /** False when the number was taken before or is too old. REQUIRES: an integer of 1 or more. */
  take(sequence: number): boolean {
    return this.#reserved.delete(sequence) || this.#takeFree(sequence);
  }

  /**
   * Reserves the number for a request whose body is still arriving, so that `take` accepts it however many others
   * overtake it. False if it was reserved or taken before, or is too old. REQUIRES: an integer of 1 or more.
   */
  reserve(sequence: number): boolean {
    if (!this.#takeFree(sequence)) return false;
    const [oldest] = this.#reserved;
    if (oldest !== undefined && this.#reserved.size >= RESERVED_MAX) this.#reserved.delete(oldest);
    this.#reserved.add(sequence);
    return true;
  }

  #takeFree(sequence: number): boolean {
    if (sequence > this.#highest) {
      this.#advanceTo(sequence);
    } else if (this.#highest - sequence >= WINDOW) {
      return false;
    }
    const bit = sequence % WINDOW;
    const mask = (1 << (bit % BITS)) >>> 0;
    const slot = Math.floor(bit / BITS);
    const word = this.#taken[slot] as number;
    if ((word & mask) !== 0) return false;
    this.#taken[slot] = word | mask;
    return true;
  }

  /** Clears the bits of the numbers that leave the window, for reuse by those that enter. */
  #advanceTo(sequence: number): void {
    if (sequence - this.#highest >= WINDOW) {
      this.#taken.fill(0);
    } else {
      for (let n = this.#highest + 1; n <= sequence; n++) {
        const bit = n % WINDOW;
        const slot = Math.floor(bit / BITS);
        this.#taken[slot] = (this.#taken[slot] as number) & ~((1 << (bit % BITS)) >>> 0);
      }
    }
    this.#highest = sequence;
  }
}
