/**
 * Races for new and cold keys, whose writes are folded (docs/internals/atomic.md#folded-writes). Up to three nodes get an
 * add at once. Nothing is retried, so that each node's own verdict on a failed add is checked.
 */
import { Agent } from "node:http";
import { ATOMIC_COLD_MS } from "../../../../src/core/base/limits.ts";
import { isOutage, type Posted, post } from "./post.ts";
import { ATOMIC, type Scene, type Workload } from "./scene.ts";
import { judgeNumbers } from "./verdicts.ts";

const WORKERS = 3;
const PAUSE_MS = 100;
const RACERS_MAX = 3;
/** Longer than a node's own timeout. */
const TIMEOUT_MS = 6_000;
/** How many keys the check reads at once. */
const READS_AT_ONCE = 32;

interface RacedKey {
  readonly name: string;
  readonly numbers: number[];
  uncertain: number;
  /** When its last race ended. */
  endedMs: number;
}

export class FirstWrites implements Workload {
  readonly #scene: Scene;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #keys: RacedKey[] = [];
  #refused = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  run(): Promise<unknown> {
    return this.#scene.workers(WORKERS, PAUSE_MS, () => () => this.#race(this.#pickKey()));
  }

  async check(): Promise<string> {
    this.#agent.destroy();
    const keys = this.#keys;
    const client = this.#scene.client(0);
    const judge = async ({ name, numbers, uncertain }: RacedKey): Promise<void> => {
      const total = Number((await client.getText(name)) ?? 0);
      for (const text of judgeNumbers(numbers, uncertain, total)) {
        this.#scene.report("first-writes", name, text);
      }
    };
    for (let at = 0; at < keys.length; at += READS_AT_ONCE) {
      await Promise.all(keys.slice(at, at + READS_AT_ONCE).map(judge));
    }
    const added = keys.reduce((sum, { numbers }) => sum + numbers.length, 0);
    const uncertain = keys.reduce((sum, key) => sum + key.uncertain, 0);
    return (
      `first writes: ${added} adds to ${keys.length} keys, ${this.#refused} refused, ${uncertain} unknown; ` +
      `${await this.#foldedRounds()} folded rounds since the nodes last started`
    );
  }

  /** A new key, or in half of the cases a cold one. */
  #pickKey(): RacedKey {
    const scene = this.#scene;
    const old = scene.random() < 0.5 ? this.#keys[scene.below(this.#keys.length)] : undefined;
    if (old !== undefined && performance.now() - old.endedMs > ATOMIC_COLD_MS) return old;
    const key = { name: `first-${this.#keys.length}`, numbers: [], uncertain: 0, endedMs: 0 };
    this.#keys.push(key);
    return key;
  }

  async #race(key: RacedKey): Promise<void> {
    const scene = this.#scene;
    key.endedMs = Number.POSITIVE_INFINITY;
    const add = (): Promise<Posted> => {
      const url = scene.urls[scene.below(scene.urls.length)];
      return post(`${url}/v1/kv/${ATOMIC}/${key.name}?add=1`, {}, this.#agent, TIMEOUT_MS);
    };
    const responses = await Promise.all(Array.from({ length: 1 + scene.below(RACERS_MAX) }, add));
    key.endedMs = performance.now();
    for (const response of responses) {
      if (response.status === 200) key.numbers.push(Number(response.body));
      else if (!isOutage(response)) scene.report("bug", key.name, response.body);
      else if (response.status === 0 || /"indeterminate":\s*true/.test(response.body))
        key.uncertain++;
      else this.#refused++;
    }
  }

  async #foldedRounds(): Promise<number> {
    let sum = 0;
    for (const url of this.#scene.urls) {
      const metrics = await (await fetch(`${url}/metrics`)).text();
      sum += Number(/^gyre_atomic_folded_rounds_total (\S+)/m.exec(metrics)?.[1] ?? 0);
    }
    return sum;
  }
}
