/** The hub's long poll at one source, for the ranges of all watchers (rule 8 of docs/internals/watch.md). */
import { assert } from "../../core/base/assert.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { sleep } from "../../env/worker.ts";
import type { SourcePosition } from "./changes-message.ts";
import { type Heard, NEVER } from "./coverage.ts";
import type { Dispatcher } from "./dispatcher.ts";
import type { HubParts } from "./hub-parts.ts";
import { continues, type NamedKey, Pass, STUCK_PAUSE_MS, sourceScan } from "./pass.ts";
import type { PollStart } from "./polled-rows.ts";
import { nodeTagOf } from "./position.ts";
import type { Group, Subscriptions } from "./subscriptions.ts";

const POLL_MS = 1_000;
/** While watchers of new ranges keep arriving. Abandoning a long poll for each of them would flood the source. */
const SHORT_POLL_MS = 50;
const RETRY_MS = 250;

/** A watcher, as a follower sees it. */
export interface Dependant {
  /** It has missed a change at this source. */
  fallBehindAt(follower: Follower): void;
  /** It may have a reason for a pass. */
  nudge(): void;
}

type Parts = HubParts & { subscriptions: Subscriptions<Dependant>; dispatcher: Dispatcher };

export class Follower {
  readonly source: NodeId;
  readonly nodeTag: string;
  state: "starting" | "responding" | "silent" = "starting";
  /** As of the last whole round. Both hold for every watcher that has joined, so a round need not visit them. */
  position: SourcePosition | null = null;
  heard: Heard | null = null;
  readonly #hub: Parts;
  /** Those to nudge once the polls include newer ranges. */
  readonly #waiting = new Set<Dependant>();
  /** Of the ranges in the running round. */
  #version = -1;
  #newRangesAtMs = NEVER;
  #abandonPoll: (() => void) | null = null;
  #isStopped = false;

  constructor(hub: Parts, source: NodeId) {
    this.#hub = hub;
    this.source = source;
    this.nodeTag = nodeTagOf(source);
    // It starts once the hub has taken in the watcher that it is made for.
    void Promise.resolve().then(() => this.#run());
  }

  /** Rule 11: the running poll and all later ones include the group's range. */
  serves(group: Pick<Group<unknown>, "sinceVersion">): boolean {
    return this.state === "responding" && group.sinceVersion <= this.#version;
  }

  /** Nudges a watcher that is not served yet, as soon as that may have changed. */
  expect(dependant: Dependant): void {
    this.#waiting.add(dependant);
    this.#abandonPoll?.();
  }

  stop(): void {
    this.#isStopped = true;
    this.state = "silent";
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const isHeard = await this.#round().catch((error: unknown) => this.#hub.report(error));
      if (this.#isStopped) return;
      const state = isHeard === true ? "responding" : "silent";
      if (state !== this.state) {
        this.state = state;
        this.#waiting.clear();
        for (const dependant of this.#hub.subscriptions.all()) dependant.nudge();
      }
      if (state === "silent") await sleep(this.#hub.clock, RETRY_MS);
    }
  }

  /** False if the source is silent. */
  async #round(): Promise<boolean> {
    // This adopts a new layout, under which no watcher may need this follower.
    const start = this.#hub.dispatcher.polledRows.start();
    if (this.#isStopped) return false;
    const scan = sourceScan(this.source, this.position ?? "now");
    const ranges = this.#hub.subscriptions.ranges();
    const pass = new Pass(this.#hub, { ranges, interval: null }, [scan], (left) => left.length > 0);
    let keys = await this.#poll(pass);
    if (keys === null) return true;
    if (scan.to === null || this.#isStopped) return false;
    if (this.position !== null && !continues(this.position, scan.to)) {
      this.#startOver(scan.to);
      return true;
    }
    for (;;) {
      if (keys === null) await sleep(this.#hub.clock, STUCK_PAUSE_MS);
      else if (keys.length > 0) await Promise.all(keys.map((named) => this.#deliver(named, start)));
      // Watchers that had joined still read the position, which must not pass the remaining pages.
      if (this.#isStopped) return false;
      if (pass.isDone) break;
      keys = await pass.nextPage();
    }
    if (pass.scans.length === 0) return false;
    this.position = scan.to;
    this.heard = scan.heard ?? this.heard;
    return true;
  }

  /** The first page of a round; null if the poll was abandoned for newer ranges. */
  #poll(pass: Pass): Promise<NamedKey[] | null> {
    const nowMs = this.#hub.clock.monotonicMs();
    const isNew = this.#version !== this.#hub.subscriptions.version;
    if (isNew) this.#newRangesAtMs = nowMs;
    this.#version = this.#hub.subscriptions.version;
    const isCalm = nowMs - this.#newRangesAtMs >= POLL_MS;
    const waitMs = Math.min(isCalm ? POLL_MS : SHORT_POLL_MS, this.#hub.idLifeMs / 4);
    const isResponding = this.state === "responding";
    return new Promise((resolve, reject) => {
      this.#abandonPoll = isCalm && isResponding ? () => resolve(null) : null;
      pass.nextPage(isResponding ? waitMs : 0).then(resolve, reject);
      if (!isNew || !isResponding) return;
      const waiting = [...this.#waiting];
      this.#waiting.clear();
      for (const dependant of waiting) dependant.nudge();
    });
  }

  async #deliver(named: NamedKey, start: PollStart): Promise<void> {
    const polled =
      named.held === undefined ? null : { source: this.source, row: named.held, start };
    if (await this.#hub.dispatcher.dispatch(named, null, polled)) return;
    // Rule 10: this round passes the key, so its watchers must not move on with it.
    for (const dependant of this.#hub.subscriptions.of(named.key)) dependant.fallBehindAt(this);
  }

  /** The source has another database, or an older one. Each watcher must judge its own position there. */
  #startOver(position: SourcePosition): void {
    for (const dependant of this.#hub.subscriptions.all()) dependant.fallBehindAt(this);
    this.position = position;
    this.heard = null;
    this.#hub.dispatcher.forget();
  }
}

/** Each follower runs while some watcher needs its source. */
export class Followers {
  readonly #start: (source: NodeId) => Follower;
  readonly #running = new Map<NodeId, { readonly follower: Follower; watchers: number }>();

  constructor(start: (source: NodeId) => Follower) {
    this.#start = start;
  }

  /** The caller must release the result once. */
  acquire(sources: readonly NodeId[]): readonly Follower[] {
    return sources.map((source) => {
      const shared = this.#running.get(source) ?? { follower: this.#start(source), watchers: 0 };
      this.#running.set(source, shared);
      shared.watchers++;
      return shared.follower;
    });
  }

  release(followers: readonly Follower[]): void {
    for (const follower of followers) {
      const shared = this.#running.get(follower.source);
      assert(shared?.follower === follower, "only a running follower is released");
      if (--shared.watchers > 0) continue;
      follower.stop();
      this.#running.delete(follower.source);
    }
  }
}
