/** The network, time and randomness of the runtime. */
import type { ClientWorld } from "../contract/http.ts";
import { onAbort } from "./signals.ts";

/** The longest timer that runtimes support. A longer one would fire at once. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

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
    timeout: (delayMs) => AbortSignal.timeout(Math.min(delayMs, TIMEOUT_MS_MAX)),
    chance: Math.random,
  };
}
