/** Feeds a body to a parser that keeps most of it in memory. */
import type { Caller } from "../../core/access/fair-shares.ts";
import { BATCH_BYTES_MAX, LARGE_VALUE_BYTES, PIECE_BYTES } from "../../core/base/limits.ts";
import { TimeSlice } from "../../service/time-slice.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { holdBytes, readBody } from "./body.ts";
import { announcedBytes, BodyStream } from "./body-stream.ts";
import { reserveUpload } from "./value-body.ts";

interface Parser {
  /** May keep the chunk. */
  push(chunk: Uint8Array): void;
}

/**
 * Returns the body's length. A long body waits for memory in the upload budget before it is read. It takes at most
 * BATCH_BYTES_MAX there, to leave room for other uploads; the rest counts against the budget for all bodies.
 * @throws HttpProblem 400, 408, 413, 415; Refusal 503; whatever the parser throws.
 */
export async function feedBody(
  req: HttpRequest,
  caller: Caller,
  parser: Parser,
  bytesMax: number,
  waitMaxMs: number | null = req.bodies.timeoutMs,
): Promise<number> {
  const announced = announcedBytes(req, bytesMax);
  if (announced !== null && announced <= LARGE_VALUE_BYTES) {
    const body = await readBody(req, bytesMax);
    parser.push(body);
    return body.length;
  }
  // A chunked body may grow to the maximum.
  const reservedBytes = Math.min(announced ?? bytesMax, BATCH_BYTES_MAX);
  if (announced !== null) await reserveUpload(req, caller, reservedBytes, waitMaxMs);
  const stream = new BodyStream(req, announced, bytesMax);
  const timeSlice = new TimeSlice(req.env.clock);
  try {
    for (let part = await stream.next(); part !== null; part = await stream.next()) {
      const isLong = stream.bytes > LARGE_VALUE_BYTES;
      if (req.lease === null && isLong) await reserveUpload(req, caller, reservedBytes, waitMaxMs);
      if (req.lease === null || stream.bytes > reservedBytes) holdBytes(req, part.length);
      await pushInPieces(parser, part, timeSlice);
    }
    return stream.bytes;
  } finally {
    stream.end();
  }
}

/** Bun delivers chunks of several megabytes. */
async function pushInPieces(
  parser: Parser,
  chunk: Uint8Array,
  timeSlice: TimeSlice,
): Promise<void> {
  for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
    parser.push(chunk.subarray(at, at + PIECE_BYTES));
    while (timeSlice.shouldPause) await timeSlice.pause();
  }
}
