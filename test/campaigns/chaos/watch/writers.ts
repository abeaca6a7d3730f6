/** The writers of one namespace. They record the life of each key. */
import type { GyreClient, WriteOptions } from "../../../../src/client/client.ts";
import { type Scene, sleep } from "../atomic/scene.ts";
import { type Lives, type State, UNWRITTEN } from "./verdicts.ts";

export const PREFIX = "watched/";
/** Each is named for its workload. */
export const NAMESPACES = {
  plain: { conflict: "latest" },
  atomic: { kind: "atomic" },
  // The longest window, so that none ends during a run.
  counters: { kind: "counters", windowSeconds: 31_622_400 },
  windows: { kind: "counters", windowSeconds: 2 },
} as const;
export type Namespace = keyof typeof NAMESPACES;

const PAUSE_MS = 150;
/** Lives are short, because the next write to a key would hide a lost event. */
const WRITES_PER_KEY_MAX = 10;
const CONTENDERS = 3;
const STRICT = { consistency: "quorum", sloppy: false } as const;
/** Nodes round their time and a TTL to whole ms. */
const ROUNDING_MS = 2;

export class Writers {
  readonly lives: Lives = new Map();
  acknowledged = 0;
  readonly #scene: Scene;
  readonly #namespace: Namespace;

  constructor(scene: Scene, namespace: Namespace) {
    this.#scene = scene;
    this.#namespace = namespace;
  }

  /** A key is left alone after an error. Its last write may arrive at any time, so a further one would have no order. */
  run(): Promise<unknown> {
    const scripts = {
      plain: [this.#putAndDelete, this.#putAndDelete, this.#putAndDelete, this.#putAtOnce],
      atomic: [this.#putAndDelete, this.#putAndDelete, this.#addAtOnce],
      counters: [this.#addAtOnce, this.#addAtOnce],
      windows: [this.#addAndExpire],
    }[this.#namespace];
    return this.#scene.workers(scripts.length, PAUSE_MS, (worker) => async () => {
      const key = `${PREFIX}${this.lives.size}`;
      const life = [UNWRITTEN];
      this.lives.set(key, life);
      await scripts[worker]
        ?.call(this, key, life)
        .catch((error) => this.#scene.isUncertain(key, error));
    });
  }

  async #putAndDelete(key: string, life: State[]): Promise<void> {
    const scene = this.#scene;
    const isPlain = this.#namespace === "plain";
    // Marks do not owe writes that fallbacks may have acknowledged.
    const sloppy = isPlain && scene.below(3) === 0;
    let context: string | null = null;
    for await (const step of this.#steps(WRITES_PER_KEY_MAX, PAUSE_MS)) {
      const value = step > 1 && scene.below(4) === 0 ? null : String(step);
      const ttlMs = value !== null && scene.below(3) === 0 ? 50 + scene.below(2_000) : 0;
      const state: State = { value, earliestMs: performance.now() };
      life.push(state);
      if (ttlMs > 0) life.push({ value: null, earliestMs: state.earliestMs + ttlMs - ROUNDING_MS });
      const options: WriteOptions = isPlain ? { context, sloppy } : {};
      ({ context } = await this.#send((client) =>
        value === null
          ? client.delete(key, options)
          : client.put(key, value, { ...options, ttl: ttlMs / 1000 }),
      ));
      if (!sloppy) state.ackedMs = performance.now();
      if (isPlain && context === null) return;
    }
  }

  /** Leaves siblings, so only the final state is checked. */
  async #putAtOnce(key: string): Promise<void> {
    this.lives.set(key, null);
    await contend((contender) => this.#send((client) => client.put(key, String(contender))));
    await sleep(CONTENDERS * PAUSE_MS);
  }

  /** The total can be n once n adds have begun, and is at least n once n are acknowledged. */
  async #addAtOnce(key: string, life: State[]): Promise<void> {
    const begin = (value: string | null) => life.push({ value, earliestMs: performance.now() });
    let acked = 0;
    const acknowledge = (): void => {
      (life[++acked] as State).ackedMs = performance.now();
    };
    for await (const _ of this.#steps(WRITES_PER_KEY_MAX / CONTENDERS, CONTENDERS * PAUSE_MS)) {
      await contend(async () => {
        begin(String(life.length));
        await this.#send((client) => client.add(key, 1, STRICT));
        acknowledge();
      });
    }
    if (this.#scene.below(2) === 0) return;
    begin(null);
    await this.#send((client) => client.delete(key, STRICT));
    acknowledge();
  }

  async #addAndExpire(key: string, life: State[]): Promise<void> {
    const windowMs = NAMESPACES.windows.windowSeconds * 1000;
    const state: State = { value: "1", earliestMs: performance.now() };
    const leftMs = windowMs - (Date.now() % windowMs);
    life.push(state, { value: null, earliestMs: state.earliestMs + leftMs - ROUNDING_MS });
    await this.#send((client) => client.add(key, 1, STRICT));
    state.ackedMs = performance.now();
    await sleep(PAUSE_MS);
  }

  /** Half of the steps follow at once, so that they race with the read of the step before. */
  async *#steps(most: number, meanPauseMs: number): AsyncGenerator<number> {
    const scene = this.#scene;
    const count = 1 + scene.below(most);
    for (let step = 1; step <= count && scene.isRunning; step++) {
      yield step;
      if (scene.below(2) === 0) await sleep(scene.below(4 * meanPauseMs));
    }
  }

  async #send<T>(write: (client: GyreClient) => Promise<T>): Promise<T> {
    const scene = this.#scene;
    const result = await write(scene.client(scene.below(scene.urls.length), this.#namespace));
    this.acknowledged++;
    return result;
  }
}

/** Waits for all contenders, even if one fails. */
async function contend(act: (contender: number) => Promise<unknown>): Promise<void> {
  const acts = Array.from({ length: CONTENDERS }, (_, contender) => act(contender));
  await Promise.allSettled(acts);
  await Promise.all(acts);
}
