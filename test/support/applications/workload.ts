/**
 * Applications that append, create, delete and read with default options, for the checker in rules.ts. Each story
 * takes a new key through a few scenes. The workload needs only clients, so it runs in the simulator and on real nodes.
 */
import type { GyreClient } from "../../../src/client/client.ts";
import type { Call, Items, Outcome } from "./history.ts";
import { Recorder, type UpdateMethod } from "./recorder.ts";
import { inBatch, type Store } from "./stores.ts";

export interface Application {
  readonly client: GyreClient;
  /** REQUIRES: all applications have the same stores, in the same order. */
  readonly stores: readonly Store[];
}

export interface Surroundings {
  /** Called for each call, so that the applications at a restarted node can be preferred. */
  readonly applications: () => readonly Application[];
  readonly random: { below(limit: number): number };
  readonly sleep: (delayMs: number) => Promise<void>;
  /** Begins all keys. It must be new to the namespace. */
  readonly prefix: string;
  /** The longest round trip between nodes. Racing calls start within it. */
  readonly roundTripMs: number;
  /** The longest pause after a story. By default a round trip. */
  readonly pauseMs?: number;
  /** About how long a tombstone stays. Stories wait for up to twice that. 0 if nothing is reaped. */
  readonly reapMs: number;
  /** Kills or partitions leave siblings, of which `updateJson` shows one. So it then always gets a `resolve`. */
  readonly hasFaults: boolean;
  readonly onCall?: (call: Call) => void;
}

const SCENES_MAX = 3;
const RACERS_MAX = 4;
const TTL_SECONDS = 0.2;
/** Includes a margin for the nodes' clocks: an update of a value that has not expired would inherit its expiry. */
const EXPIRED_AFTER_MS = 500;
const POLLS_MAX = 8;

/** Ends a story after a write that failed or may still happen, because the next scene could not know the key's state. */
class Unsure extends Error {}

export class Workload {
  readonly recorder: Recorder;
  /** How often each scene began, and on which state of its key. */
  readonly scenes = new Map<string, number>();
  readonly #around: Surroundings;
  #stories = 0;
  #races = 0;

  constructor(surroundings: Surroundings) {
    this.#around = surroundings;
    this.recorder = new Recorder(surroundings.onCall);
  }

  /** Plays `stories` at a time, and begins new ones until `isOver`. */
  async run(stories: number, isOver: () => boolean): Promise<void> {
    const { sleep, roundTripMs, pauseMs = roundTripMs } = this.#around;
    const play = async (): Promise<void> => {
      while (!isOver()) {
        try {
          await this.#story(`${this.#around.prefix}${++this.#stories}/key`, isOver);
        } catch (error) {
          if (!(error instanceof Unsure)) throw error;
        }
        await sleep(this.#below(pauseMs));
      }
    };
    await Promise.all(Array.from({ length: stories }, play));
  }

  /** Reads each key from all its owners, and returns the history. REQUIRES: all nodes are up, and no hint is left. */
  async finish(): Promise<readonly Call[]> {
    const keys = new Set(this.recorder.calls.map(({ key }) => key));
    const left = keys.values();
    const read = async (): Promise<void> => {
      for (const key of left) await this.recorder.readAll(this.#client(), key, "final");
    };
    await Promise.all(Array.from({ length: 16 }, read));
    return this.recorder.calls;
  }

  async #story(key: string, isOver: () => boolean): Promise<void> {
    if (this.#below(4) === 0) return await this.#deleteThroughStore(key);
    const scenes = [this.#appends, this.#appends, this.#creates, this.#creates];
    const ofValues = [this.#swaps, this.#watchedDelete, this.#appendsBesideDeletes];
    // The final read sees only a story's last scene, and after faults nothing else is judged.
    if (this.#around.hasFaults && this.#below(2) === 0) return await this.#creates(key, true);
    const count = 1 + this.#below(SCENES_MAX);
    for (let played = 0; played < count && !isOver(); played++) {
      const scene = this.#pick([...scenes, ...ofValues]);
      await scene.call(this, key, played === 0);
      await this.recorder.readAll(this.#client(), key);
    }
  }

  async #appends(key: string, isNew: boolean): Promise<void> {
    const state = this.#below(4) === 0 ? await this.#fill(key) : await this.#empty(key, isNew);
    const methods = this.#updateMethods();
    this.#count(`${methods.at(-1)} of a key that is ${state}`);
    const reading = this.#soon(() => this.recorder.readAll(this.#client(), key));
    await Promise.all([this.#race(() => this.#update(key, methods)), reading]);
    // It would replace any sibling that it is not shown.
    sure(await this.#update(key, methods));
  }

  async #creates(key: string, isNew: boolean): Promise<void> {
    this.#count(`race for a key that is ${await this.#empty(key, isNew)}`);
    const race = ++this.#races;
    await this.#race(() => this.#putIf(key, race, [], { ifNoneMatch: "*" }));
  }

  async #swaps(key: string): Promise<void> {
    await this.#fill(key);
    const version = await this.recorder.readVersion(this.#client(), key);
    if (version === undefined) return;
    this.#count("race for a key that is present");
    const race = ++this.#races;
    const condition = { ifMatch: version.etag };
    await this.#race(() =>
      this.#below(4) === 0
        ? this.#deleteIf(key, race, condition)
        : this.#putIf(key, race, version.items, condition),
    );
  }

  /** An application writes as soon as it sees the key gone, which may be before the delete is acknowledged. */
  async #watchedDelete(key: string): Promise<void> {
    await this.#fill(key);
    this.#count("update that has seen a delete");
    const client = this.#client();
    const watch = async (): Promise<Outcome> => {
      for (let polls = 0; polls < POLLS_MAX; polls++) {
        if ((await this.recorder.readAll(client, key))?.length === 0) break;
      }
      return await this.recorder.update(client, key, this.#pick(this.#updateMethods()));
    };
    sure(...(await Promise.all([this.#delete(key), this.#soon(watch)])));
  }

  async #appendsBesideDeletes(key: string): Promise<void> {
    await this.#fill(key);
    this.#count("updates beside deletes");
    const methods = this.#updateMethods();
    await this.#race(() => (this.#below(3) === 0 ? this.#delete(key) : this.#update(key, methods)));
  }

  /** Some applications set a key, and another deletes it: at once, or after a pause in which a node may return. */
  async #deleteThroughStore(name: string): Promise<void> {
    const { recorder } = this;
    const index = this.#below(this.#application().stores.length);
    const store = (): Store => this.#application().stores[index] as Store;
    const { prefix, name: via } = store();
    const key = prefix + name;
    const set = (): Promise<Outcome> =>
      recorder.write({ kind: "put", key, via }, (id) => store().set(name, `[${id}]`));
    this.#count(`delete through ${via}`);
    if (this.#below(2) === 0) await this.#race(set);
    else sure(await set());
    if (this.#below(3) === 0) {
      // Also proves that the store's prefix is right.
      await recorder.readAll(this.#client(), key);
      await this.#around.sleep(this.#below(1_000));
    }
    sure(await recorder.write({ kind: "delete", key, via }, () => store().delete(name)));
    await Promise.all([recorder.readThrough(store(), name), recorder.readAll(this.#client(), key)]);
    if (this.#below(2) === 0) return;
    sure(await set());
    await recorder.readThrough(store(), name);
  }

  /** Leaves the key with one value. */
  async #fill(key: string): Promise<"present"> {
    sure(await this.recorder.update(this.#client(), key, "update"));
    return "present";
  }

  /** Leaves the key without a value, and returns how. */
  async #empty(key: string, isNew: boolean): Promise<string> {
    const { sleep, reapMs } = this.#around;
    if (isNew && this.#below(3) > 0) return "new";
    if (isNew) await this.#fill(key);
    sure(await this.#delete(key));
    const expires = this.#below(3) === 0;
    if (expires) {
      const put = (id: number) => this.#client().put(key, `[${id}]`, { ttl: TTL_SECONDS });
      sure(await this.recorder.write({ kind: "put", key, via: "put", expires }, put));
      await sleep(EXPIRED_AFTER_MS);
    }
    if (reapMs === 0 || this.#below(2) === 0) return expires ? "expired" : "deleted";
    await sleep(reapMs / 2 + this.#below(1.5 * reapMs));
    return "due for reaping";
  }

  /** Without `resolve`, `updateJson` is not shown the siblings that updates with one leave. So a scene has only one. */
  #updateMethods(): UpdateMethod[] {
    const resolves = this.#around.hasFaults || this.#below(2) === 0;
    const json = resolves ? "updateJson with resolve" : "updateJson";
    return ["update", json, json];
  }

  #update(key: string, methods: readonly UpdateMethod[]): Promise<Outcome> {
    return this.recorder.update(this.#client(), key, this.#pick(methods));
  }

  #delete(key: string): Promise<Outcome> {
    const call = { kind: "delete", key, via: "delete" } as const;
    return this.recorder.write(call, () => this.#client().delete(key));
  }

  #putIf(
    key: string,
    race: number,
    old: Items,
    condition: { ifMatch: string } | { ifNoneMatch: "*" },
  ): Promise<Outcome> {
    const [client, via] = [this.#client(), this.#pick(["put", "batch"])];
    return this.recorder.write({ kind: "append", key, via, race }, (id) => {
      const text = JSON.stringify([...old, id]);
      if (via === "put") return client.put(key, text, condition);
      return inBatch(client, { op: "put", key, text, ...condition });
    });
  }

  #deleteIf(key: string, race: number, condition: { ifMatch: string }): Promise<Outcome> {
    const [client, via] = [this.#client(), this.#pick(["delete", "batch"])];
    return this.recorder.write({ kind: "delete", key, via, race }, () =>
      via === "delete"
        ? client.delete(key, condition)
        : inBatch(client, { op: "delete", key, ...condition }),
    );
  }

  async #race(call: () => Promise<Outcome>): Promise<void> {
    const length = 2 + this.#below(RACERS_MAX - 1);
    sure(...(await Promise.all(Array.from({ length }, () => this.#soon(call)))));
  }

  /** Half of the calls start at once, and the others within a round trip. */
  async #soon<T>(call: () => Promise<T>): Promise<T> {
    if (this.#below(2) === 0) await this.#around.sleep(this.#below(this.#around.roundTripMs));
    return await call();
  }

  #application(): Application {
    return this.#pick(this.#around.applications());
  }

  #client(): GyreClient {
    return this.#application().client;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#below(choices.length)] as T;
  }

  #below(limit: number): number {
    return this.#around.random.below(Math.ceil(limit));
  }

  #count(scene: string): void {
    this.scenes.set(scene, (this.scenes.get(scene) ?? 0) + 1);
  }
}

function sure(...outcomes: readonly Outcome[]): void {
  if (outcomes.some((outcome) => outcome === "failed" || outcome === "unknown")) throw new Unsure();
}
