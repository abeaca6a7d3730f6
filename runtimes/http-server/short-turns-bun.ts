/**
 * Bun accepts connections, and handles the first request of each, until none is waiting. Meanwhile it reads no other
 * socket and runs no timer, so clients open more connections. If they arrive as fast as they are handled, the turn of
 * the event loop never ends. Putting a request aside costs much less than even refusing it.
 */
import { setImmediate } from "../system/real-timers.ts";

/** A callback at the end of every turn would cost a lone request too much. Until one is due, turns count as one. */
const UNWATCHED_REQUESTS = 32;
const REQUESTS_PER_TURN = 96;

type Handler = (request: Request) => Promise<Response> | Response;

/** Handles the first requests of a turn at once, and all others at its end. */
export function deferExcess(handle: Handler): Handler {
  let requests = 0;
  let ended: Promise<void> = Promise.resolve();
  return (request) => {
    if (++requests === UNWATCHED_REQUESTS) {
      ended = new Promise((resolve) => {
        setImmediate(() => {
          requests = 0;
          resolve();
        });
      });
    }
    return requests > REQUESTS_PER_TURN ? ended.then(() => handle(request)) : handle(request);
  };
}
