/** Decides which calls belong to one tick. */

/** Calls `end` once, when the current tick is over. `activity` grows with each call in the tick. */
export type TickEnd = (end: () => void, activity: () => number) => void;

/** Callers that one response has woken reach their next call after different numbers of microtasks. */
const QUIET_MICROTASKS = 64;

interface Globals {
  readonly navigator?: { readonly userAgent?: string };
  readonly setImmediate?: (act: () => void) => unknown;
}

/**
 * On Node, Bun and Deno a tick is a turn of the event loop, so calls from separate I/O callbacks share a batch. In a
 * Worker the next callback may belong to another request, which must not wait for this one's I/O. Workers can have
 * `setImmediate` and `process` too, so only the runtime's name tells, and an unknown runtime counts as a Worker.
 */
export function tickEndOf(globals: Globals): TickEnd {
  if (!isServerRuntime(globals) || globals.setImmediate === undefined) return afterMicrotasks;
  return (end, activity) =>
    isFakeTimer(globals.setImmediate)
      ? afterMicrotasks(end, activity)
      : globals.setImmediate?.(end);
}

/** Vitest, Jest and Bun give their fakes a `clock`. Those of node:test are bound methods, or nameless on Deno. */
export function isFakeTimer(timer: { readonly name: string } | undefined): boolean {
  if (timer === undefined) return false;
  const { name } = timer;
  return "clock" in timer || name.startsWith("bound #") || (!name && "Deno" in globalThis);
}

/** True where one caller may wait for the I/O of another. */
export function isServerRuntime(globals: Globals): boolean {
  return /^(?:Node\.js|Bun|Deno)\//.test(globals.navigator?.userAgent ?? "");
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
