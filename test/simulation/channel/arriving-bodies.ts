/** The ways in which a listener gets a request's body. They decide whether the request is passed to the home member. */
import type { RequestInfo } from "../../../src/http/message/http-request.ts";
import type { SeededRandom } from "../seeded-random.ts";
import type { SimProcess } from "../sim-process.ts";

export type Arrival = "whole" | "announced" | "chunked" | "continued";

/** The longest time from the head of a request to the end of its body. */
export const ARRIVING_MS_MAX = 60;
const CHUNKS_MAX = 3;

/** `arriving` is the probability that the body comes after the head. */
export function drawArrival(random: SeededRandom, arriving: number): Arrival {
  if (!random.chance(arriving)) return "whole";
  return random.pick(["announced", "announced", "chunked", "continued"] as const);
}

/** The request as the listener of `process` hands it over. */
export function received(
  { url, method, headers: sent }: Request,
  body: Uint8Array<ArrayBuffer>,
  how: { readonly arrival: Arrival; readonly random: SeededRandom; readonly process: SimProcess },
): { readonly request: Request; readonly info: RequestInfo } {
  const { arrival, random, process } = how;
  const headers = new Headers(sent);
  if (arrival === "chunked") headers.set("transfer-encoding", "chunked");
  else headers.set("content-length", String(body.length));
  if (arrival === "continued") headers.set("expect", "100-continue");
  if (arrival === "whole") {
    return { request: new Request(url, { method, headers, body }), info: { wireBody: body } };
  }
  const init = { method, headers, body: inChunks(body, random, process), duplex: "half" };
  return { request: new Request(url, init), info: {} };
}

function inChunks(
  body: Uint8Array,
  random: SeededRandom,
  process: SimProcess,
): ReadableStream<Uint8Array> {
  const chunkBytes = Math.ceil(body.length / random.integer(1, CHUNKS_MAX));
  const gapMs = random.between(0, ARRIVING_MS_MAX / CHUNKS_MAX);
  let isCancelled = false;
  const send = (controller: ReadableStreamDefaultController<Uint8Array>, at: number): void => {
    process.clock.after(gapMs, () => {
      if (isCancelled) return;
      controller.enqueue(body.slice(at, at + chunkBytes));
      if (at + chunkBytes < body.length) send(controller, at + chunkBytes);
      else controller.close();
    });
  };
  return new ReadableStream({
    start: (controller) => send(controller, 0),
    cancel: () => {
      isCancelled = true;
    },
  });
}
