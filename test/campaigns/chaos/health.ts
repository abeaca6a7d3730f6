/** A node polls for its clock's offset, and may be slow to do so. */
const JUMP_DELAY_MS = 1_000;

/** What the faults declare about the cluster, so that the checks know which promises hold. */
export class Health {
  /** By node, when its clock was last set forward. */
  readonly #jumpsMs = new Map<number, number>();
  #healthy: readonly number[] = [];
  readonly #checks = new Set<Promise<unknown>>();
  /** By `performance.now()`. */
  #splitUntilMs = Number.NEGATIVE_INFINITY;

  /** These nodes must serve atomic keys. Resolves when the checks under the previous declaration are over. */
  async declare(healthy: readonly number[]): Promise<void> {
    this.#healthy = healthy;
    await Promise.all(this.#checks);
  }

  /** Runs `check` on a healthy node, if there is one. `fraction`, from 0 to 1, chooses it. */
  async check(fraction: number, check: (node: number) => Promise<void>): Promise<void> {
    const node = this.#healthy[Math.floor(fraction * this.#healthy.length)];
    if (node === undefined) return;
    const running = check(node);
    this.#checks.add(running);
    await running.finally(() => this.#checks.delete(running));
  }

  /** Declares that half of the clocks that some node hears are wrong for as long as `act` takes. */
  async whileClocksSplit(act: () => Promise<void>): Promise<void> {
    this.#splitUntilMs = Number.POSITIVE_INFINITY;
    await act();
    this.#splitUntilMs = performance.now();
  }

  noteForwardJump(node: number): void {
    this.#jumpsMs.set(node, performance.now());
  }

  hasJumpedSince(node: number, sinceMs: number): boolean {
    return (this.#jumpsMs.get(node) ?? Number.NEGATIVE_INFINITY) + JUMP_DELAY_MS >= sinceMs;
  }

  wereClocksSplitSince(sinceMs: number): boolean {
    return this.#splitUntilMs >= sinceMs;
  }
}
