/** A response body that stays open and is written now and then. It is also a valid source of a ReadableStream. */
export interface LiveBody {
  /** Enqueues the first chunk. */
  start(sink: LiveBodySink): void;
  /** The connection can take another chunk. It may be called from within `enqueue`. */
  pull(): void;
  /** The reader has gone. */
  cancel(): void;
}

export interface LiveBodySink {
  /** The chunk must not change afterwards: a sink may keep it, or reuse its encoding. */
  enqueue(chunk: Uint8Array): void;
  close(): void;
  error(reason: unknown): void;
}
