/** The clock and timers that a test store gives its clients. */
import type { ClientWorld } from "../../src/client/contract/http.ts";
import { onAbort } from "../../src/client/transport/signals.ts";
import { type KeepAlive, runAsTimer } from "./keep-alive.ts";
import type { TestClock } from "./test-clock.ts";

export class ClientTime {
  readonly #clock: TestClock;
  readonly #alive: KeepAlive;
  /** Each wakes one sleeper. */
  readonly #sleepers = { sleep: new Set<() => void>(), reconnect: new Set<() => void>() };
  #resets = 0;
  #isOver = false;

  constructor(clock: TestClock, alive: KeepAlive) {
    this.#clock = clock;
    this.#alive = alive;
  }

  readonly world: Omit<ClientWorld, "fetch" | "timeout" | "chance"> = {
    nowMs: () => this.#clock.monotonicMs(),
    wallMs: () => this.#clock.wallMs(),
    after: (delayMs, act) => {
      const end = this.#alive.begin("timer");
      const fire = (): void => {
        end();
        runAsTimer(act);
      };
      // Whether a lock outlasts an advance then depends only on its lease, and not on where the steps fall.
      const timer = this.#clock.after(delayMs, fire, { skipsSteps: true });
      return () => {
        end();
        timer.cancel();
      };
    },
    sleep: (delayMs, signal) => this.#sleep("sleep", delayMs, signal),
    sleepToReconnect: (delayMs, signal) => this.#sleep("reconnect", delayMs, signal),
    resets: () => this.#resets,
  };

  /** Makes all clients forget the node that was replaced. A watch no longer waits because of its faults. */
  reset(): void {
    this.#resets++;
    for (const wake of this.#sleepers.reconnect) wake();
  }

  /** Wakes the calls that wait for a retry, so that they learn that the store is closed. */
  end(): void {
    this.#isOver = true;
    for (const wake of [...this.#sleepers.sleep, ...this.#sleepers.reconnect]) wake();
  }

  #sleep(
    activity: "sleep" | "reconnect",
    delayMs: number,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    if (this.#isOver) return new Promise((resolve) => this.#clock.endOfTurn(resolve));
    return new Promise((resolve) => {
      if (signal?.aborted) return;
      const end = this.#alive.begin(activity);
      const stop = (): void => {
        end();
        timer.cancel();
        this.#sleepers[activity].delete(wake);
      };
      const wake = (): void => {
        stop();
        stopSignal();
        resolve();
      };
      const timer = this.#clock.after(delayMs, wake);
      const stopSignal = onAbort(signal, stop);
      this.#sleepers[activity].add(wake);
    });
  }
}
