/**
 * Tombstone garbage collection. The reaper removes a record of tombstones and expired values once it has proved that
 * nothing can resurrect the values they replaced. The same proof lets it compact contexts. The rules are in
 * docs/internals/data-model.md ("Reaping"); test/replication/reaping/reaping.test.ts shows why each is needed.
 *
 * due-rows.ts finds the rows. The reaper runs rounds, each of which asks every storage member about a batch of them.
 * Only a shard's first owner does so, to avoid duplicate work.
 */

import { PeerError, type SendOptions } from "../../cluster/peers/wire/peer-channel.ts";
import type { ActorId, NodeId } from "../../core/base/ids.ts";
import {
  QUIET_LIVES,
  REAP_ROUND_LIVES,
  REQUEST_TIMEOUT_DEFAULT_MS,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { ReapResponse } from "../../core/records/reap.ts";
import { newestStamp } from "../../core/records/record.ts";
import type { Worker } from "../../env/worker.ts";
import { ask, askOrError } from "../messages/ask.ts";
import { actorsInUse } from "../recovery/actors-in-use.ts";
import { routeOf } from "../routing/route.ts";
import { membersOf } from "../routing/storage-members.ts";
import { type DueRow, DueRows } from "./due-rows.ts";
import { exchangeHorizons } from "./horizon-exchange.ts";
import { type Reaping, reapHere, sweepLedger } from "./reap-acts.ts";
import { judge } from "./reap-judge.ts";
import { REAP_ASK, REAP_DO, type ReapItem, type ReapMessage } from "./reap-messages.ts";

/** The reaper's progress, for operators. */
export interface ReaperStatus {
  readonly state: "walking" | "resting" | "postponed";
  /** The unreachable member, since when (wall clock, ms), and why. Null unless postponed. */
  readonly postponed: {
    readonly by: NodeId;
    readonly sinceMs: number;
    readonly reason: string;
  } | null;
  /** Records of the last walk that were due but not reaped, counted by reason. */
  readonly kept: Readonly<Partial<Record<ReapResponse, number>>>;
}

/** The pause after a member was unreachable. */
const POSTPONED_PAUSE_MS = 10_000;
/** The most walks per grace period. A due row waits at most an hour for the next. */
const WALKS_PER_GRACE = 24;
const WALK_PAUSE_MIN_MS = 100;
const WALK_PAUSE_MAX_MS = 3_600_000;

type Unanswered = Readonly<{ by: NodeId; reason: string; items: readonly ReapItem[] }>;

export class Reaper implements Worker {
  readonly name = "reaper";
  readonly #reaping: Reaping;
  readonly #walkPauseMs: number;
  readonly #due: DueRows;
  readonly #onPeriod: () => void;
  /** False once all rows that the walk has found have had their round. */
  #isWalking = true;
  /** Horizons were exchanged during this walk. Reset when a member is unreachable. */
  #hasExchanged = false;
  /** The records of a round to which a member did not respond. */
  #unanswered: readonly ReapItem[] = [];
  /** The layout under which horizons were exchanged. */
  #layout: ActiveLayout | null = null;
  /** The number of removed members at the last check. */
  #removed = 0;
  #restUntilMs = 0;
  #postponed: ReaperStatus["postponed"] = null;
  #kept: Partial<Record<ReapResponse, number>> = {};
  #keptBefore: Partial<Record<ReapResponse, number>> = {};

  /** `onPeriod` is called after each pause between walks, even if no walk is needed. */
  constructor(reaping: Reaping, onPeriod: () => void) {
    this.#due = new DueRows(reaping);
    this.#onPeriod = onPeriod;
    this.#reaping = reaping;
    const pauseMs = reaping.graceMs / WALKS_PER_GRACE;
    this.#walkPauseMs = Math.min(Math.max(pauseMs, WALK_PAUSE_MIN_MS), WALK_PAUSE_MAX_MS);
  }

  status(): ReaperStatus {
    const postponed = this.#postponed;
    const kept = this.#keptBefore;
    if (postponed !== null) return { state: "postponed", postponed, kept };
    const isResting = this.#restUntilMs > this.#reaping.r.env.clock.monotonicMs();
    return { state: isResting ? "resting" : "walking", postponed, kept };
  }

  async step(): Promise<number> {
    const { r, quiet, retention } = this.#reaping;
    quiet.sample();
    retention.sample();
    const nowMs = r.env.clock.monotonicMs();
    if (nowMs < this.#restUntilMs) return Math.min(this.#restUntilMs - nowMs, this.#pollMs);
    const layout = r.membership.layout();
    if (layout?.member(r.self)?.role !== "storage") return this.#rest(this.#walkPauseMs);
    // A removed member can no longer report that it recently held a row, and that row may still be in flight.
    if (layout.document.removed.length !== this.#removed) {
      this.#removed = layout.document.removed.length;
      return this.#rest(QUIET_LIVES * r.lifeMs);
    }
    const away = membersOf(layout, r.self).find((node) => r.membership.liveness(node) === "down");
    if (away !== undefined) return this.#postpone(away, "down");
    // Each new namespace changes the layout, so keep walking. The round looks up the current owners.
    if (this.#layout !== layout) this.#hasExchanged = false;
    this.#layout = layout;
    if (!this.#hasExchanged) {
      await exchangeHorizons(this.#reaping, layout);
      this.#hasExchanged = true;
    }
    if (!this.#isWalking) {
      this.#onPeriod();
      this.#due.beginIfDue();
      this.#isWalking = true;
    }
    return this.#advance(layout);
  }

  /** Runs a slice of the walk or a round. */
  async #advance(layout: ActiveLayout): Promise<number> {
    const { env, membership, scheduler, store } = this.#reaping.r;
    const due = this.#due;
    let items = this.#unanswered;
    const mayScan = items.length === 0 && !due.isFull && !due.cursor.isDone;
    // If the walk cannot go on, what it has found still gets its round.
    const stuckMs = mayScan ? await due.cursor.step() : 0;
    if (mayScan && stuckMs === 0) return 0;
    await store.whenMayCommit(() => undefined);
    await scheduler.turn("reaper");
    if (membership.layout() !== layout) return 0;
    const rows = items.length === 0 ? due.take() : [];
    let undone = items.length + rows.length;
    if (undone === 0) return due.cursor.isDone ? this.#endWalk() : this.#rest(stuckMs);
    if (env.clock.monotonicMs() - this.#restUntilMs > this.#walkPauseMs) scheduler.noteBehind();
    this.#unanswered = [];
    try {
      if (rows.length > 0) items = scheduler.timed("reaper", () => this.#prepare(layout, rows));
      const outcome = await this.#round(layout, items);
      if (typeof outcome !== "number") {
        this.#unanswered = outcome.items;
        return this.#postpone(outcome.by, outcome.reason);
      }
      undone = items.length - outcome;
      this.#postponed = null;
      return 0;
    } finally {
      if (undone > 0) due.expect();
    }
  }

  #endWalk(): number {
    this.#postponed = null;
    this.#isWalking = false;
    this.#hasExchanged = false;
    this.#keptBefore = this.#kept;
    this.#kept = {};
    return this.#rest(this.#walkPauseMs);
  }

  /** The items of a round, without rows that have changed since the walk. Sweeps ledgers, which needs no round. */
  #prepare(layout: ActiveLayout, rows: readonly DueRow[]): ReapItem[] {
    const { store } = this.#reaping.r;
    return rows.flatMap(({ act, key, sequence }) => {
      const stored = store.read(key);
      const digest =
        stored.state === "record" && stored.sequence === sequence && store.digestOf(key);
      if (digest && act !== "sweep") return { act, key, digest, stamp: newestStamp(stored.record) };
      if (!(digest && sweepLedger(this.#reaping, layout, key))) this.#due.expect();
      return [];
    });
  }

  #rest(forMs: number): number {
    this.#restUntilMs = this.#reaping.r.env.clock.monotonicMs() + forMs;
    return Math.min(forMs, this.#pollMs);
  }

  /** Sampling goes on during a rest. */
  get #pollMs(): number {
    return Math.min(this.#reaping.quiet.sampleMs, this.#walkPauseMs);
  }

  #postpone(by: NodeId, reason: string): number {
    const { env, counters } = this.#reaping.r;
    counters.reapsPostponed++;
    if (this.#postponed?.by !== by) {
      env.logger.warn("reaping-postponed", { by, reason });
      this.#postponed = { by, sinceMs: Math.floor(env.clock.wallMs()), reason };
    }
    // Keep the cursor. A walk that restarted each time would never finish in a cluster with frequent outages.
    this.#hasExchanged = false;
    return this.#rest(Math.min(POSTPONED_PAUSE_MS, this.#walkPauseMs));
  }

  /** Asks every member about these records and reaps those to which all agree. Returns their number. */
  async #round(layout: ActiveLayout, asked: readonly ReapItem[]): Promise<number | Unanswered> {
    const { r } = this.#reaping;
    const beganMs = r.env.clock.monotonicMs();
    const known = actorsInUse(r, layout);
    const actors = known ?? new Set<ActorId>();
    const doable = known === null ? asked.filter(({ act }) => act === "reap") : asked;
    let items = r.scheduler.timed("reaper", () =>
      doable.filter((item) => this.#note(judge(this.#reaping, layout, item))),
    );
    if (items.length === 0) return 0;
    const message: ReapMessage = { layoutVersion: layout.version, actors, items };
    const members = membersOf(layout, r.self);
    const responses = await Promise.all(members.map((node) => this.#ask(node, message)));
    for (const [i, response] of responses.entries()) {
      if (typeof response === "string")
        return { by: members[i] as NodeId, reason: response, items };
    }
    items = items.filter((_, i) =>
      responses.every((response) => this.#note(response[i] as ReapResponse)),
    );
    const isVoid = (): boolean =>
      r.env.clock.monotonicMs() - beganMs > REAP_ROUND_LIVES * this.#reaping.r.lifeMs ||
      r.membership.layout() !== layout;
    if (items.length === 0 || isVoid()) return 0;
    const elsewhere = await this.#doElsewhere(layout, { ...message, items });
    items = items.filter((_, i) => elsewhere[i] === true);
    // If this fails, only this node has the records. Anti-entropy spreads them again and the next walk retries.
    return r.store.whenMayCommit(async () => {
      if (isVoid()) return 0;
      const reap = () => reapHere(this.#reaping, layout, items, actors);
      const { done, sequences } = r.scheduler.timed("reaper", reap);
      await r.store.whenAllDurable(sequences);
      return done.filter(Boolean).length;
    });
  }

  /** Returns true for agreement. Counts any other response as a reason for keeping the record. */
  #note(response: ReapResponse): boolean {
    if (response === "agreed") return true;
    this.#kept[response] = (this.#kept[response] ?? 0) + 1;
    return false;
  }

  async #ask(node: NodeId, message: ReapMessage): Promise<readonly ReapResponse[] | string> {
    const { r } = this.#reaping;
    const responses = await askOrError(r, node, REAP_ASK, message, this.#sendOptions());
    return responses instanceof PeerError ? responses.code : responses;
  }

  /**
   * Makes the other owners apply the decision, and returns for each record whether all of them did. This node goes
   * last, because its walk must find the record again after a failure.
   */
  async #doElsewhere(layout: ActiveLayout, message: ReapMessage): Promise<boolean[]> {
    const { r } = this.#reaping;
    const done = message.items.map(() => true);
    const byOwner = new Map<NodeId, number[]>();
    for (const [at, { key }] of message.items.entries()) {
      for (const owner of routeOf(layout, key)?.owners.all ?? []) {
        if (owner === r.self) continue;
        byOwner.set(owner, [...(byOwner.get(owner) ?? []), at]);
      }
    }
    const asked = [...byOwner].map(async ([owner, ats]) => {
      const items = ats.map((at) => message.items[at] as ReapItem);
      // Without a response, this node keeps its row, and anti-entropy returns it to the others.
      const responses = await ask(r, owner, REAP_DO, { ...message, items }, this.#sendOptions());
      for (const [i, at] of ats.entries()) if (responses?.[i] !== true) done[at] = false;
    });
    await Promise.all(asked);
    return done;
  }

  #sendOptions(): SendOptions {
    const timeoutMs = Math.min(REQUEST_TIMEOUT_DEFAULT_MS, this.#reaping.r.lifeMs / 2);
    return { timeoutMs, lane: "direct" };
  }
}
