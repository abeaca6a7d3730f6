/**
 * Adds that each have an idempotency key of their own, and no sequence. An attempt that takes too long is repeated at
 * the next node, but stays open, as behind a proxy that hangs. So a paused node gets it when it resumes.
 */
import { Agent } from "node:http";
import { RECEIPT_LIFE_MS, RECEIPTS_MAX } from "../../../../src/core/base/limits.ts";
import { isOutage, NO_RESPONSE, type Posted, post } from "./post.ts";
import { ATOMIC, type Scene, sleep, type Workload } from "./scene.ts";
import { judgeNumbers } from "./verdicts.ts";

const WORKERS = 2;
const REPEAT_AFTER_MS = 3_000;
/** Longer than any pause. */
const OPEN_MS = 600_000;

export class OwnKeyNumbers implements Workload {
  readonly #scene: Scene;
  /** Dated adds carry `Gyre-Issued`. */
  readonly #form: "dated" | "undated";
  readonly #agent = new Agent({ keepAlive: true });
  readonly #numbers: number[] = [];
  readonly #attempts: Promise<void>[] = [];
  #begun = 0;
  #uncertain = 0;
  #late = 0;

  constructor(scene: Scene, form: "dated" | "undated") {
    this.#scene = scene;
    this.#form = form;
  }

  run(): Promise<unknown> {
    return this.#scene.workers(WORKERS, 50, () => () => this.#add());
  }

  async check(): Promise<string> {
    await Promise.all(this.#attempts);
    this.#agent.destroy();
    const total = Number(await this.#scene.client(0).getText(this.#form));
    for (const text of judgeNumbers(this.#numbers, this.#uncertain, total))
      this.#scene.report("unique numbers", this.#form, text);
    return (
      `${this.#form} adds with a key each: ${this.#numbers.length} acknowledged, ${this.#uncertain} unknown, ` +
      `${this.#late} copies over two minutes late, total ${total}`
    );
  }

  async #add(): Promise<void> {
    const scene = this.#scene;
    const firstMs = performance.now();
    const headers = {
      "idempotency-key": `add-${++this.#begun}`,
      ...(this.#form === "dated" && { "gyre-issued": Date.now() }),
    };
    const first = scene.below(scene.urls.length);
    for (let attempt = 0; ; attempt++) {
      const url = `${scene.urls[(first + attempt) % scene.urls.length]}/v1/kv/${ATOMIC}/${this.#form}?add=1`;
      const open = post(url, headers, this.#agent, OPEN_MS);
      this.#attempts.push(open.then(() => this.#noteEnd(performance.now() - firstMs)));
      const response = await Promise.race([open, sleep(REPEAT_AFTER_MS).then(() => NO_RESPONSE)]);
      if (response.status === 200) return void this.#numbers.push(Number(response.body));
      if (this.#isRefused(response)) {
        if (attempt > 0) this.#uncertain++;
        return await sleep(200);
      }
      if (!isOutage(response)) scene.report("bug", this.#form, JSON.stringify(response));
      if (!scene.isRunning) return void this.#uncertain++;
      await sleep(200);
    }
  }

  #noteEnd(ageMs: number): void {
    if (ageMs < RECEIPT_LIFE_MS) return;
    this.#late++;
    if (this.#form === "dated") return;
    this.#uncertain++;
    this.#scene.excuse("late copy without an issue time");
  }

  /** Both refusals need a key that is out of receipts. */
  #isRefused({ body }: Posted): boolean {
    if (this.#begun <= RECEIPTS_MAX) return false;
    const isDated = this.#form === "dated";
    if (!body.includes(isDated ? "receipt_dropped" : "too many idempotency keys")) return false;
    this.#scene.excuse(isDated ? "receipt dropped" : "too many idempotency keys");
    return true;
  }
}
