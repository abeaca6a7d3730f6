/** Lanes that a node lends to writes without an `Idempotency-Key`, so that it can repeat them and forward them. */
import type { RetryId } from "./operations.ts";

/** Marks a lent lane. The node never sends two requests under one sequence, so there is nothing to compare. */
export const LENT_DIGEST = "\0".repeat(16);

/**
 * A write gets the lowest lane that no other write of this node uses on its key. So a key's ledger needs only as many
 * receipts as there were concurrent writes.
 */
export class LaneLender {
  readonly #suffix: string;
  /** For each key with writes in flight: how many lanes were opened, and which of them are free. */
  readonly #keys = new Map<string, { opened: number; readonly free: number[] }>();
  #sequence = 0;

  /** @param id a byte string of at least 14 random bytes, new with each start of the node: sequences restart. */
  constructor(id: string) {
    this.#suffix = id.slice(0, 14);
  }

  /** Use the result for every attempt of one write, and then give it back. */
  lend(keyId: string, nowMs: number): RetryId {
    let lanes = this.#keys.get(keyId);
    if (lanes === undefined) {
      lanes = { opened: 0, free: [] };
      this.#keys.set(keyId, lanes);
    }
    const index = lanes.free.pop() ?? lanes.opened++;
    return {
      lane: String.fromCharCode(index >>> 8, index & 0xff) + this.#suffix,
      sequence: ++this.#sequence,
      digest: LENT_DIGEST,
      issuedMs: Math.floor(nowMs),
    };
  }

  /** Call once, when the write has ended with any outcome. The lane's next write shuts out its late copies. */
  giveBack(keyId: string, { lane }: RetryId): void {
    const lanes = this.#keys.get(keyId);
    if (lanes === undefined) return;
    const { free } = lanes;
    if (free.length + 1 === lanes.opened) {
      this.#keys.delete(keyId);
      return;
    }
    const index = (lane.charCodeAt(0) << 8) | lane.charCodeAt(1);
    // Sorted downwards, so that `pop` takes the lowest.
    free.splice(free.findLastIndex((other) => other > index) + 1, 0, index);
  }
}
