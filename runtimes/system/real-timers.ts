/**
 * Timers and clocks that the fake timers of an application's test do not stop. Code that can run in an embedded node
 * imports these instead of using the globals.
 *
 * Jest, Bun and Deno fake only the globals. Vitest and node:test also patch node:timers, so its functions are captured
 * here, and replaced if they are fakes already.
 */
import { performance } from "node:perf_hooks";
import process from "node:process";
import timers from "node:timers";
import { runInNewContext } from "node:vm";
import { isFakeTimer } from "../../src/client/transport/runtime.ts";
import { atomicsTimers } from "./atomics-timers.ts";
import { denoTimers } from "./deno-timers.ts";

type Timers = Pick<typeof timers, keyof typeof atomicsTimers>;

const areFaked = [timers.setTimeout, timers.setInterval, timers.setImmediate].some(isFakeTimer);
const unfaked = "Deno" in globalThis ? denoTimers : timers;
const real = (areFaked ? atomicsTimers : unfaked) as unknown as Timers;

export const setTimeout: Timers["setTimeout"] = real.setTimeout;
export const clearTimeout: Timers["clearTimeout"] = real.clearTimeout;
export const setInterval: Timers["setInterval"] = real.setInterval;
export const clearInterval: Timers["clearInterval"] = real.clearInterval;
export const setImmediate: (act: () => void) => unknown = real.setImmediate;
export const nextTick: (act: () => void) => void = isFakeTimer(process.nextTick)
  ? (act) => void Promise.resolve().then(act)
  : process.nextTick;

export function sleep(delayMs: number, { ref = true } = {}): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, delayMs);
    if (!ref) timer.unref();
  });
}

export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

let readUntouchedDate: (() => number) | undefined;

/** The machine's time, whatever `Date` says. The first call creates a realm, which takes about a millisecond. */
export function realWallMs(): number {
  // The call must be in that realm too: once optimized, Bun's `Date.now` gives the fake time of its caller's realm.
  readUntouchedDate ??= runInNewContext("() => Date.now()") as () => number;
  return readUntouchedDate();
}

/** Like `performance.now()`. */
export const monotonicMs: () => number =
  "Bun" in globalThis ? monotonicOnBun() : () => performance.now();

/** Bun's fake timers stop all of its monotonic clocks, so the wall clock stands in while they are on. */
function monotonicOnBun(): () => number {
  let wasFaked = false;
  let offsetMs = 0;
  let lastMs = 0;
  return () => {
    const isFaked = "clock" in globalThis.setTimeout;
    const readMs = isFaked ? realWallMs() : performance.now();
    if (isFaked !== wasFaked || readMs + offsetMs < lastMs) offsetMs = lastMs - readMs;
    wasFaked = isFaked;
    lastMs = Math.max(lastMs, readMs + offsetMs);
    return lastMs;
  };
}
