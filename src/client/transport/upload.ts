/** A value that is put from a stream. */

import { cannotUse, isObject, wrongType } from "../contract/checks.ts";
import { brand } from "../contract/copies.ts";
import { type ByteStream, type Bytes, hasTag, toBytes } from "../contract/wire.ts";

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

/** The iterators that puts have read. One that is used again would yield nothing, or only the rest of its value. */
const used = new WeakSet<object>();

export class Upload {
  /** Set when the source has failed. That error is the caller's own, and not one of the connection. */
  failure: { readonly error: unknown } | undefined;
  /** Whether the last attempt has passed the end of the value to the runtime. */
  isComplete = false;
  readonly #next: () => Promise<{ readonly done?: boolean; readonly value?: unknown }>;
  readonly #cancel: () => unknown;
  /** The chunks so far, null for the end. Undefined once they are too many to keep. */
  #chunks: Promise<Bytes | null>[] | undefined = [];
  #bytes = 0;
  #isClosed = false;
  #blob: Promise<Blob> | undefined;
  /** The first half of a surrogate pair, if the last chunk was text that ended with it. */
  #half = "";

  /** @throws TypeError for a source that has been used up. */
  constructor(source: ByteStream) {
    if ("getReader" in source) {
      const reader = source.getReader();
      this.#next = () => reader.read();
      this.#cancel = () => reader.cancel();
    } else {
      const iterator = source[Symbol.asyncIterator]();
      // A stream of Node makes a new iterator each time.
      if (used.has(iterator) || Reflect.get(source, "readableEnded") === true)
        throw cannotUse("a stream that has been read before: make a new one for each put");
      used.add(iterator);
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
    this.#isClosed = true;
    Promise.resolve()
      .then(this.#cancel)
      .catch(() => undefined);
  }

  #stream(attempt: Sender, abort: (reason: unknown) => void): ReadableStream<Bytes> {
    const replayed = [...(this.#chunks ?? [])];
    this.isComplete = false;
    const pull = async (controller: ReadableStreamDefaultController<Bytes>): Promise<void> => {
      try {
        // A runtime may go on reading the body of a failed attempt, and must not take chunks from the next.
        const chunk = attempt.isEnded ? null : await (replayed.shift() ?? this.#read(attempt));
        // `close` makes a source look complete.
        if (attempt.isEnded || this.#isClosed) throw new Error("The attempt has ended");
        if (chunk) return controller.enqueue(chunk);
        this.isComplete = true;
        controller.close();
      } catch (error) {
        // workerd ends a body that fails as if it were complete, so the server would store a part of the value.
        abort(error);
        throw error;
      }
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
      if (done && !this.#half) return null;
      const bytes = this.#bytesOf(done ? undefined : value);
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

  /** Text may be split anywhere, but a surrogate pair must be encoded as one. @throws TypeError */
  #bytesOf(chunk: unknown): Bytes {
    if (typeof chunk === "string") {
      const text = this.#half + chunk;
      this.#half = /[\ud800-\udbff]/.test(text.slice(-1)) ? text.slice(-1) : "";
      return toBytes(this.#half ? text.slice(0, -1) : text);
    }
    if (this.#half) throw cannotUse("text that ends within a surrogate pair: it has no UTF-8 form");
    // `Readable.from(bytes)` yields numbers, whose digits are not the value.
    if (!(ArrayBuffer.isView(chunk) || hasTag(chunk, "ArrayBuffer")))
      throw wrongType("a chunk of a stream", chunk, "text or bytes");
    return toBytes(chunk as Uint8Array);
  }
}
brand(Upload, "Upload");
