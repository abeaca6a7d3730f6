import type { ClientWorld } from "../../src/client/contract/http.ts";
import { onAbort } from "../../src/client/transport/signals.ts";
import { monotonicMs } from "../system/real-timers.ts";
import { systemClock } from "../system/system-clock.ts";

/** The time of an in-process client. Like the node's, it goes on under the fake timers of an application's test. */
export const realClientTime: Pick<ClientWorld, "nowMs" | "sleep" | "after"> = {
  nowMs: monotonicMs,
  sleep: (delayMs, signal) =>
    new Promise((resolve) => {
      const timer = systemClock.after(delayMs, () => {
        stopSignal();
        resolve();
      });
      const stopSignal = onAbort(signal, () => timer.cancel());
    }),
  after: (delayMs, act) => {
    const timer = systemClock.after(delayMs, act);
    return () => timer.cancel();
  },
};
