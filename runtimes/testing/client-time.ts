/** The clock and timers that a test store gives its clients. */
import type { ClientWorld } from "../../src/client/contract/http.ts";
import { onAbort } from "../../src/client/transport/signals.ts";
import type { KeepAlive } from "./keep-alive.ts";
import type { TestClock } from "./test-clock.ts";

export class ClientTime {
  readonly #clock: TestClock;
  readonly #alive: KeepAlive;
  readonly #sleepers = new Set<() => void>();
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
        act();
      };
      // Whether a lock outlasts an advance then depends only on its lease, and not on where the steps fall.
      const timer = this.#clock.after(delayMs, fire, { skipsSteps: true });
      return () => {
        end();
        timer.cancel();
      };
    },
    sleep: (delayMs, signal) => this.#sleep(delayMs, signal),
  };

  /** Wakes the calls that wait for a retry, so that they learn that the store is closed. */
  end(): void {
    this.#isOver = true;
    for (const wake of this.#sleepers) wake();
  }

  #sleep(delayMs: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.#isOver) return new Promise((resolve) => this.#clock.endOfTurn(resolve));
    return new Promise((resolve) => {
      if (signal?.aborted) return;
      const end = this.#alive.begin("sleep");
      const stop = (): void => {
        end();
        timer.cancel();
        this.#sleepers.delete(wake);
      };
      const wake = (): void => {
        stop();
        stopSignal();
        resolve();
      };
      const timer = this.#clock.after(delayMs, wake);
      const stopSignal = onAbort(signal, stop);
      this.#sleepers.add(wake);
    });
  }
}
