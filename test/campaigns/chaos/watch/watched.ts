/** The writers and readers of one namespace. */
import { parallel, until } from "../../../support/harness/requests.ts";
import type { Scene, Workload } from "../atomic/scene.ts";
import type { Violation } from "../checkers/violation.ts";
import { type Habit, Reader } from "./reader.ts";
import { judgeMap, judgeObservations } from "./verdicts.ts";
import { type Namespace, Writers } from "./writers.ts";

const GETS_AT_ONCE = 8;

export class Watched implements Workload {
  readonly namespace: Namespace;
  readonly writers: Writers;
  readonly #scene: Scene;
  readonly #readers: Reader[] = [];

  constructor(scene: Scene, namespace: Namespace) {
    this.#scene = scene;
    this.namespace = namespace;
    this.writers = new Writers(scene, namespace);
  }

  get history(): object {
    return {
      lives: Object.fromEntries(this.writers.lives),
      readers: this.#readers.map(({ name, seen }) => ({ name, seen })),
    };
  }

  addReader(habit: Habit, node: number): void {
    this.#readers.push(new Reader(this.#scene, this.namespace, habit, node));
  }

  run(): Promise<unknown> {
    return this.writers.run();
  }

  /** Waits until each reader has a mark for the present time. Reports those that get none. */
  async synced(): Promise<void> {
    const nowMs = performance.now();
    const stuck = { checker: "stuck", key: "", text: `no mark for ${nowMs.toFixed(0)} ms` };
    await this.#eventually(async () => (reader) => (reader.syncedMs > nowMs ? [] : [stuck]));
  }

  async check(): Promise<string> {
    // Before any get: its read repair would announce a lost change again.
    await this.synced();
    // Hints, expiries and writes without a response may still change the store.
    await this.#eventually(async () => {
      const store = await this.#readStore();
      return (reader) => judgeMap(store, reader.map);
    });
    const { lives, acknowledged } = this.writers;
    for (const reader of this.#readers) this.#report(reader, judgeObservations(lives, reader.seen));
    const seen = this.#readers.flatMap((reader) => reader.seen);
    const events = seen.filter((each) => "key" in each).length;
    if (acknowledged === 0 || events === 0)
      this.#scene.report("idle", this.namespace, "no write reached a reader");
    const reconnects = this.#readers.reduce((sum, reader) => sum + reader.reconnects, 0);
    return (
      `${this.namespace}: ${acknowledged} writes to ${lives.size} keys; ${this.#readers.length} readers, ` +
      `${events} events, ${seen.length - events} marks, ${reconnects} reconnects`
    );
  }

  async close(): Promise<void> {
    await Promise.all(this.#readers.map((reader) => reader.close()));
  }

  /** Reports what is still wrong after a minute. A reader that has ended was reported then. */
  async #eventually(prepare: () => Promise<(reader: Reader) => Violation[]>): Promise<void> {
    const attempt = async () => {
      const judge = await prepare();
      const alive = this.#readers.filter(({ hasEnded }) => !hasEnded);
      return alive.map((reader) => ({ reader, violations: judge(reader) }));
    };
    const passes = async (): Promise<true | undefined> =>
      (await attempt()).every(({ violations }) => violations.length === 0) || undefined;
    try {
      await until("the readers", () => passes().catch(() => undefined));
    } catch {
      for (const { reader, violations } of await attempt()) this.#report(reader, violations);
    }
  }

  async #readStore(): Promise<Map<string, string>> {
    const client = this.#scene.client(0, this.namespace);
    const consistency = this.namespace === "atomic" ? "quorum" : "all";
    const store = new Map<string, string>();
    await parallel([...this.writers.lives.keys()], GETS_AT_ONCE, async (key) => {
      const value = await client.getText(key, { consistency, sloppy: false });
      if (value !== undefined) store.set(key, value);
    });
    return store;
  }

  #report({ name }: Reader, violations: readonly Violation[]): void {
    for (const { checker, key, text } of violations)
      this.#scene.report(checker, `${name} ${key}`, text);
  }
}
