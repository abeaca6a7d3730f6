import { PEER_BODY_BYTES_MAX, RECORD_ALONE_BYTES } from "../../../core/base/limits.ts";
import type { WireFields, WireValue } from "../wire/peer-channel.ts";
import { estimateWireBytes } from "../wire/peer-codec.ts";

/** Headroom for the envelope and for estimation errors. */
const BODY_SPACE_BYTES = 1 << 20;
/** A full batch of responses of this size fits in a body. */
const SMALL_BYTES = 32 << 10;
/** Body limit for responses above RECORD_ALONE_BYTES in a shared batch: a third of a second at 100 Mbit/s. */
const SHARED_BYTES_MAX = 4 << 20;
const MESSAGE_CHARACTERS_MAX = 500;

/** Collects the responses to one request's messages, in request order. */
export class PeerResponses {
  readonly count: number;
  /** (0, fields) or (1, [code, message, detail]) for each message: the flat form of peer-codec.ts. */
  readonly flat: WireValue[];
  missing: number;
  /** Called once, when the last response is set. */
  onComplete: (() => void) | null = null;
  /** To be called once all responses are encoded. */
  readonly whenEncoded: (() => void)[] = [];

  constructor(count: number) {
    this.count = count;
    this.missing = count;
    this.flat = new Array<WireValue>(2 * count).fill(null);
  }

  set(index: number, fields: WireFields): void {
    this.#put(index, 0, fields);
  }

  refuse(index: number, code: string, message: string, detail: WireValue = null): void {
    this.#put(index, 1, [code, message.slice(0, MESSAGE_CHARACTERS_MAX), detail]);
  }

  /** True if every message was refused as expired, so nothing was executed. */
  get areExpired(): boolean {
    for (let index = 0; index < this.count; index++) {
      if (this.flat[2 * index] !== 1) return false;
      if ((this.flat[2 * index + 1] as WireFields)[0] !== "expired") return false;
    }
    return this.count > 0;
  }

  #put(index: number, mark: 0 | 1, fields: WireFields): void {
    if (this.flat[2 * index] === null) this.missing--;
    this.flat[2 * index] = mark;
    this.flat[2 * index + 1] = fields;
    if (this.missing > 0 || this.onComplete === null) return;
    const complete = this.onComplete;
    this.onComplete = null;
    complete();
  }

  /**
   * Refuses responses that would overflow the body or delay the others on a slow link; the sender retries those alone.
   * Only large responses are refused, since those are reads. A write's small acknowledgement always fits.
   */
  fit(): void {
    let bytes = BODY_SPACE_BYTES;
    const large: [index: number, bytes: number][] = [];
    for (let index = 0; index < this.count; index++) {
      const responseBytes = estimateWireBytes(this.flat[2 * index + 1] as WireFields) + 1;
      if (responseBytes <= SMALL_BYTES) bytes += responseBytes;
      else large.push([index, responseBytes]);
    }
    for (const [index, responseBytes] of large) {
      const holdsUp = this.count > 1 && responseBytes > RECORD_ALONE_BYTES;
      const bytesMax = holdsUp ? SHARED_BYTES_MAX : PEER_BODY_BYTES_MAX;
      if (bytes + responseBytes <= bytesMax) bytes += responseBytes;
      else this.refuse(index, "answer_too_large", "The responses together exceed one body");
    }
  }
}
