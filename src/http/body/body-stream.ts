import { counted } from "../../core/base/counted.ts";
import { BODY_BYTES_PER_SECOND_MIN, BODY_BYTES_UNTIMED } from "../../core/base/limits.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import { freeBytes } from "../../env/free-bytes.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { badRequest, HttpProblem } from "../message/problem.ts";

const DECIMAL = /^\d{1,15}$/;

/**
 * The announced length of the body, or null when it is chunked.
 * @throws HttpProblem 400, 413 or 415, before a byte is read.
 */
export function announcedBytes({ headers }: HttpRequest, bytesMax: number): number | null {
  const encoding = headers.get("content-encoding");
  if (encoding !== null && encoding.toLowerCase() !== "identity") {
    throw new HttpProblem(
      "unsupported_media_type",
      `Cannot take Content-Encoding "${encoding}": send the bytes unencoded; they are stored and served unchanged`,
    );
  }
  const header = headers.get("content-length");
  if (header === null) return null;
  if (!DECIMAL.test(header)) throw badRequest(`Cannot read Content-Length: ${header}`);
  const bytes = Number(header);
  if (bytes > bytesMax) throw tooLarge(bytesMax);
  return bytes;
}

function tooLarge(bytesMax: number): HttpProblem {
  return new HttpProblem(
    "payload_too_large",
    `The body is larger than ${counted(bytesMax, "byte")}`,
    {
      extra: { bytesMax },
    },
  );
}

/** Refuses a body that ends early, so that no truncated value is stored. @throws HttpProblem 400 or 413. */
export function checkLength(bytes: number, announced: number | null, bytesMax: number): void {
  if (bytes > bytesMax) throw tooLarge(bytesMax);
  if (announced !== null && bytes !== announced) {
    throw badRequest(
      `The body ended after ${bytes} of ${counted(announced, "byte")}: nothing was stored`,
    );
  }
}

/** A connection that breaks in the middle of a body is a client error, not a bug. */
export function notArrived(cause: unknown): HttpProblem {
  return badRequest(`The body did not arrive: ${cause instanceof Error ? cause.message : cause}`);
}

/**
 * Streams a long body. It never reads ahead of `next`, so the consumer applies backpressure to the client. Constructing
 * it sends `100 Continue` to a client that waits for it.
 */
export class BodyStream {
  readonly #announced: number | null;
  readonly #bytesMax: number;
  readonly #reader: ReadableStreamDefaultReader<Uint8Array> | null;
  readonly #deadline: BodyDeadline;
  readonly #keepsUnread: boolean;
  readonly #isWhole: HttpRequest["isBodyWhole"];
  /** Received so far. */
  bytes = 0;

  constructor(req: HttpRequest, announced: number | null, bytesMax: number) {
    this.#announced = announced;
    this.#bytesMax = bytesMax;
    this.#keepsUnread = req.keepsUnreadBody === true;
    this.#isWhole = req.isBodyWhole;
    this.#reader = req.raw.body?.getReader() ?? null;
    this.#deadline = new BodyDeadline(req.env.clock, req.bodies.timeoutMs, () =>
      this.#cancel("too slow"),
    );
  }

  /** The next chunk; null at the end. @throws HttpProblem 400, 408 or 413. */
  async next(): Promise<Uint8Array | null> {
    if (this.#reader === null) return this.#whole();
    this.#deadline.beginWait();
    const { done, value } = await this.#reader.read().catch((cause: unknown) => {
      throw notArrived(cause);
    });
    if (this.#deadline.isLate) {
      throw new HttpProblem(
        "request_timeout",
        `The body arrived too slowly: ${counted(this.bytes, "byte")} so far, want at least ${BODY_BYTES_PER_SECOND_MIN} per second`,
      );
    }
    if (done) return this.#whole();
    this.#deadline.received(value.length);
    this.bytes += value.length;
    if (this.bytes > this.#bytesMax) throw tooLarge(this.#bytesMax);
    return value;
  }

  #whole(): null {
    checkLength(this.bytes, this.#announced, this.#bytesMax);
    if (this.#isWhole?.() === false)
      throw notArrived("the connection closed before its last chunk");
    return null;
  }

  /** Must always be called. Discards the unread rest, unless the request keeps it. */
  end(): void {
    this.#deadline.stop();
    if (this.#keepsUnread) this.#reader?.releaseLock();
    else this.#cancel("refused");
  }

  /** Also ends a pending read. Errors from the cancellation no longer matter. */
  #cancel(reason: string): void {
    this.#reader?.cancel(reason).catch(() => undefined);
  }
}

/** A stall of this process costs a body at most one in so many parts of its credit. */
const LOOKS_PER_GRACE = 4;

/**
 * Ends a body that arrives too slowly. The body starts with `graceMs` of credit, and each byte earns the time that it
 * takes at the minimum rate, so large bodies get as long as they need. Credit is capped at `graceMs`, so a fast start
 * does not buy a long stall. Only time spent waiting for the client counts. Time during which the timer is overdue does
 * not: this process was stalled then, and the bytes may long be in the socket.
 */
class BodyDeadline {
  readonly #clock: Clock;
  readonly #graceMs: number;
  readonly #end: () => void;
  #spareMs: number;
  /** Null while no read is pending. */
  #sinceMs: number | null = null;
  #timer: Timer;
  #dueMs = 0;
  isLate = false;

  constructor(clock: Clock, graceMs: number, end: () => void) {
    this.#clock = clock;
    this.#graceMs = graceMs;
    this.#end = end;
    this.#spareMs = graceMs;
    this.#timer = this.#arm(graceMs);
  }

  beginWait(): void {
    this.#sinceMs = this.#clock.monotonicMs();
  }

  received(bytes: number): void {
    const earnedMs = (bytes * 1000) / BODY_BYTES_PER_SECOND_MIN;
    this.#spareMs = Math.min(this.#graceMs, this.#leftMs() + earnedMs);
    this.#sinceMs = null;
  }

  stop(): void {
    this.#timer.cancel();
  }

  #leftMs(): number {
    if (this.#sinceMs === null) return this.#spareMs;
    const untilMs = Math.min(this.#clock.monotonicMs(), this.#dueMs);
    return this.#spareMs - Math.max(0, untilMs - this.#sinceMs);
  }

  #arm(leftMs: number): Timer {
    const delayMs = Math.ceil(Math.min(leftMs, this.#graceMs / LOOKS_PER_GRACE));
    this.#dueMs = this.#clock.monotonicMs() + delayMs;
    return this.#clock.after(delayMs, () => {
      this.#spareMs = this.#leftMs();
      if (this.#sinceMs !== null) this.beginWait();
      if (this.#spareMs > 0) {
        this.#timer = this.#arm(this.#spareMs);
        return;
      }
      this.isLate = true;
      this.#end();
    });
  }
}

/**
 * Discards the unread rest of a long body, so that its sender gets to read the response. Listeners do that themselves
 * for a short one. Never rejects. REQUIRES: if the body was read in part, the request has `keepsUnreadBody`.
 */
export async function drainBody(req: HttpRequest, bytesMax: number): Promise<void> {
  const { method, headers } = req;
  if (method === "GET" || method === "HEAD" || req.wireBody !== null) return;
  const isShort = Number(headers.get("content-length") ?? Number.NaN) <= BODY_BYTES_UNTIMED;
  // A client that expects `100 Continue` is prepared for an early response.
  if (isShort || headers.get("expect") !== null) return;
  let stream: BodyStream | undefined;
  try {
    stream = new BodyStream(req, null, bytesMax);
    for (let part = await stream.next(); part !== null; part = await stream.next()) {
      if (req.isBodyOurs) freeBytes(part);
    }
  } catch {
    // The body is too long, too slow or cut off. A sender that is blocked notices only a broken connection.
    req.breakOff?.();
  } finally {
    stream?.end();
  }
}
