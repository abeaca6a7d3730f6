/**
 * Tombstone garbage collection. The reaper removes a record of tombstones and expired values once it has proved that
 * nothing can resurrect the values they replaced. The same proof lets it compact contexts. The rules are in
 * docs/internals/data-model.md ("Reaping"); test/unit/replication/reaping/reaping.test.ts shows why each is needed.
 *
 * due-rows.ts finds the rows. The reaper runs rounds, each of which asks every storage member about a batch of them.
 * Only a shard's first owner does so, to avoid duplicate work. Rounds overlap, and share nothing of their proofs.
 */

import { PeerError, type SendOptions } from "../../cluster/peers/wire/peer-channel.ts";
import type { ActorId, NodeId } from "../../core/base/ids.ts";
import {
  QUIET_LIVES,
  REAP_KEYS_MAX,
  REAP_ROUND_KEYS,
  REAP_ROUND_LIVES,
  REQUEST_TIMEOUT_DEFAULT_MS,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { ReapResponse } from "../../core/records/reap.ts";
import { newestStamp } from "../../core/records/record.ts";
import { LAG } from "../../env/scheduler.ts";
import type { Worker } from "../../env/worker.ts";
import { ask, askOrError } from "../messages/ask.ts";
import { admission } from "../messages/declaration.ts";
import { actorsInUse } from "../recovery/actors-in-use.ts";
import { routeOf } from "../routing/route.ts";
import { membersOf } from "../routing/storage-members.ts";
import { type DueRow, DueRows } from "./due-rows.ts";
import { exchangeHorizons } from "./horizon-exchange.ts";
import { type Reaping, type Removals, sweepLedger } from "./reap-acts.ts";
import { judge } from "./reap-judge.ts";
import { REAP_ASK, REAP_DO, type ReapItem, type ReapMessage } from "./reap-messages.ts";
import { WAIT_SHARE } from "./reap-service.ts";

/** The reaper's progress, for operators. */
export interface ReaperStatus {
  readonly state: "walking" | "resting" | "postponed";
  /** The unreachable member, since when (wall clock, ms), and why. Null unless postponed. */
  readonly postponed: Readonly<{ by: NodeId; sinceMs: number; reason: string }> | null;
  /** Records of the last walk that were due but not reaped, counted by reason. */
  readonly kept: Readonly<Partial<Record<ReapResponse, number>>>;
}

/** The pause after a member was unreachable. */
const POSTPONED_PAUSE_MS = 10_000;
/** The most walks per grace period. */
const WALKS_PER_GRACE = 24;
const WALK_PAUSE_MIN_MS = 100;
const WALK_PAUSE_MAX_MS = 3_600_000;
/** A walk of a large table that found little is followed by a rest for each row. A due row makes up for many others. */
const REST = { rowMs: 0.5, freeRows: 2_000, rowsPerDueRow: 200, gracesMax: 0.5 };
/** Rounds under way at once. With the maximum, a node reaps 20,000 keys a second across 200 ms. */
const WINDOW = { min: 2, max: 16 };
/** With fewer due rows than this share, a long walk is no reason to slow down clients further. */
const DENSE = 0.1;
const SHRUNK = 0.98;
/** A backlog beyond both of these needs an operator. */
const BEHIND = { graces: 0.25, lives: 15 };

type Item = DueRow & ReapItem;

export class Reaper implements Worker {
  readonly name = "reaper";
  /** Each runs one round at a time, while the reaper itself walks. */
  readonly runners: readonly Worker[] = Array.from({ length: WINDOW.max }, (_, at) => ({
    name: "reaper",
    step: () => this.#runRound(at),
    wakeBy: (wake) => this.#wakeRunners.push(wake),
  }));
  readonly #wakeRunners: (() => void)[] = [];
  #wake: (() => void) | undefined;
  #window = WINDOW.min;
  #running = 0;
  readonly #reaping: Reaping;
  readonly #removals: Removals;
  readonly #walkPauseMs: number;
  /** Sampling goes on during a rest. */
  readonly #pollMs: number;
  readonly #send: SendOptions;
  readonly #due: DueRows;
  readonly #onPeriod: () => void;
  /** Null once all rows that the walk has found have had their round. */
  #walk: { readonly beganMs: number; hasFound?: true } | null = null;
  #lastBacklogMs = 0;
  #rowsTaken = 0;
  /** The size of the table when reaping was last on time, or nearly its highest since. */
  #rowsAllowed = 0;
  /** The pause that the walk needs, if it cannot go on. */
  #stuckMs = 0;
  /** Horizons were exchanged during this walk. Reset when a member is unreachable. */
  #hasExchanged = false;
  /** The layout under which horizons were exchanged. */
  #layout: ActiveLayout | null = null;
  /** The number of removed members at the last check. */
  #removed = 0;
  #restUntilMs = 0;
  #postponed: ReaperStatus["postponed"] = null;
  #kept: Partial<Record<ReapResponse, number>> = {};
  #keptBefore: Partial<Record<ReapResponse, number>> = {};

  /** `onPeriod` is called after each pause between walks, even if no walk is needed. */
  constructor(reaping: Reaping, removals: Removals, onPeriod: () => void) {
    this.#due = new DueRows(reaping);
    this.#onPeriod = onPeriod;
    this.#reaping = reaping;
    this.#removals = removals;
    const timeoutMs = Math.min(REQUEST_TIMEOUT_DEFAULT_MS, reaping.r.lifeMs / 2);
    this.#send = { timeoutMs, queue: "direct" };
    const pauseMs = reaping.graceMs / WALKS_PER_GRACE;
    this.#walkPauseMs = Math.min(Math.max(pauseMs, WALK_PAUSE_MIN_MS), WALK_PAUSE_MAX_MS);
    this.#pollMs = Math.min(reaping.quiet.sampleMs, this.#walkPauseMs);
  }

  status(): ReaperStatus {
    const { membership } = this.#reaping.r;
    // The wait counts as backlog until a round succeeds, which can be long after the member has returned.
    const hasReturned =
      this.#postponed?.reason === "down" && membership.liveness(this.#postponed.by) !== "down";
    const postponed = hasReturned ? null : this.#postponed;
    const kept = this.#keptBefore;
    if (postponed !== null) return { state: "postponed", postponed, kept };
    const isResting = this.#restUntilMs > this.#reaping.r.env.clock.monotonicMs();
    return { state: isResting ? "resting" : "walking", postponed, kept };
  }

  /** How long due rows wait: for a member, or for this walk or the last, if it has found any. */
  get backlogMs(): number {
    const sinceMs = Math.max(this.#postponed?.sinceMs ?? Infinity, this.#due.nextMs);
    const postponedMs = this.#reaping.r.env.clock.wallMs() - sinceMs;
    return Math.max(this.#lastBacklogMs, postponedMs, this.#walk?.hasFound ? this.#walkMs : 0);
  }

  get isBehind(): boolean {
    const { r, graceMs } = this.#reaping;
    return this.backlogMs > Math.max(BEHIND.graces * graceMs, BEHIND.lives * r.lifeMs);
  }

  wakeBy(wake: () => void): void {
    this.#wake = wake;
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
    return this.#advance();
  }

  /** Runs a slice of the walk, unless what it has found still waits for a round. */
  async #advance(): Promise<number> {
    const { env, store } = this.#reaping.r;
    const due = this.#due;
    if (this.#walk === null && due.cursor.isDone && due.found.length === 0) {
      this.#onPeriod();
      due.beginIfDue();
    }
    this.#walk ??= { beganMs: env.clock.monotonicMs() };
    const { rows } = store.usage();
    // A table that shrinks again needs no more time from clients, however large its backlog.
    this.#rowsAllowed = this.#lag === LAG.none ? rows : Math.max(this.#rowsAllowed, SHRUNK * rows);
    if (this.#mayScan) this.#stuckMs = await due.cursor.step();
    if (this.#mayScan) return 0;
    if (due.found.length > 0) {
      this.#walk.hasFound = true;
      for (const wake of this.#wakeRunners.slice(0, this.#window)) wake();
    }
    if (due.found.length + this.#running > 0) return this.#pollMs;
    const restMs = due.cursor.isDone ? this.#endWalk() : this.#stuckMs;
    this.#stuckMs = 0;
    return this.#rest(restMs);
  }

  get #mayScan(): boolean {
    return this.#stuckMs === 0 && !this.#due.isFull && !this.#due.cursor.isDone;
  }

  get #walkMs(): number {
    return this.#walk ? this.#reaping.r.env.clock.monotonicMs() - this.#walk.beganMs : 0;
  }

  /** Outpaced: many rows are due, and the table has grown although the walk has been overdue for a while. */
  get #lag(): number {
    const { lifeMs, store } = this.#reaping.r;
    const overdueMs = this.backlogMs - this.#walkPauseMs;
    if (overdueMs <= 0) return LAG.none;
    const isGrowing = this.#due.density > DENSE && store.usage().rows > this.#rowsAllowed;
    return isGrowing && overdueMs > lifeMs ? LAG.outpaced : LAG.overdue;
  }

  /** Returns the pause until the next walk. */
  #endWalk(): number {
    const tookMs = this.#walkMs;
    this.#lastBacklogMs = this.#walk?.hasFound ? tookMs : 0;
    this.#postponed = null;
    this.#walk = null;
    this.#hasExchanged = false;
    this.#keptBefore = this.#kept;
    this.#kept = {};
    const rowsInVain = this.#due.visited - REST.freeRows - REST.rowsPerDueRow * this.#rowsTaken;
    const restMs = Math.min(REST.gracesMax * this.#reaping.graceMs, REST.rowMs * rowsInVain);
    this.#due.visited = 0;
    this.#rowsTaken = 0;
    return Math.max(WALK_PAUSE_MIN_MS, this.#walkPauseMs - tookMs, restMs);
  }

  async #runRound(runner: number): Promise<number> {
    const { counters, membership, scheduler } = this.#reaping.r;
    // Only under a layout that has passed the checks of `step`.
    const isCleared = this.#hasExchanged && membership.layout() === this.#layout;
    const rows = isCleared && runner < this.#window && !this.#mayScan ? this.#due.take() : [];
    if (rows.length === 0) return WALK_PAUSE_MAX_MS;
    this.#rowsTaken += rows.length;
    if (this.#running++ > 0) counters.reapRoundsOverlapped++;
    scheduler.noteBehind(this.#lag);
    this.#wake?.();
    let done = 0;
    try {
      done = await this.#round(rows);
      if (this.#hasExchanged) this.#postponed = null;
      return 0;
    } finally {
      if (done < rows.length) this.#due.expect();
      this.#running--;
      this.#wake?.();
    }
  }

  /** The items to which this node agrees, among the unchanged rows. Sweeps ledgers, which needs no agreement. */
  async #prepare(layout: ActiveLayout, rows: DueRow[]): Promise<{ items: Item[]; swept: number }> {
    const { membership, scheduler, store } = this.#reaping.r;
    const items: Item[] = [];
    let swept = 0;
    const prepare = ({ act, key, sequence, bytes }: DueRow): void => {
      const stored = store.read(key);
      const digest =
        stored.state === "record" && stored.sequence === sequence && store.digestOf(key);
      if (digest && act !== "sweep") {
        const item = { act, key, sequence, bytes, digest, stamp: newestStamp(stored.record) };
        if (this.#note(judge(this.#reaping, layout, item))) items.push(item);
      } else if (digest && sweepLedger(this.#reaping, layout, key)) swept++;
    };
    await store.readAhead.rows(rows, "read", ({ key }) => key);
    await store.whenMayCommit(() => undefined);
    await scheduler.inSlices("reaper", rows, (slice) => {
      if (membership.layout() === layout) slice.forEach(prepare);
    });
    return { items, swept };
  }

  /** A round that fails meanwhile must not shorten a rest. */
  #rest(forMs: number): number {
    const untilMs = this.#reaping.r.env.clock.monotonicMs() + forMs;
    this.#restUntilMs = Math.max(this.#restUntilMs, untilMs);
    return Math.min(forMs, this.#pollMs);
  }

  #postpone(by: NodeId, reason: string): number {
    const { env, counters } = this.#reaping.r;
    counters.reapsPostponed++;
    if (this.#postponed?.by !== by) {
      env.logger.warn("reaping-postponed", { by, reason });
      this.#postponed = { by, sinceMs: Math.floor(env.clock.wallMs()), reason };
    }
    this.#window = WINDOW.min;
    // Keep the cursor. A walk that restarted each time would never finish in a cluster with frequent outages.
    this.#hasExchanged = false;
    return this.#rest(Math.min(POSTPONED_PAUSE_MS, this.#walkPauseMs));
  }

  /** Asks every member about these records and reaps those to which all agree. Returns their number. */
  async #round(rows: DueRow[]): Promise<number> {
    const { r } = this.#reaping;
    const diesMs = r.env.clock.monotonicMs() + REAP_ROUND_LIVES * r.lifeMs;
    const { layout, isVoid } = admission(r, { diesMs });
    let { items, swept } = await this.#prepare(layout, rows);
    const known = actorsInUse(r, layout);
    const actors = known ?? new Set<ActorId>();
    if (known === null) items = items.filter(({ act }) => act === "reap");
    if (items.length === 0 || isVoid()) return swept;
    const message: ReapMessage = { layoutVersion: layout.version, actors, items, lag: this.#lag };
    const askedMs = r.env.clock.monotonicMs();
    const members = membersOf(layout, r.self);
    const responses = await Promise.all(members.map((node) => this.#ask(node, message)));
    for (const [i, response] of responses.entries()) {
      if (typeof response !== "string") continue;
      this.#due.found.push(...items);
      this.#postpone(members[i] as NodeId, response);
      return swept;
    }
    items = items.filter((_, i) =>
      responses.every((response) => this.#note(response[i] as ReapResponse)),
    );
    if (isVoid()) return swept;
    const agreedMs = r.env.clock.monotonicMs();
    const removed = await this.#doElsewhere(layout, { ...message, items });
    const waitMs = WAIT_SHARE * this.#send.timeoutMs;
    // If this fails, only this node has the records. Anti-entropy spreads them again and the next walk retries.
    const done = await this.#inParts(removed, (part) =>
      this.#removals.apply({ layout, items: part, actors, isVoid }, agreedMs + 2 * waitMs),
    );
    // After `waitMs` a node runs its part without waiting for its turn, at its clients' expense. Stay well below that.
    const waitedMs = Math.max(agreedMs - askedMs, r.env.clock.monotonicMs() - agreedMs);
    const window =
      waitedMs < waitMs ? this.#window + Number(waitedMs < waitMs / 2) : this.#window >> 1;
    this.#window = Math.min(Math.max(window, WINDOW.min), WINDOW.max);
    return swept + done.flat().filter(Boolean).length;
  }

  /** Acts on one message's worth of items at a time, side by side. Smaller rounds, as in tests, get smaller parts. */
  #inParts<T>(items: readonly ReapItem[], act: (part: ReapItem[]) => Promise<T>): Promise<T[]> {
    const size = Math.ceil((this.#reaping.roundKeys * REAP_KEYS_MAX) / REAP_ROUND_KEYS);
    const parts: Promise<T>[] = [];
    for (let at = 0; at < items.length; at += size) parts.push(act(items.slice(at, at + size)));
    return Promise.all(parts);
  }

  /** Returns true for agreement. Counts any other response as a reason for keeping the record. */
  #note(response: ReapResponse): boolean {
    if (response !== "agreed") this.#kept[response] = (this.#kept[response] ?? 0) + 1;
    return response === "agreed";
  }

  async #ask(node: NodeId, message: ReapMessage): Promise<readonly ReapResponse[] | string> {
    const { r } = this.#reaping;
    const parts = await this.#inParts(message.items, (items) =>
      askOrError(r, node, REAP_ASK, { ...message, items }, this.#send),
    );
    const failed = parts.find((part) => part instanceof PeerError);
    return failed?.code ?? (parts.flat() as ReapResponse[]);
  }

  /**
   * Makes the other owners apply the decision, and returns the records for which all of them did. This node goes last,
   * because its walk must find the record again after a failure.
   */
  async #doElsewhere(layout: ActiveLayout, message: ReapMessage): Promise<ReapItem[]> {
    const { r } = this.#reaping;
    const done = new Set(message.items);
    const owners = message.items.map(({ key }) => routeOf(layout, key)?.owners.all ?? []);
    const asked = [...new Set(owners.flat())].map((owner) => {
      const own = message.items.filter((_, at) => owner !== r.self && owners[at]?.includes(owner));
      return this.#inParts(own, async (items) => {
        // Without a response, this node keeps its row, and anti-entropy returns it to the others.
        const responses = await ask(r, owner, REAP_DO, { ...message, items }, this.#send);
        for (const [at, item] of items.entries()) if (responses?.[at] !== true) done.delete(item);
      });
    });
    await Promise.all(asked);
    return [...done];
  }
}
