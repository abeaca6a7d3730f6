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

export class Upload {
  /** Set when the source has failed. That error is the caller's own, and not one of the connection. */
  failure: { readonly error: unknown } | undefined;
  readonly #next: () => Promise<{ readonly done?: boolean; readonly value?: unknown }>;
  readonly #cancel: () => unknown;
  /** The chunks so far, null for the end. Undefined once they are too many to keep. */
  #chunks: Promise<Bytes | null>[] | undefined = [];
  #bytes = 0;
  #attempts = 0;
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

  get canReplay(): boolean {
    return !!(this.#chunks ?? this.#blob);
  }

  /** The body of the next attempt. Calls `abort` if the source fails. REQUIRES: canReplay. */
  async open(abort: (reason: unknown) => void): Promise<BodyInit> {
    if (!IS_BROWSER) return this.#stream(abort);
    this.#blob ??= new Response(this.#stream(abort)).blob();
    return await this.#blob;
  }

  /** Releases a source that was not read to its end. */
  close(): void {
    Promise.resolve()
      .then(this.#cancel)
      .catch(() => undefined);
  }

  #stream(abort: (reason: unknown) => void): ReadableStream<Bytes> {
    const attempt = ++this.#attempts;
    const replayed = [...(this.#chunks ?? [])];
    const pull = async (controller: ReadableStreamDefaultController<Bytes>): Promise<void> => {
      // A runtime may go on reading the body of a failed attempt, and must not take chunks from the next.
      if (attempt !== this.#attempts) throw new Error("The attempt has ended");
      const chunk = await (replayed.shift() ?? this.#read()).catch((error) => {
        // workerd ends a body that fails as if it were complete, so the server would store a part of the value.
        abort(error);
        throw error;
      });
      if (chunk) controller.enqueue(chunk);
      else controller.close();
    };
    return new ReadableStream({ pull }, { highWaterMark: 0 });
  }

  #read(): Promise<Bytes | null> {
    const chunk = this.#take();
    this.#chunks?.push(chunk);
    return chunk;
  }

  async #take(): Promise<Bytes | null> {
    try {
      const { done, value } = await this.#next();
      if (done) return null;
      const bytes = toBytes(value as Uint8Array);
      this.#bytes += bytes.length;
      if (this.#bytes > REPLAY_BYTES_MAX) this.#chunks = undefined;
      // A source may reuse its buffer before the chunk is sent.
      return bytes.slice();
    } catch (error) {
      this.failure = { error };
      throw error;
    }
  }
}
brand(Upload, "Upload");
