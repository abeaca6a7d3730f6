/** Bursts of 120 concurrent requests through three nodes against a limit of 20, within one window. See also windows.ts. */
import { ATOMIC, type Scene, sleep, type Workload } from "./scene.ts";
import { judgeLimit } from "./verdicts.ts";

const LIMIT = 20;
const REQUESTS = 120;
const NODES = 3;
const PAUSE_MS = 3_000;
/** `shared`: one limiter for each node. Otherwise each request has its own client and limiter, as in a Worker. */
const FORMS = [
  { algorithm: "fixed", shared: false },
  { algorithm: "sliding", shared: true },
  { algorithm: "fixed", shared: true },
  { algorithm: "sliding", shared: false },
] as const;

export class Limits implements Workload {
  readonly #scene: Scene;
  #bursts = 0;
  #undisturbed = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  async run(): Promise<void> {
    while (this.#scene.isRunning) {
      await this.#burst();
      for (let waitedMs = 0; waitedMs < PAUSE_MS && this.#scene.isRunning; waitedMs += 100)
        await sleep(100);
    }
  }

  async check(): Promise<string> {
    for (const _ of FORMS) {
      const failed = await this.#burst();
      if (failed > 0)
        this.#scene.report(
          "limits",
          `limit-${this.#bursts}`,
          `${failed} requests failed on the healed cluster`,
        );
    }
    return `limits: ${this.#bursts} bursts, ${this.#undisturbed} without a failed request and so with exactly ${LIMIT} of ${REQUESTS} allowed`;
  }

  /** Returns how many requests failed. */
  async #burst(): Promise<number> {
    const { algorithm, shared } = FORMS[++this.#bursts % FORMS.length] ?? FORMS[0];
    const key = `limit-${this.#bursts}`;
    const limiterAt = (node: number) => {
      const library = this.#scene.library(node);
      const first = Math.floor((node * this.#scene.urls.length) / NODES);
      return library.createRateLimiter(this.#scene.client(first, ATOMIC, library), {
        algorithm,
        prefix: "limit:",
        limit: LIMIT,
        windowSeconds: 600,
        timeoutMs: 20_000,
      });
    };
    const limiters = Array.from({ length: NODES }, (_, node) => limiterAt(node));
    const results = await Promise.allSettled(
      Array.from({ length: REQUESTS }, (_, i) =>
        ((shared && limiters[i % NODES]) || limiterAt(i % NODES)).limit(key),
      ),
    );
    const allowed = results.filter(
      (each) => each.status === "fulfilled" && each.value.allowed,
    ).length;
    const errors = results.flatMap((each) => (each.status === "rejected" ? [each.reason] : []));
    for (const error of errors) this.#scene.noteLimiterError(key, error);
    for (const text of judgeLimit(LIMIT, allowed, errors.length))
      this.#scene.report("limits", key, `${algorithm}: ${text}`);
    if (errors.length === 0) this.#undisturbed++;
    return errors.length;
  }
}
