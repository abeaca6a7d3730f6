/** A user of `client.watch` or `client.mirror` that records all it sees. */
import type { GyreClient, GyreMirror, WatchEvent } from "../../../../src/client/client.ts";
import { type Scene, sleep } from "../atomic/scene.ts";
import type { Observation } from "./verdicts.ts";
import { PREFIX } from "./writers.ts";

/**
 * - `changes` asks for no state, so it must have its first mark before the first write.
 * - `roaming` keeps breaking off at a random moment, and resumes a little later at any node.
 */
export type Habit = "changes" | "roaming" | "mirror";

const VISIT_MS_MAX = 4_000;
const AWAY_MS_MAX = 1_000;

export class Reader {
  readonly name: string;
  readonly seen: Observation[] = [];
  /** The time that its latest mark names. */
  syncedMs = Number.NEGATIVE_INFINITY;
  reconnects = 0;
  hasEnded = false;
  readonly #scene: Scene;
  readonly #namespace: string;
  readonly #map = new Map<string, string>();
  readonly #stop = new AbortController();
  readonly #ended: Promise<void>;
  readonly #options = {
    beat: 1,
    retries: Number.MAX_SAFE_INTEGER,
    signal: this.#stop.signal,
    onRetry: () => void this.reconnects++,
  };
  #mirror: GyreMirror | undefined;
  #lastEventId: string | undefined;

  constructor(scene: Scene, namespace: string, habit: Habit, node: number) {
    this.name = `${namespace} ${habit} ${node}`;
    this.#scene = scene;
    this.#namespace = namespace;
    const client = scene.client(node, namespace);
    const read = {
      changes: () => this.#watch(client, false, this.#stop.signal),
      roaming: () => this.#roam(),
      mirror: () => this.#followMirror(client),
    }[habit];
    this.#ended = read()
      .catch(String)
      .then((why) => {
        this.hasEnded = true;
        if (!this.#stop.signal.aborted) scene.report("ended", this.name, why ?? "without an error");
      });
  }

  get map(): ReadonlyMap<string, string> {
    const mirror = this.#mirror;
    if (mirror === undefined) return this.#map;
    return new Map(mirror.keys().map((key) => [key, mirror.getText(key) ?? "expired"]));
  }

  close(): Promise<void> {
    this.#stop.abort();
    return this.#ended;
  }

  async #roam(): Promise<void> {
    const scene = this.#scene;
    for (let visitMs = VISIT_MS_MAX; !this.#stop.signal.aborted;) {
      const { syncedMs } = this;
      const client = scene.client(scene.below(scene.urls.length), this.#namespace);
      const visit = new AbortController();
      const leave = setTimeout(() => scene.isRunning && visit.abort(), scene.below(visitMs));
      await this.#watch(client, true, AbortSignal.any([this.#stop.signal, visit.signal]));
      clearTimeout(leave);
      if (!visit.signal.aborted) return;
      this.reconnects++;
      // On a busy machine, short visits might never reach a mark.
      visitMs = this.syncedMs > syncedMs ? VISIT_MS_MAX : visitMs + VISIT_MS_MAX;
      await sleep(scene.below(AWAY_MS_MAX));
    }
  }

  async #watch(client: GyreClient, state: boolean, signal: AbortSignal): Promise<void> {
    const subject = { prefix: PREFIX, values: true, state, lastEventId: this.#lastEventId };
    for await (const event of client.watch({ ...this.#options, ...subject, signal }))
      this.#apply(event);
  }

  #apply(event: WatchEvent): void {
    if (event.type === "sync") {
      this.#lastEventId = event.id;
      this.#mark(event.monotonicMs);
    } else if (event.type === "reset") {
      if (this.#lastEventId !== undefined)
        this.#scene.report("resume", this.name, "a valid id got a reset");
    } else this.#see(event.key, event.type === "put" ? (event.value?.text() ?? "no value") : null);
  }

  async #followMirror(client: GyreClient): Promise<void> {
    const mirror = await client.mirror(PREFIX, this.#options);
    this.#mirror = mirror;
    const see = (key: string): void => this.#see(key, mirror.getText(key) ?? null);
    for (const key of mirror.keys()) see(key);
    mirror.onChange(see);
    for (;;) {
      this.#mark(performance.now() - mirror.ageMs);
      await mirror.synced();
    }
  }

  #see(key: string, value: string | null): void {
    this.seen.push({ atMs: performance.now(), key, value });
    if (value === null) this.#map.delete(key);
    else this.#map.set(key, value);
  }

  #mark(syncedMs: number): void {
    this.seen.push({ atMs: performance.now(), syncedMs });
    this.syncedMs = syncedMs;
  }
}
