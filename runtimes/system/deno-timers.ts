/** On Deno, even a captured function of node:timers obeys the mock of node:test. So each call decides anew. */
import timers from "node:timers";
import { isFakeTimer } from "../../src/client/transport/runtime.ts";
import { atomicsTimers } from "./atomics-timers.ts";

type Starter = "setTimeout" | "setInterval" | "setImmediate";
type Handle = NodeJS.Timeout | undefined;

function starter(name: Starter): (...given: unknown[]) => unknown {
  return (...given) => {
    const source = isFakeTimer(globalThis[name]) ? atomicsTimers : timers;
    return Reflect.apply(source[name], undefined, given);
  };
}

/** The mock's `clearTimeout` ignores a real timer, but it cannot intercept the timer's own method. */
function clear(timer: Handle): void {
  if (timer?.close) timer.close();
  else timers.clearTimeout(timer);
}

export const denoTimers = {
  setTimeout: starter("setTimeout"),
  setInterval: starter("setInterval"),
  setImmediate: starter("setImmediate"),
  clearTimeout: clear,
  clearInterval: clear,
};
