/** A value that is put from a stream. */

import { isObject } from "../contract/checks.ts";
import { brand } from "../contract/copies.ts";
import { type ByteStream, type Bytes, toBytes } from "../contract/wire.ts";

/** A failed attempt can be repeated if it has consumed no more than this. */
const REPLAY_BYTES_MAX = 256 * 1024;

/** Browsers stream a request body only over HTTP/2, or not at all. */
export const IS_BROWSER = "XMLHttpRequest" in globalThis || "importScripts" in globalThis;

export function isStream(value: unknown): value is ByteStream {
  return isObject(value) && ("getReader" in value || Symbol.asyncIterator in value);
}

/** What an upload needs of the attempt that sends it. */
interface Sender {
  readonly isEnded: boolean;
}

/** A browser reads the source once, into a blob that serves all attempts. */
const NEVER_ENDS: Sender = { isEnded: false };

export class Upload {
  /** Set when the source has failed. That error is the caller's own, and not one of the connection. */
  failure: { readonly error: unknown } | undefined;
  readonly #next: () => Promise<{ readonly done?: boolean; readonly value?: unknown }>;
  readonly #cancel: () => unknown;
  /** The chunks so far, null for the end. Undefined once they are too many to keep. */
  #chunks: Promise<Bytes | null>[] | undefined = [];
  #bytes = 0;
  #blob: Promise<Blob> | undefined;

  constructor(source: ByteStream) {
    if ("getReader" in source) {
      const reader = source.getReader();
      this.#next = () => reader.read();
      this.#cancel = () => reader.cancel();
    } else {
      const iterator = source[Symbol.asyncIterator]();
      this.#next = () => iterator.next();
      this.#cancel = () => iterator.return?.();
    }
  }

  /** Does not change between the end of one attempt and the start of the next. */
  get canReplay(): boolean {
    return !!(this.#chunks ?? this.#blob);
  }

  /**
   * The body of the next attempt. Calls `abort` if the source fails.
   * REQUIRES: canReplay, and the last attempt has ended.
   */
  async open(attempt: Sender, abort: (reason: unknown) => void): Promise<BodyInit> {
    if (!this.canReplay) throw new Error("Cannot send the stream again: its beginning is gone");
    if (!IS_BROWSER) return this.#stream(attempt, abort);
    this.#blob ??= new Response(this.#stream(NEVER_ENDS, abort)).blob();
    return await this.#blob;
  }

  /** Releases a source that was not read to its end. */
  close(): void {
    Promise.resolve()
      .then(this.#cancel)
      .catch(() => undefined);
  }

  #stream(attempt: Sender, abort: (reason: unknown) => void): ReadableStream<Bytes> {
    const replayed = [...(this.#chunks ?? [])];
    const pull = async (controller: ReadableStreamDefaultController<Bytes>): Promise<void> => {
      // A runtime may go on reading the body of a failed attempt, and must not take chunks from the next.
      if (attempt.isEnded) throw new Error("The attempt has ended");
      const chunk = await (replayed.shift() ?? this.#read(attempt)).catch((error) => {
        // workerd ends a body that fails as if it were complete, so the server would store a part of the value.
        abort(error);
        throw error;
      });
      if (chunk) controller.enqueue(chunk);
      else controller.close();
    };
    return new ReadableStream({ pull }, { highWaterMark: 0 });
  }

  #read(attempt: Sender): Promise<Bytes | null> {
    const chunk = this.#take(attempt);
    this.#chunks?.push(chunk);
    return chunk;
  }

  async #take(attempt: Sender): Promise<Bytes | null> {
    try {
      const { done, value } = await this.#next();
      if (done) return null;
      const bytes = toBytes(value as Uint8Array);
      this.#bytes += bytes.length;
      // A read can outlast its attempt. By then the call may have decided to retry, and needs every chunk.
      if (this.#bytes > REPLAY_BYTES_MAX && !attempt.isEnded) this.#chunks = undefined;
      // A source may reuse its buffer before the chunk is sent.
      return bytes.slice();
    } catch (error) {
      this.failure = { error };
      throw error;
    }
  }
}
brand(Upload, "Upload");
