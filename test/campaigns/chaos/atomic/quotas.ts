/** Puts to one key of a namespace that is above its quota. A refusal must agree with what was stored. */
import { until } from "../../../support/harness/requests.ts";
import { type Called, call } from "../call.ts";
import type { Scene, Workload } from "./scene.ts";

const FIRST_BYTES = 8_000;
const REFUSED = "409 quota_exceeded";

export class Quotas implements Workload {
  readonly #scene: Scene;
  readonly #kind: "plain" | "atomic";
  readonly #namespace: string;
  /** By the number that the value begins with. */
  readonly #refused = new Set<number>();
  #begun = 0;
  #repeated = 0;

  constructor(scene: Scene, kind: "plain" | "atomic") {
    this.#scene = scene;
    this.#kind = kind;
    this.#namespace = `full-${kind}`;
  }

  /** Call before the faults. */
  async fill(): Promise<this> {
    await this.#scene.createNamespaces({ [this.#namespace]: { kind: this.#kind, bytesMax: 1 } });
    await until(
      "the first value",
      async () => (await this.#put(0, FIRST_BYTES)).status === 204 || undefined,
    );
    return this;
  }

  run(): Promise<unknown> {
    return this.#scene.workers(1, 150, () => () => this.#step());
  }

  async check(): Promise<string> {
    await this.#get();
    return `${this.#kind} puts above a quota: ${this.#refused.size} refused, ${this.#repeated} stored and repeated`;
  }

  async #step(): Promise<void> {
    const { status, headers, body } = await this.#get();
    if (status !== 200) return;
    const id = ++this.#begun;
    const bytes = body.length + this.#scene.below(2);
    const seen = { "gyre-context": headers.get("gyre-context") ?? "" };
    const first = await this.#put(id, bytes, seen);
    if (first.response === REFUSED) this.#refused.add(id);
    if (first.status !== 204) return;
    // As a new write, the repeat would enlarge the key: as a sibling, or after a shorter value.
    if (this.#kind === "atomic") await this.#put(++this.#begun, bytes - 1);
    this.#repeated++;
    const again = await this.#put(id, bytes, seen);
    if (again.response === REFUSED || again.status === 412) {
      this.#scene.report(
        "quota",
        this.#namespace,
        `put ${id} got 204, and its repeat ${again.response}`,
      );
    }
  }

  async #get(): Promise<Called> {
    const got = await call(this.#url(), "GET", {});
    const id = Number.parseInt(got.body, 10);
    if (this.#refused.has(id))
      this.#scene.report("quota", this.#namespace, `put ${id} was refused, but is stored`);
    return got;
  }

  #put(id: number, bytes: number, headers: Readonly<Record<string, string>> = {}): Promise<Called> {
    const keyed = { ...headers, "idempotency-key": `put-${id}` };
    return call(this.#url(), "PUT", keyed, String(id).padEnd(bytes));
  }

  #url(): string {
    const { urls } = this.#scene;
    const query = this.#kind === "plain" ? "?sloppy=false" : "";
    return `${urls[this.#scene.below(urls.length)]}/v1/kv/${this.#namespace}/key${query}`;
  }
}
