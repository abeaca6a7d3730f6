/** Contenders for two locks. Some hold one beyond its first lease, and some crash with it. */
import type { GyreClient } from "../../../../src/client/client.ts";
import { isError } from "./library.ts";
import { ATOMIC, type Scene, sleep, type Workload } from "./scene.ts";
import { type Holding, judgeHoldings } from "./verdicts.ts";

const WORKERS = 6;
const KEYS_AT_ONCE = 2;
/** The workers then move on to new keys, because a lease that began under a wrong clock may last for hours. */
const ROUND_MS = 20_000;
const LEASE_MS = 1_000;
/** Nodes count whole milliseconds on another clock. */
const CLOCK_SLACK_MS = 5;

export class Locks implements Workload {
  readonly #scene: Scene;
  readonly #holdings: (Holding & { readonly key: string })[] = [];
  #abandoned = 0;
  #lost = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  run(): Promise<unknown> {
    return this.#scene.workers(
      WORKERS,
      30,
      (worker) => () =>
        this.#hold(
          worker,
          `lock-${Math.floor(performance.now() / ROUND_MS)}-${worker % KEYS_AT_ONCE}`,
        ),
    );
  }

  check(): Promise<string> {
    for (const [key, holdings] of Map.groupBy(this.#holdings, (holding) => holding.key)) {
      for (const text of judgeHoldings(holdings)) this.#scene.report("locks", key, text);
    }
    const { length } = this.#holdings;
    if (length === 0) this.#scene.report("idle", "locks", "nobody acquired a lock");
    return Promise.resolve(
      `locks: ${length} acquired, ${this.#abandoned} abandoned, ${this.#lost} leases lost`,
    );
  }

  async #hold(worker: number, key: string): Promise<void> {
    const luck = this.#scene.random();
    const crashes = luck < 0.05;
    let leaseEndMs = 0;
    const library = this.#scene.library(worker >> 1);
    const client = watched(this.#scene.client(worker, ATOMIC, library), (sentMs) => {
      leaseEndMs = sentMs + LEASE_MS - CLOCK_SLACK_MS;
    });
    try {
      const lock = await library.acquireLock(client, key, {
        leaseMs: LEASE_MS,
        waitMs: 2_000,
        renew: !crashes,
      });
      const fromMs = performance.now();
      if (crashes) this.#abandoned++;
      else await sleep(luck > 0.95 ? 1.5 * LEASE_MS : this.#scene.below(30));
      const releasedMs = crashes ? Number.POSITIVE_INFINITY : performance.now();
      if (releasedMs > leaseEndMs && !crashes && !lock.signal.aborted)
        this.#scene.report("locks", key, `the signal of ${lock.token} outlived its lease`);
      this.#holdings.push({
        key,
        token: lock.token,
        fromMs,
        untilMs: Math.min(releasedMs, leaseEndMs),
      });
      if (!crashes && !(await lock.release())) this.#lost++;
    } catch (error) {
      if (!isError(error, "LockTimeoutError")) this.#scene.isUncertain(key, error);
    }
  }
}

/** Tells when each acknowledged request for a lease was sent, so that the check does not rely on the lock's own account. */
function watched(client: GyreClient, onLease: (sentMs: number) => void): GyreClient {
  const timed =
    <Args extends unknown[], Result>(send: (...args: Args) => Promise<Result>) =>
    async (...args: Args): Promise<Result> => {
      const sentMs = performance.now();
      const result = await send(...args);
      if (result !== undefined) onLease(sentMs);
      return result;
    };
  return Object.assign(client, {
    add: timed(client.add.bind(client)),
    touch: timed(client.touch.bind(client)),
  });
}
