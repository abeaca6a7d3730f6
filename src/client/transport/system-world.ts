/** The network, time and randomness of the runtime. */
import { hiddenField } from "../contract/copies.ts";
import type { ClientWorld } from "../contract/http.ts";
import { onAbort } from "./signals.ts";

/** The longest timer that runtimes support. A longer one would fire at once. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** Captured, so that the fake timers of an application's test do not time out a request in flight. */
export const realTimers: Pick<typeof globalThis, "setTimeout" | "clearTimeout"> = {
  setTimeout: globalThis.setTimeout,
  clearTimeout: globalThis.clearTimeout,
};

export function systemWorld(): ClientWorld {
  return {
    fetch: (url, init) => fetch(url, init),
    nowMs: () => performance.now(),
    sleep: (delayMs, signal) =>
      new Promise((resolve) => {
        const timer = setTimeout(() => {
          stopSignal();
          resolve();
        }, delayMs);
        const stopSignal = onAbort(signal, () => clearTimeout(timer));
      }),
    timeout,
    chance: Math.random,
  };
}

/** Milliseconds since 1970. `Date` is looked up at each call, because a test may replace it. */
export function wallMsOf(world: ClientWorld): number {
  return world.wallMs?.() ?? Date.now();
}

function timeout(delayMs: number): AbortSignal {
  return AbortSignal.timeout(Math.min(delayMs, TIMEOUT_MS_MAX));
}

/** Marks the `timeout` above, in every copy of this module. */
const isSystemTimeout = hiddenField<true>("systemTimeout");
isSystemTimeout.set(timeout, true);

/**
 * Calls `act` with a TimeoutError after the delay. The result cancels that. Use it instead of `world.timeout`, whose
 * timer cannot be cleared, counts against a Worker's 10,000, and costs several times as much.
 */
export function after(
  world: ClientWorld,
  delayMs: number,
  act: (reason: unknown) => void,
): () => void {
  const fire = (): void => act(new DOMException("The operation timed out", "TimeoutError"));
  if (world.after) return world.after(delayMs, fire);
  if (!isSystemTimeout.get(world.timeout)) return onAbort(world.timeout(delayMs), act);
  // Workers and browsers throw "Illegal invocation" if these are called as methods of another object.
  const { setTimeout, clearTimeout } = realTimers;
  const timer = setTimeout(fire, Math.min(delayMs, TIMEOUT_MS_MAX));
  return () => clearTimeout(timer);
}

/** Calls `act` with a TimeoutError after the delay. The result cancels that. */
export type Timers = (delayMs: number, act: (reason: unknown) => void) => () => void;

/**
 * Timers that are due in the same millisecond share one of the runtime's, which is cleared when the last of them is
 * cancelled. Use the result only briefly: an application's test may have stopped the clock.
 */
export function sharedTimers(world: ClientWorld): Timers {
  const timers = new Map<number, readonly [Set<(reason: unknown) => void>, () => void]>();
  return (delayMs, act) => {
    const dueMs = Math.ceil(world.nowMs() + delayMs);
    const known = timers.get(dueMs);
    const acts = (known?.[0] ?? new Set()).add(act);
    const fire = (reason: unknown): void => {
      timers.delete(dueMs);
      for (const each of acts) each(reason);
    };
    const timer = known ?? [acts, after(world, delayMs, fire)];
    timers.set(dueMs, timer);
    return () => {
      if (!acts.delete(act) || acts.size > 0) return;
      timer[1]();
      if (timers.get(dueMs) === timer) timers.delete(dueMs);
    };
  };
}
