import {
  BODY_BYTES_UNTIMED,
  CLIENT_BODIES_BYTES_MAX,
  CLIENT_LONG_BODIES_BYTES_MAX,
  CLIENT_LONG_BODIES_BYTES_MIN,
  UPLOADS_BYTES_MAX,
  UPLOADS_BYTES_MIN,
} from "../../core/base/limits.ts";
import { memberShare } from "../../core/base/member-share.ts";
import { keptBytes } from "../../core/base/slab.ts";
import type { Clock } from "../../env/clock.ts";
import { overloaded } from "../../service/refusal.ts";
import type { HttpConfig } from "../message/deps.ts";
import type { Bodies, HttpRequest } from "../message/http-request.ts";
import { UploadBudget } from "../message/upload-budget.ts";
import { announcedBytes, BodyStream, checkLength, notArrived } from "./body-stream.ts";

/** A member of a machine gets its share of each budget. */
export function createBodies(clock: Clock, { requestTimeoutMs, cores }: HttpConfig): Bodies {
  const longBytesMax = memberShare(
    CLIENT_LONG_BODIES_BYTES_MAX,
    cores,
    CLIENT_LONG_BODIES_BYTES_MIN,
  );
  const shortBytes = memberShare(CLIENT_BODIES_BYTES_MAX - CLIENT_LONG_BODIES_BYTES_MAX, cores);
  return {
    timeoutMs: requestTimeoutMs,
    heldBytes: 0,
    bytesMax: longBytesMax + shortBytes,
    longBytesMax,
    uploads: new UploadBudget(clock, memberShare(UPLOADS_BYTES_MAX, cores, UPLOADS_BYTES_MIN)),
  };
}

/**
 * Reads the whole body into memory. An announced length over the limit is refused before a byte is read; a chunked body
 * is counted as it arrives. The bytes count against the node's memory budget until `releaseBody`.
 * @throws HttpProblem 400, 408, 413, 415; Refusal 503 when the budget is exhausted.
 */
export async function readBody(req: HttpRequest, bytesMax: number): Promise<Uint8Array> {
  const announced = announcedBytes(req, bytesMax);
  const arrived = announced === null ? null : takeArrivedBody(req, announced);
  if (arrived !== null) return arrived;
  if (announced !== null && announced <= BODY_BYTES_UNTIMED) {
    holdBytes(req, announced);
    let bytes: ArrayBuffer;
    try {
      bytes = await req.raw.arrayBuffer();
    } catch (cause) {
      throw notArrived(cause);
    }
    checkLength(bytes.byteLength, announced, bytesMax);
    return new Uint8Array(bytes);
  }
  // Refuse a body that cannot fit before it is sent, but reserve memory only as it arrives. Otherwise a few slow
  // uploads would lock out all others.
  if (announced !== null) assertSpace(req, announced);
  const stream = new BodyStream(req, announced, bytesMax);
  try {
    const gathered = new GatheredBody(req, announced ?? bytesMax);
    for (let piece = await stream.next(); piece !== null; piece = await stream.next()) {
      gathered.add(piece);
    }
    return gathered.take();
  } finally {
    stream.end();
  }
}

/** Like `readBody`, for a body that the listener already has. Null for any other. @throws Refusal 503 */
export function takeArrivedBody(req: HttpRequest, announced: number): Uint8Array | null {
  if (req.wireBody?.length !== announced) return null;
  holdBytes(req, announced);
  if (announced <= BODY_BYTES_UNTIMED) return keptBytes.copy(req.wireBody);
  // So long a body shares its buffer only with its head.
  return new Uint8Array(req.wireBody.buffer, req.wireBody.byteOffset, announced);
}

/** A growing buffer for one body, counted against the memory budget. */
export class GatheredBody {
  readonly #req: HttpRequest;
  readonly #likelyMax: number;
  #buffer = new Uint8Array(0);
  length = 0;

  constructor(req: HttpRequest, likelyMax: number) {
    this.#req = req;
    this.#likelyMax = likelyMax;
  }

  /** @throws Refusal 503 */
  add(bytes: Uint8Array): void {
    const needed = this.length + bytes.length;
    if (needed > this.#buffer.length) {
      const grownBytes = Math.max(needed, Math.min(this.#likelyMax, 2 * this.length));
      holdBytes(this.#req, grownBytes - this.#buffer.length);
      const grown = new Uint8Array(grownBytes);
      grown.set(this.#buffer.subarray(0, this.length));
      this.#buffer = grown;
    }
    this.#buffer.set(bytes, this.length);
    this.length = needed;
  }

  take(): Uint8Array {
    return this.length === this.#buffer.length ? this.#buffer : this.#buffer.slice(0, this.length);
  }
}

/** Counts bytes against the memory budget until `releaseBody`. @throws Refusal 503 */
export function holdBytes(req: HttpRequest, bytes: number): void {
  assertSpace(req, bytes);
  req.bodies.heldBytes += bytes;
  req.heldBytes += bytes;
}

function assertSpace(req: HttpRequest, bytes: number): void {
  const { bodies } = req;
  const isLong = req.heldBytes + bytes > BODY_BYTES_UNTIMED;
  const bytesMax = isLong ? bodies.longBytesMax : bodies.bytesMax;
  if (bodies.heldBytes + bytes > bytesMax) {
    throw overloaded(
      "The node has no memory left for request bodies. Nothing was done; retry after the time in Retry-After",
    );
  }
}

/** Must be called at the end of every request that may have read a body, even a failed one. Idempotent. */
export function releaseBody(req: HttpRequest): void {
  req.bodies.heldBytes -= req.heldBytes;
  req.heldBytes = 0;
  req.lease?.release();
}
