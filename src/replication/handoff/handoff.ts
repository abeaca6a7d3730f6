/**
 * Hinted handoff (DeCandia et al. 2007, section 4.6). Delivers hints to their target when it returns, and to the other
 * owners in the meantime. A hint carries two duties: delivery ends when the target has it, and custody ends when the
 * put's W owners have it. The row is dropped when both have ended. Over the age or size limit, delivery may be left to
 * anti-entropy. Custody never expires, because a hint may be the only copy of a write made while all owners were down.
 *
 * Only the rows survive a restart. The worker then asks the owners again what they hold.
 */

import type { NodeId } from "../../core/base/ids.ts";
import {
  HANDOFF_BYTES_AT_ONCE,
  HANDOFF_REMEMBERED_MAX,
  HANDOFF_ROWS_AT_ONCE,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { DiskFullError, type PositionCursor, type SideTableUsage } from "../../env/disk.ts";
import type { Worker } from "../../env/worker.ts";
import type { SideRecord, SideRowFound } from "../../storage/contract/record-store.ts";
import type { Needs, RecordMerge, RowJudge } from "../replica/context.ts";
import { EarlierHints } from "../replica/earlier-hints.ts";
import { decodeHintNote } from "../replica/hint-note.ts";
import { hintTarget, isCorruptName } from "../replica/hint-rows.ts";
import { type Delivery, deliverHint } from "./handoff-row.ts";

type Deps = RecordMerge &
  RowJudge &
  Needs<"actors" | "adoptRefusal" | "hints" | "peerTimes" | "region">;

/** The poll interval while no hint is due. */
const IDLE_MS = 250;
/** The poll interval while all side tables are empty. A write to one wakes the worker. */
const REST_MS = 2_000;
/** The delay after a failed request, and before undelivered hints are retried. */
const RETRY_MS = 1_000;
/** The pause between passes for a target that is down: at least this long, and this multiple of a pass's duration. */
const PASS_PAUSE_MS = 10_000;
const PASS_PAUSE_SHARE = 10;
/** Once the hint budget is exhausted, usage must fall to this share of it, so that new hints fit for a while. */
const LOW_WATER_SHARE = 0.75;

/** The state of the repeated passes over the hints for one target. */
interface SideTable {
  readonly target: NodeId;
  cursor: PositionCursor | null;
  passBeganMs: number;
  /** The earliest time for the next step. */
  dueMs: number;
  wasUp: boolean;
  /** A full pass has completed since the target returned, so every hint was sent to it once. */
  wasServed: boolean;
  /** Backoff: the pause after the next idle pass, as a multiple of the pass's duration. */
  pauseShare: number;
  /** This pass made progress or hit a failure, so the next one should start soon. */
  hasMoved: boolean;
  /** The rebalance step under which this pass began. Null once it has left the custody of a hint open. */
  deliveredUnder: number | null;
  /** The sequences of hints whose custody has ended, by key. They wait only for their target. */
  readonly ended: Map<string, number>;
  /** Sequences of rows that the previous pass could not read. */
  unreadable: Set<number>;
}

interface Verdict {
  readonly hint: SideRecord;
  readonly delivery: Delivery;
}

export function handoffWorker(
  r: Deps,
  isStopping: () => boolean = () => false,
  earlierHints = new EarlierHints(r.store),
): Worker {
  const handoff = new Handoff(r, isStopping, earlierHints);
  return {
    name: "handoff",
    step: () => handoff.step(),
    wakeBy: (wake) => {
      r.store.observeSideRows(() => {
        if (handoff.isResting) wake();
      });
    },
  };
}

class Handoff {
  readonly #r: Deps;
  readonly #isStopping: () => boolean;
  readonly #earlierHints: EarlierHints;
  readonly #sideTables = new Map<string, SideTable>();
  /** Damaged side table names that have already been logged. */
  readonly #damaged = new Set<string>();
  /** Members that were up at the last poll. */
  #up: ReadonlySet<NodeId> = new Set();
  /** The budget was exhausted, and usage has not yet fallen to LOW_WATER_SHARE. */
  #overBudget = false;
  /** All side tables were empty at the last poll. */
  isResting = false;

  constructor(r: Deps, isStopping: () => boolean, earlierHints: EarlierHints) {
    this.#earlierHints = earlierHints;
    this.#r = r;
    this.#isStopping = isStopping;
  }

  /** Processes one bounded batch of one side table. */
  async step(): Promise<number> {
    const layout = this.#r.membership.layout();
    if (layout === undefined || this.#r.membership.refusesWrites()) return RETRY_MS;
    if (!this.#r.may.showRows) return IDLE_MS;
    this.#judgeBudget();
    this.#noteReturns(layout);
    const beganMs = this.#r.env.clock.monotonicMs();
    const due = this.#nextDue(beganMs);
    this.isResting = due === null && this.#r.store.sideTableUsage().size === 0;
    if (due === null) return this.isResting ? REST_MS : IDLE_MS;
    const [name, usage, sideTable] = due;
    // If this step fails, the other side tables must not queue behind this one.
    sideTable.dueMs = beganMs + RETRY_MS;
    if (sideTable.cursor === null) {
      sideTable.passBeganMs = beganMs;
      sideTable.hasMoved = false;
      sideTable.deliveredUnder = layout.moved;
    }
    const { rows, next } = await this.#scan(name, sideTable.cursor, rowsAtOnce(usage));
    const hints = rows.filter((row) => row.state === "record");
    if (!(await this.#areDurable(hints))) return RETRY_MS;
    sideTable.cursor = next;
    // If this step fails, the pass has skipped its hints.
    const { deliveredUnder } = sideTable;
    sideTable.deliveredUnder = null;
    if (this.#r.store.mayCommit) this.#dropUnreadable(name, sideTable, rows);
    const verdicts = await this.#r.scheduler.timed("handoff", () =>
      this.#deliver(layout, sideTable, hints),
    );
    if (this.#isStopping()) return IDLE_MS;
    if (
      deliveredUnder === layout.moved &&
      verdicts.every(({ delivery }) => delivery.custodyEnded)
    ) {
      sideTable.deliveredUnder = deliveredUnder;
      if (next === null) this.#earlierHints.noteDelivered(name, deliveredUnder);
    }
    const drop = (): void => this.#drop(layout, name, sideTable, verdicts);
    await this.#r.store.whenMayCommit(() => this.#r.scheduler.timed("handoff", drop));
    this.#schedule(sideTable, verdicts, this.#r.env.clock.monotonicMs());
    return 0;
  }

  async #scan(name: string, after: PositionCursor | null, limit: number) {
    const { env, lifeMs, scheduler, store, underWay } = this.#r;
    const found = { rows: [] as SideRowFound[], next: after };
    let left = limit;
    do {
      await scheduler.run("handoff", (fitting) => {
        const { rows, next } = store.scanSideTable(name, found.next, Math.min(fitting, left));
        // Keep the large values, because the rows may be replaced or dropped while in flight.
        for (const row of rows)
          if (row.state === "record") underWay.keep(row.record, env.clock.monotonicMs() + lifeMs);
        found.rows.push(...rows);
        found.next = next;
        left -= fitting;
      });
    } while (found.next !== null && left > 0);
    return found;
  }

  /** A hint is never sent before its commit: if a full disk rolls it back, later writes reuse its dots. */
  async #areDurable(hints: readonly { readonly sequence: number }[]): Promise<boolean> {
    try {
      await this.#r.store.whenAllDurable(hints.map(({ sequence }) => sequence));
      return true;
    } catch (error) {
      if (error instanceof DiskFullError) return false;
      throw error;
    }
  }

  /** A returning member may be the owner that hints for other targets need in order to end their custody. */
  #noteReturns(layout: ActiveLayout): void {
    const before = this.#up;
    const members = layout.document.members.map((member) => member.id);
    this.#up = new Set(members.filter((id) => this.#r.membership.liveness(id) === "up"));
    if ([...this.#up].every((id) => before.has(id))) return;
    for (const sideTable of this.#sideTables.values()) {
      sideTable.pauseShare = 1;
      if (sideTable.wasUp) sideTable.dueMs = 0;
    }
  }

  /** The side table that has been due for the longest time. */
  #nextDue(nowMs: number): readonly [string, SideTableUsage, SideTable] | null {
    let found: readonly [string, SideTableUsage, SideTable] | null = null;
    const usages = this.#r.store.sideTableUsage();
    for (const [name, usage] of usages) {
      const target = hintTarget(name);
      if (target === null) {
        this.#noteDamaged(name);
        continue;
      }
      const sideTable = this.#sideTableOf(name, target);
      const isUp = this.#isUp(target);
      // Serve a returning target at once, starting from its first hint.
      if (isUp && !sideTable.wasUp) {
        sideTable.cursor = null;
        sideTable.dueMs = 0;
        sideTable.wasServed = false;
      }
      sideTable.wasUp = isUp;
      if (sideTable.dueMs <= nowMs && (found === null || sideTable.dueMs < found[2].dueMs)) {
        found = [name, usage, sideTable];
      }
    }
    for (const name of this.#sideTables.keys())
      if (!usages.has(name)) this.#sideTables.delete(name);
    return found;
  }

  #noteDamaged(name: string): void {
    if (!isCorruptName(name) || this.#damaged.has(name)) return;
    this.#damaged.add(name);
    this.#r.env.logger.error("hint-shelf-rotten", {
      shelf: name,
      advice: "the disk is damaged: the other nodes that took these puts still have copies",
    });
  }

  #sideTableOf(name: string, target: NodeId): SideTable {
    let sideTable = this.#sideTables.get(name);
    if (sideTable === undefined) {
      sideTable = {
        target,
        cursor: null,
        passBeganMs: 0,
        dueMs: 0,
        wasUp: false,
        wasServed: false,
        pauseShare: 1,
        hasMoved: false,
        deliveredUnder: null,
        ended: new Map(),
        unreadable: new Set(),
      };
      this.#sideTables.set(name, sideTable);
    }
    return sideTable;
  }

  /** A target that has left the cluster counts as up, because its hints go to the current owners. */
  #isUp(target: NodeId): boolean {
    const layout = this.#r.membership.layout();
    if (layout?.member(target) === undefined) return true;
    return this.#r.membership.liveness(target) === "up";
  }

  async #deliver(
    layout: ActiveLayout,
    sideTable: SideTable,
    hints: readonly SideRecord[],
  ): Promise<Verdict[]> {
    const waiting = hints.filter((hint) => !this.#onlyWaits(sideTable, hint));
    return Promise.all(
      waiting.map(async (hint) => {
        const delivery = await deliverHint(this.#r, layout, hint, sideTable);
        return { hint, delivery };
      }),
    );
  }

  /** True if custody has ended, the target is down, and there is no reason to abandon delivery yet. */
  #onlyWaits(sideTable: SideTable, hint: SideRecord): boolean {
    if (sideTable.wasUp || this.#mayAbandon(hint)) return false;
    return sideTable.ended.get(hint.key.id) === hint.sequence;
  }

  /** Delivery may be left to anti-entropy if the hint is too old, the budget is exhausted or this node is leaving. */
  #mayAbandon(hint: SideRecord): boolean {
    if (this.#overBudget || this.#isLeaving) return true;
    const { sinceMs } = decodeHintNote(hint.note);
    return this.#r.clock.nowForExpiryMs() - sinceMs >= this.#r.hints.ageMs;
  }

  get #isLeaving(): boolean {
    const { self, membership } = this.#r;
    return membership.layout()?.document.change?.leaving.some(({ id }) => id === self) === true;
  }

  /** Drops finished hints, except those that changed since they were read: the responses do not cover the change. */
  #drop(
    layout: ActiveLayout,
    name: string,
    sideTable: SideTable,
    verdicts: readonly Verdict[],
  ): void {
    if (this.#r.membership.layout() !== layout) {
      // The layout changed, so the owners may differ. Ask again.
      sideTable.hasMoved = true;
      return;
    }
    const going: Verdict[] = [];
    for (const verdict of verdicts) {
      const { hint, delivery } = verdict;
      if (!delivery.custodyEnded) continue;
      if (sideTable.ended.get(hint.key.id) !== hint.sequence) this.#r.counters.custodiesEnded++;
      if (delivery.delivered || this.#mayAbandon(hint)) going.push(verdict);
      else this.#remember(sideTable, hint);
    }
    if (going.length === 0) return;
    const { counters, store } = this.#r;
    const dropped = store.dropSideRow(
      going.map(({ hint }) => ({ sideTable: name, key: hint.key, sequence: hint.sequence })),
    );
    for (const [i, { hint, delivery }] of going.entries()) {
      sideTable.ended.delete(hint.key.id);
      sideTable.hasMoved = true;
      if (dropped[i] !== true) continue;
      if (delivery.rerouted) counters.hintsRerouted++;
      else if (delivery.delivered) counters.hintsDelivered++;
      else counters.hintsDegraded++;
    }
  }

  #remember(sideTable: SideTable, { key, sequence }: SideRecord): void {
    if (sideTable.ended.size >= HANDOFF_REMEMBERED_MAX) sideTable.ended.clear();
    sideTable.ended.set(key.id, sequence);
  }

  /** Drops a row when a second pass fails to read it, since the first failure may be transient. */
  #dropUnreadable(name: string, sideTable: SideTable, rows: readonly SideRowFound[]): void {
    const going: { sideTable: string; key: SideRowFound["key"]; sequence: number }[] = [];
    for (const row of rows) {
      if (row.state === "record") continue;
      if (sideTable.unreadable.delete(row.sequence)) {
        going.push({ sideTable: name, key: row.key, sequence: row.sequence });
      } else sideTable.unreadable.add(row.sequence);
    }
    if (going.length === 0) return;
    this.#r.counters.hintsUnreadable += going.length;
    this.#r.env.logger.error("hints-unreadable", {
      target: sideTable.target,
      rows: going.length,
      advice: "the disk is damaged: these hints are lost, but other nodes took the same puts",
    });
    this.#r.store.dropSideRow(going);
  }

  #judgeBudget(): void {
    const { hints, env } = this.#r;
    const { bytes, count } = hints.usage();
    if (bytes <= hints.bytesMax * LOW_WATER_SHARE) this.#overBudget = false;
    else if (bytes >= hints.bytesMax && !this.#overBudget) {
      this.#overBudget = true;
      env.logger.warn("hints-over-budget", { count, bytes, bytesMax: hints.bytesMax });
    }
  }

  #schedule(sideTable: SideTable, verdicts: readonly Verdict[], nowMs: number): void {
    const passMs = nowMs - sideTable.passBeganMs;
    const failed = verdicts.some(({ delivery }) => delivery.failed);
    sideTable.hasMoved ||= failed;
    if (sideTable.cursor === null) sideTable.wasServed = sideTable.wasUp;
    if (sideTable.cursor !== null) sideTable.dueMs = nowMs + (failed ? RETRY_MS : 0);
    else if (sideTable.hasMoved || this.#overBudget) {
      sideTable.dueMs = nowMs + RETRY_MS;
      sideTable.pauseShare = 1;
    } else if (sideTable.wasUp) {
      // The remaining hints wait for other owners. Back off exponentially.
      sideTable.dueMs = nowMs + sideTable.pauseShare * Math.max(RETRY_MS, passMs);
      sideTable.pauseShare = Math.min(PASS_PAUSE_SHARE, 2 * sideTable.pauseShare);
    } else sideTable.dueMs = nowMs + Math.max(PASS_PAUSE_MS, PASS_PAUSE_SHARE * passMs);
  }
}

/** How many hints of a side table may be in flight at once. */
function rowsAtOnce({ rows, bytes }: SideTableUsage): number {
  const fitting = Math.floor((HANDOFF_BYTES_AT_ONCE * rows) / Math.max(1, bytes));
  return Math.max(1, Math.min(HANDOFF_ROWS_AT_ONCE, fitting));
}
