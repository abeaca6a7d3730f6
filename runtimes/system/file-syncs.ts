/**
 * Runs the fsyncs of one open file. Linux reports a write error to a descriptor once, and then treats the lost pages as
 * written. So the fsyncs run one at a time, and after a failure all later ones fail too, without asking the kernel.
 */
export class FileSyncs {
  readonly #sync: () => Promise<void>;
  #last: Promise<void> = Promise.resolve();

  constructor(sync: () => Promise<void>) {
    this.#sync = sync;
  }

  /** Resolves when all that was written before the call is durable. */
  next(): Promise<void> {
    this.#last = this.#last.then(this.#sync);
    return this.#last;
  }
}
