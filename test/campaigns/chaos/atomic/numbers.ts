/** Adds to atomic keys and to counters. */
import { Agent } from "node:http";
import { until } from "../../../support/harness/requests.ts";
import { isOutage, post } from "./post.ts";
import { ATOMIC, COUNTERS, DAY_SECONDS, type Scene, sleep, type Workload } from "./scene.ts";
import { judgeNumbers } from "./verdicts.ts";

/** At most; a short run has fewer. */
const LANES = 256;
const ADD_TIMEOUT_MS = 3_000;
/** Once enough numbers are out. A lane that ended would lose its receipt, which refuses the late copies of its adds. */
const IDLE_LANE_PAUSE_MS = 5_000;
const WORKERS = 8;
const COUNTER_KEYS = 3;
/** Hints and anti-entropy bring each node's share to the other owners within this time. */
const CONVERGED_WITHIN_MS = 60_000;

/** Each add is repeated under its idempotency key until it has a result, so the numbers must be exactly 1 to their count. */
export class UniqueNumbers implements Workload {
  readonly #scene: Scene;
  readonly #count: number;
  readonly #numbers: number[] = [];
  readonly #agent = new Agent({ keepAlive: true });
  #begun = 0;
  #repeated = 0;

  constructor(scene: Scene, count: number) {
    this.#scene = scene;
    this.#count = count;
  }

  get done(): number {
    return this.#numbers.length;
  }

  run(): Promise<unknown> {
    return Promise.all(
      Array.from({ length: Math.min(LANES, Math.ceil(this.#count / 50)) }, (_, lane) =>
        this.#work(lane),
      ),
    );
  }

  async check(): Promise<string> {
    this.#agent.destroy();
    const total = Number(await this.#scene.client(0).getText("invoice"));
    for (const text of judgeNumbers(this.#numbers, 0, total))
      this.#scene.report("unique numbers", "invoice", text);
    return `unique numbers: ${this.done} adds, ${this.#repeated} repeated after an error, total ${total}`;
  }

  async #mayGoOn(): Promise<boolean> {
    const scene = this.#scene;
    const pauseMs = this.#begun++ < this.#count ? 0 : scene.below(2 * IDLE_LANE_PAUSE_MS);
    for (let waitedMs = 0; waitedMs < pauseMs && scene.isRunning; waitedMs += 500) await sleep(500);
    return scene.isRunning;
  }

  async #work(lane: number): Promise<void> {
    const { urls } = this.#scene;
    let node = lane;
    for (let sequence = 1; await this.#mayGoOn(); sequence++) {
      const headers = { "idempotency-key": `lane-${lane}`, "gyre-sequence": sequence };
      // Now and then back to the first node, or all lanes would end up at those that never failed.
      if (sequence % 20 === 0) node = lane;
      for (let failedWhenHealed = 0; ;) {
        const response = await post(
          `${urls[node % urls.length]}/v1/kv/${ATOMIC}/invoice?add=1`,
          headers,
          this.#agent,
          ADD_TIMEOUT_MS,
        );
        if (response.status === 200) {
          this.#numbers.push(Number(response.body));
          break;
        }
        if (!isOutage(response)) this.#scene.report("bug", "invoice", JSON.stringify(response));
        if (!this.#scene.isRunning && ++failedWhenHealed > urls.length)
          return this.#scene.report(
            "unique numbers",
            "invoice",
            "no node of the healed cluster adds",
          );
        this.#repeated++;
        node++;
        await sleep(200);
      }
    }
  }
}

/** Adds that only the client repeats, under its own write ids. */
export class ManagedNumbers implements Workload {
  readonly #scene: Scene;
  readonly #numbers: number[] = [];
  #uncertain = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  run(): Promise<unknown> {
    return this.#scene.workers(WORKERS, 15, (worker) => {
      const client = this.#scene.clientsOf(worker);
      return async () => {
        try {
          this.#numbers.push((await client().add("ticket")).value);
        } catch (error) {
          if (this.#scene.isUncertain("ticket", error)) this.#uncertain++;
        }
      };
    });
  }

  async check(): Promise<string> {
    const total = Number(await this.#scene.client(0).getText("ticket"));
    for (const text of judgeNumbers(this.#numbers, this.#uncertain, total))
      this.#scene.report("unique numbers", "ticket", text);
    return `adds with the client's own ids: ${this.#numbers.length} acknowledged, ${this.#uncertain} unknown, total ${total}`;
  }
}

/** In seconds since 1970. */
function windowEndAt(timeMs: number): number {
  return (Math.floor(timeMs / 1000 / DAY_SECONDS) + 1) * DAY_SECONDS;
}

/** A counter's total must lie between the adds that were acknowledged and those that may have arrived. */
export class Counters implements Workload {
  readonly #scene: Scene;
  /** `expires` names the window, and is null if the outcome is unknown. */
  readonly #adds: { readonly key: string; readonly expires: number | null }[] = [];

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  run(): Promise<unknown> {
    return this.#scene.workers(WORKERS, 15, (worker) => {
      const client = this.#scene.clientsOf(worker, COUNTERS);
      return async () => {
        const key = `hits-${this.#scene.below(COUNTER_KEYS)}`;
        const beganMs = Date.now();
        try {
          const { expires } = await client().add(key, 1, {
            consistency: worker < WORKERS / 2 && !this.#scene.losesDisks ? "one" : "quorum",
          });
          if (expires !== windowEndAt(beganMs) && expires !== windowEndAt(Date.now()))
            this.#scene.report("counters", key, `an add at ${beganMs} counted until ${expires}`);
          this.#adds.push({ key, expires });
        } catch (error) {
          if (this.#scene.isUncertain(key, error)) this.#adds.push({ key, expires: null });
        }
      };
    });
  }

  async check(): Promise<string> {
    const lines: string[] = [];
    for (const key of new Set(this.#adds.map((add) => add.key))) {
      const count = (expires: number | null): number =>
        this.#adds.filter((add) => add.key === key && add.expires === expires).length;
      let [total, least] = [0, 1];
      const hasAll = async (): Promise<true | undefined> => {
        const got = await this.#scene.client(0, COUNTERS).get(key, { consistency: "all" });
        // A run may cross the end of a window.
        const endSeconds = windowEndAt(Date.now());
        [total, least] = [got.status === "found" ? Number(got.value.text()) : 0, count(endSeconds)];
        return total >= least || undefined;
      };
      await until(
        `${key} to converge`,
        () => hasAll().catch(() => undefined),
        CONVERGED_WITHIN_MS,
      ).catch(() => undefined);
      const most = least + count(null);
      lines.push(`${least} <= ${total} <= ${most}`);
      if (total < least || total > most)
        this.#scene.report("counters", key, `its total is ${total}, want ${least} to ${most}`);
    }
    if (lines.length === 0) this.#scene.report("idle", "counters", "no add succeeded");
    return `counters: ${lines.join(", ")}`;
  }
}
