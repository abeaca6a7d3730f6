/**
 * Tombstone garbage collection. The reaper removes a record of tombstones and expired values once it has proved that
 * nothing can resurrect the values they replaced. The same proof lets it compact contexts. The rules are in
 * docs/internals/data-model.md ("Reaping"); test/replication/reaping/reaping.test.ts shows why each is needed.
 *
 * The reaper walks the local rows in ring order, in small steps, and collects those that are due. It then runs a round,
 * which asks every storage member about the whole batch. Only a shard's first owner does so, to avoid duplicate work.
 */

import { PeerError, type SendOptions } from "../../cluster/peers/wire/peer-channel.ts";
import { utf8Decode } from "../../core/base/bytes.ts";
import { type ActorId, type NodeId, parseNamespaceId } from "../../core/base/ids.ts";
import { makeKey, RING_POSITIONS } from "../../core/base/key.ts";
import {
  QUIET_LIVES,
  REAP_KEYS_MAX,
  REAP_ROUND_LIVES,
  REAP_STEP_ROWS,
  REQUEST_TIMEOUT_DEFAULT_MS,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { compacted } from "../../core/records/compaction.ts";
import { isReapable, isSettled, type ReapResponse } from "../../core/records/reap.ts";
import { newestStamp } from "../../core/records/record.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { Worker } from "../../env/worker.ts";
import type { PlacedRow } from "../../storage/contract/record-store.ts";
import { ask, askOrError } from "../messages/ask.ts";
import { actorsInUse } from "../recovery/actors-in-use.ts";
import { routeOf } from "../routing/route.ts";
import { membersOf } from "../routing/storage-members.ts";
import { exchangeHorizons } from "./horizon-exchange.ts";
import {
  REMOVED_BYTES_MAX,
  type Reaping,
  reapHere,
  removeGone,
  sweepLedger,
  valueBytesOf,
} from "./reap-acts.ts";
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
/** Walks per grace period. The pause between walks is at most an hour. */
const WALKS_PER_GRACE = 24;
const WALK_PAUSE_MIN_MS = 100;
const WALK_PAUSE_MAX_MS = 3_600_000;
/** A large node with nothing due rests longer, so that its walks take about 1 % of the time. */
const REST_PER_ROW_MS = 1;

interface DueItem extends ReapItem {
  /** The size of its values. */
  readonly bytes: number;
}

export class Reaper implements Worker {
  readonly name = "reaper";
  readonly #reaping: Reaping;
  readonly #walkPauseMs: number;
  #cursor: PositionCursor | null = null;
  /** The walk has passed the last row. The next walk starts once `#due` is empty. */
  #isWalked = false;
  /** Horizons were exchanged during this walk. Reset when a member is unreachable. */
  #hasExchanged = false;
  /** Records waiting for a round: at most one step's worth plus an almost full round. */
  #due: DueItem[] = [];
  /** The layout under which horizons were exchanged. */
  #layout: ActiveLayout | null = null;
  /** The number of removed members at the last check. */
  #removed = 0;
  #restUntilMs = 0;
  /** Rows that this walk has checked since its last round. */
  #rowsInVain = 0;
  #postponed: ReaperStatus["postponed"] = null;
  #kept: Partial<Record<ReapResponse, number>> = {};
  #keptBefore: Partial<Record<ReapResponse, number>> = {};

  constructor(reaping: Reaping) {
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
    // A step scans more rows than a round takes, so do not scan while a full round is waiting.
    await r.store.whenMayCommit(() => undefined);
    await r.scheduler.run("reaper", (rows) => {
      if (!this.#isWalked && !this.#isFull && r.membership.layout() === layout)
        this.#walk(layout, Math.min(rows, REAP_STEP_ROWS));
    });
    if (r.membership.layout() !== layout) return 0;
    if (this.#due.length > 0 && (this.#isWalked || this.#isFull)) {
      const items = this.#takeRound();
      if (nowMs - this.#restUntilMs > this.#walkPauseMs) r.scheduler.noteBehind();
      this.#rowsInVain = 0;
      const blocker = await this.#round(layout, items);
      if (blocker !== null) {
        // The next round judges these records again.
        this.#due.unshift(...items.filter((item) => blocker.items.includes(item)));
        return this.#postpone(blocker.by, blocker.reason);
      }
      this.#postponed = null;
    }
    if (!this.#isWalked || this.#due.length > 0) return 0;
    // The walk is complete, and every member has responded.
    this.#postponed = null;
    this.#isWalked = false;
    this.#hasExchanged = false;
    this.#keptBefore = this.#kept;
    this.#kept = {};
    const restMs = Math.min(this.#rowsInVain * REST_PER_ROW_MS, this.#reaping.graceMs);
    this.#rowsInVain = 0;
    return this.#rest(Math.max(this.#walkPauseMs, restMs));
  }

  /**
   * True when enough is due to fill a round. Rounds are bounded because owners read each record in full, repeatedly.
   */
  get #isFull(): boolean {
    let bytes = 0;
    for (const item of this.#due) bytes += item.bytes;
    return this.#due.length >= REAP_KEYS_MAX || bytes >= REMOVED_BYTES_MAX;
  }

  #takeRound(): DueItem[] {
    let bytes = 0;
    const end = this.#due.findIndex((item, i) => {
      bytes += item.bytes;
      return i > 0 && (i >= REAP_KEYS_MAX || bytes > REMOVED_BYTES_MAX);
    });
    return this.#due.splice(0, end < 0 ? this.#due.length : end);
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

  /** Scans the next rows and collects those that are due. */
  #walk(layout: ActiveLayout, limit: number): void {
    const { rows, next } = this.#reaping.r.store.scanPositions({
      from: 0,
      to: RING_POSITIONS,
      after: this.#cursor,
      limit,
    });
    this.#rowsInVain += rows.length;
    // Remove rows of deleted namespaces first. If one step cannot remove them all, the next one rescans from here.
    if (!removeGone(this.#reaping, rows)) return;
    const actors = actorsInUse(this.#reaping.r, layout);
    for (const row of rows) {
      const item = this.#dueOf(layout, row, actors);
      if (item === null) continue;
      this.#due.push(item);
      if (item.bytes === 0 || !this.#isFull) continue;
      // The round is full. Resume after this row later.
      this.#cursor = row;
      return;
    }
    this.#cursor = next;
    this.#isWalked = next === null;
  }

  #dueOf(
    layout: ActiveLayout,
    row: PlacedRow,
    actors: ReadonlySet<ActorId> | null,
  ): DueItem | null {
    const { r, graceMs, quiet, contextEntriesMax } = this.#reaping;
    if (row.state !== "record" || !quiet.isQuietRow(row.sequence)) return null;
    const record = decodeHead(row.head);
    const nowMs = r.clock.nowForExpiryMs();
    const isDead = isReapable(record, nowMs, graceMs);
    if (!isDead) {
      if (sweepLedger(this.#reaping, layout, row, record)) return null;
      const canBeShorter =
        actors !== null && compacted(record, actors, contextEntriesMax) !== record;
      if (!canBeShorter || !isSettled(record, nowMs, graceMs)) return null;
    }
    const key = makeKey(r.env.hasher, parseNamespaceId(row.namespace), utf8Decode(row.keyBytes));
    const route = routeOf(layout, key);
    if (route?.owners.all[0] !== r.self) return null;
    if (isDead && !this.#reaping.retention.hasHeld(route, row.sequence)) return null;
    const digest = r.store.digestOf(key);
    if (digest === null) return null;
    const act = isDead ? "reap" : "compact";
    return { act, key, digest, stamp: newestStamp(record), bytes: valueBytesOf(record) };
  }

  /**
   * Asks every member about these records and reaps those to which all agree. Returns null if every member responded.
   * Otherwise returns the member that did not, the reason and the affected records.
   */
  async #round(
    layout: ActiveLayout,
    asked: readonly ReapItem[],
  ): Promise<{
    readonly by: NodeId;
    readonly reason: string;
    readonly items: readonly ReapItem[];
  } | null> {
    const { r } = this.#reaping;
    const beganMs = r.env.clock.monotonicMs();
    const known = actorsInUse(r, layout);
    const actors = known ?? NO_ACTORS;
    const doable = known === null ? asked.filter(({ act }) => act === "reap") : asked;
    let items = r.scheduler.timed("reaper", () =>
      doable.filter((item) => this.#note(judge(this.#reaping, layout, item))),
    );
    if (items.length === 0) return null;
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
    if (items.length === 0 || isVoid()) return null;
    const elsewhere = await this.#doElsewhere(layout, { ...message, items });
    items = items.filter((_, i) => elsewhere[i] === true);
    // If this fails, only this node has the records. Anti-entropy spreads them again and the next walk retries.
    await r.store.whenMayCommit(async () => {
      if (isVoid()) return;
      const reap = () => reapHere(this.#reaping, layout, items, actors);
      await r.store.whenAllDurable(r.scheduler.timed("reaper", reap).sequences);
    });
    return null;
  }

  /** Returns true for agreement. Counts any other response as a reason for keeping the record. */
  #note(response: ReapResponse): boolean {
    if (response === "agreed") return true;
    this.#kept[response] = (this.#kept[response] ?? 0) + 1;
    return false;
  }

  async #ask(node: NodeId, message: ReapMessage): Promise<readonly ReapResponse[] | string> {
    const responses = await askOrError(
      this.#reaping.r,
      node,
      REAP_ASK,
      message,
      this.#sendOptions(),
    );
    return responses instanceof PeerError ? responses.code : responses;
  }

  /**
   * Makes the other owners apply the decision, and returns for each record whether all of them did. This node goes
   * last, because its walk must find the record again after a failure.
   */
  async #doElsewhere(layout: ActiveLayout, message: ReapMessage): Promise<boolean[]> {
    const { self } = this.#reaping.r;
    const done = message.items.map(() => true);
    const byOwner = new Map<NodeId, number[]>();
    for (const [at, { key }] of message.items.entries()) {
      for (const owner of routeOf(layout, key)?.owners.all ?? []) {
        if (owner === self) continue;
        byOwner.set(owner, [...(byOwner.get(owner) ?? []), at]);
      }
    }
    const asked = [...byOwner].map(async ([owner, ats]) => {
      const items = ats.map((at) => message.items[at] as ReapItem);
      const responses = await this.#do(owner, { ...message, items });
      for (const [i, at] of ats.entries()) if (responses[i] !== true) done[at] = false;
    });
    await Promise.all(asked);
    return done;
  }

  async #do(owner: NodeId, message: ReapMessage): Promise<readonly boolean[]> {
    // Without a response the outcome is unknown, so this node keeps its row and anti-entropy returns it to the others.
    return (await ask(this.#reaping.r, owner, REAP_DO, message, this.#sendOptions())) ?? [];
  }

  #sendOptions(): SendOptions {
    const timeoutMs = Math.min(REQUEST_TIMEOUT_DEFAULT_MS, this.#reaping.r.lifeMs / 2);
    return { timeoutMs, lane: "direct" };
  }
}

/** For rounds in which nothing is compacted. */
const NO_ACTORS: ReadonlySet<ActorId> = new Set();
