/** Decides which calls belong to one tick. */

import { type Globals, isFakeTimer, isServerRuntime } from "../transport/runtime.ts";

/** Calls `end` once, when the current tick is over. `activity` grows with each call in the tick. */
export type TickEnd = (end: () => void, activity: () => number) => void;

/** Callers that one response has woken reach their next call after different numbers of microtasks. */
const QUIET_MICROTASKS = 64;

/**
 * On Node, Bun and Deno a tick is a turn of the event loop, so calls from separate I/O callbacks share a batch. In a
 * Worker the next callback may belong to another request, which must not wait for this one's I/O.
 */
export function tickEndOf(globals: Globals): TickEnd {
  if (!isServerRuntime(globals) || globals.setImmediate === undefined) return afterMicrotasks;
  return (end, activity) =>
    isFakeTimer(globals.setImmediate)
      ? afterMicrotasks(end, activity)
      : globals.setImmediate?.(end);
}

/** Never yields to the event loop. */
function afterMicrotasks(end: () => void, activity: () => number): void {
  const wait = (seen: number, quiet: number): void => {
    const now = activity();
    if (now === seen && quiet === QUIET_MICROTASKS) end();
    else void Promise.resolve().then(() => wait(now, now === seen ? quiet + 1 : 0));
  };
  wait(activity(), 0);
}
