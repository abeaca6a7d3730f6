/** Adds to atomic keys and to counters. */
import { Agent, type OutgoingHttpHeaders, request } from "node:http";
import { until } from "../../e2e/requests.ts";
import { ATOMIC, COUNTERS, type Scene, sleep, type Workload } from "./scene.ts";
import { judgeNumbers } from "./verdicts.ts";

/** At most; a short run has fewer. */
const LANES = 256;
const ADD_TIMEOUT_MS = 3_000;
const WORKERS = 8;
const COUNTER_KEYS = 3;
/** Hints and anti-entropy bring each node's share to the other owners within this time. */
const CONVERGED_WITHIN_MS = 60_000;

/** Each add is repeated under its idempotency key until it has a result, so the numbers must be exactly 1 to `count`. */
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

  /** Ends by itself. */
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

  async #work(lane: number): Promise<void> {
    const { urls } = this.#scene;
    let node = lane;
    for (let sequence = 1; this.#begun < this.#count; sequence++) {
      this.#begun++;
      const headers = { "idempotency-key": `lane-${lane}`, "gyre-sequence": sequence };
      // Now and then back to the first node, or all lanes would end up at those that never failed.
      if (sequence % 20 === 0) node = lane;
      while (this.#scene.isRunning) {
        const { status, body } = await post(
          `${urls[node % urls.length]}/v1/kv/${ATOMIC}/invoice?add=1`,
          headers,
          this.#agent,
        );
        if (status === 200) {
          this.#numbers.push(Number(body));
          break;
        }
        // A node that has come back empty does not know the namespace yet.
        if (status <= 500 && status !== 0 && status !== 404)
          this.#scene.report("bug", "invoice", `${status} ${body}`);
        this.#repeated++;
        node++;
        await sleep(200);
      }
    }
  }
}

/** Status 0 means no response. With Node's fetch, the sender would need more CPU than the six nodes. */
function post(
  url: string,
  headers: OutgoingHttpHeaders,
  agent: Agent,
): Promise<{ readonly status: number; readonly body: string }> {
  return new Promise((resolve) => {
    const sent = request(
      url,
      { method: "POST", headers, agent, timeout: ADD_TIMEOUT_MS },
      (response) => {
        let body = "";
        response.on("data", (chunk) => {
          body += chunk;
        });
        response.on("end", () => resolve({ status: response.statusCode ?? 0, body }));
        response.on("error", () => resolve({ status: 0, body: "" }));
      },
    );
    sent.on("timeout", () => sent.destroy(new Error("timed out")));
    sent.on("error", () => resolve({ status: 0, body: "" }));
    sent.end();
  });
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
        try {
          const { expires } = await client().add(key, 1, {
            consistency: worker < WORKERS / 2 ? "one" : "quorum",
          });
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
        const endSeconds = Math.ceil(Date.now() / 86_400_000) * 86_400;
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
