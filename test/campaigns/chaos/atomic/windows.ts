/** A steady stream of requests against limits whose windows end sooner than a fault does. */
import { ATOMIC, type Scene, sleep, type Workload } from "./scene.ts";
import { judgeWindows, type LimitedRequest } from "./verdicts.ts";

const LIMIT = 1;
const WINDOW_MS = 500;
/** Requests do not wait for each other, so they pile up during a stall. */
const INTERVAL_MS = 100;
/** A request that failed may use up room at any later time, which a new key leaves behind. */
const REQUESTS_PER_KEY = 60;

export class Windows implements Workload {
  readonly #scene: Scene;
  readonly #algorithm: "fixed" | "sliding";
  readonly #byKey = new Map<string, LimitedRequest[]>();

  constructor(scene: Scene, algorithm: "fixed" | "sliding") {
    this.#scene = scene;
    this.#algorithm = algorithm;
  }

  async run(): Promise<void> {
    const requests: Promise<void>[] = [];
    while (this.#scene.isRunning) {
      requests.push(this.#request(requests.length));
      await sleep(INTERVAL_MS);
    }
    await Promise.all(requests);
  }

  check(): Promise<string> {
    const algorithm = this.#algorithm;
    for (const [key, requests] of this.#byKey)
      for (const text of judgeWindows({ algorithm, limit: LIMIT, windowMs: WINDOW_MS }, requests))
        this.#scene.report("windows", key, text);
    const all = [...this.#byKey.values()].flat();
    const count = (allowed: boolean | null) => all.filter((one) => one.allowed === allowed).length;
    if (count(true) === 0) this.#scene.report("idle", algorithm, "no request was allowed");
    return Promise.resolve(
      `${algorithm} windows of ${WINDOW_MS} ms: ${count(true)} allowed, ${count(false)} refused, ${count(null)} failed`,
    );
  }

  async #request(number: number): Promise<void> {
    const scene = this.#scene;
    const key = `${this.#algorithm}-${Math.floor(number / REQUESTS_PER_KEY)}`;
    const library = scene.library(number);
    const client = scene.client(scene.below(scene.urls.length), ATOMIC, library);
    const options = {
      algorithm: this.#algorithm,
      prefix: "limit:",
      limit: LIMIT,
      windowSeconds: WINDOW_MS / 1000,
    };
    const began = performance.now();
    const allowed = await library
      .createRateLimiter(client, options)
      .limit(key)
      .then(
        (result) => result.allowed,
        (error) => {
          scene.noteLimiterError(key, error);
          return null;
        },
      );
    const requests = this.#byKey.get(key) ?? [];
    // A sliding window keeps the clients' times.
    const mayLast =
      allowed === true && this.#algorithm === "fixed" && scene.excusesLateExpiry(began);
    requests.push({ began, ended: performance.now(), allowed, mayLast });
    this.#byKey.set(key, requests);
  }
}
