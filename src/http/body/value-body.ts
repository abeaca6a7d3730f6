/** Reads the body of a PUT into the service's intake. */
import type { Caller } from "../../core/access/fair-shares.ts";
import {
  LARGE_VALUE_BYTES,
  PIECE_BYTES,
  SLOW_UPLOAD_BYTES,
  UPLOAD_BYTES,
} from "../../core/base/limits.ts";
import type { Clock } from "../../env/clock.ts";
import { freeBytes } from "../../env/free-bytes.ts";
import type { ReceivedValue, ValueIntake } from "../../service/value-intake.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { GatheredBody, readBody, takeArrivedBody } from "./body.ts";
import { announcedBytes, BodyStream } from "./body-stream.ts";

/** A client counts as slow if one piece takes longer than this. A full budget of faster ones keeps a node busy. */
const SLOW_PIECE_MS = 100;

/** Returns a promise only if it must wait. @throws HttpProblem 400, 408, 413, 415; Refusal 503; DiskFullError */
export function readValue(
  req: HttpRequest,
  intake: ValueIntake,
): ReceivedValue | Promise<ReceivedValue> {
  const announced = announcedBytes(req, intake.bytesMax);
  if (announced === null || announced > LARGE_VALUE_BYTES)
    return streamValue(req, intake, announced);
  const arrived = takeArrivedBody(req, announced);
  if (arrived !== null) return intake.whole(arrived);
  return readBody(req, intake.bytesMax).then((value) => intake.whole(value));
}

async function streamValue(
  req: HttpRequest,
  intake: ValueIntake,
  announced: number | null,
): Promise<ReceivedValue> {
  const reserve = () => reserveUpload(req, intake.caller, UPLOAD_BYTES, null);
  // A chunked body reserves memory only once it turns out to be large.
  if (announced === null) intake.begin(new GatheredBody(req, LARGE_VALUE_BYTES), reserve);
  else {
    await reserve();
    intake.begin(null);
  }
  const stream = new BodyStream(req, announced, intake.bytesMax);
  try {
    const speed = new ClientSpeed(req.env.clock);
    for (;;) {
      const piece = await speed.time(stream.next());
      if (piece === null) break;
      // A slow upload holds only the piece that is being filled, so many of them must not lock out the others.
      req.lease?.hold(speed.isSlow(stream.bytes) ? SLOW_UPLOAD_BYTES : UPLOAD_BYTES);
      await intake.add(piece);
      if (req.isBodyOurs) freeBytes(piece);
    }
    // From here on it waits for the cluster, which must hold back further uploads.
    req.lease?.hold(UPLOAD_BYTES);
    return await intake.end();
  } finally {
    stream.end();
  }
}

/** Detects whether the client or this node is the bottleneck. */
class ClientSpeed {
  readonly #clock: Clock;
  #waitedMs = 0;
  #sinceBytes = 0;
  #isSlow = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  async time<T>(pending: Promise<T>): Promise<T> {
    const clock = this.#clock;
    let beganMs = Number.POSITIVE_INFINITY;
    // Until the event loop has made a whole turn, the bytes may be waiting in the socket for this node.
    clock.endOfTurn(() => clock.endOfTurn(() => (beganMs = clock.monotonicMs())));
    const result = await pending;
    this.#waitedMs += Math.max(0, clock.monotonicMs() - beganMs);
    return result;
  }

  /** `bytes` is the total received so far. */
  isSlow(bytes: number): boolean {
    const isPiece = bytes - this.#sinceBytes >= PIECE_BYTES;
    if (isPiece || this.#waitedMs > SLOW_PIECE_MS) this.#isSlow = this.#waitedMs > SLOW_PIECE_MS;
    if (isPiece) {
      this.#waitedMs = 0;
      this.#sinceBytes = bytes;
    }
    return this.#isSlow;
  }
}

/** Waits for memory, which `releaseBody` returns. At most once per request. @throws Refusal 503 */
export async function reserveUpload(
  req: HttpRequest,
  caller: Caller,
  bytes: number,
  timeoutMs: number | null = req.bodies.timeoutMs,
): Promise<void> {
  req.lease = await req.bodies.uploads.enter(caller, bytes, timeoutMs, req.raw);
}
