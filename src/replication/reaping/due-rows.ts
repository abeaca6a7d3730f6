/**
 * Finds the rows that the reaper has to act on, as a visitor of the walk, and knows when the next one can be due.
 *
 * A walk reads the whole table, so one begins only when it can find something. `nextMs` is the earliest time at which
 * that is possible. Each walk resets it, and from then on every row must be accounted for in one of these ways:
 *
 * - It is written, or the walk passes it before it is due. Its due time lowers `nextMs`.
 * - It is due and ready. It goes into `found`, and the reaper calls `expect` if its round leaves it undone.
 * - It is due, but has changed or arrived too recently. Another walk is due at once.
 * - It is due, but this node has nothing to do for it. Time does not change that, so another walk is due only when the
 *   layout or the actors change.
 *
 * A row that is not accounted for may stay forever, whereas a `nextMs` that is too early only costs a walk.
 */
import { ledgerSweepMs } from "../../core/atomic/sweep.ts";
import type { ActorId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { compacted } from "../../core/records/compaction.ts";
import { deadSinceMs, isReapable } from "../../core/records/reap.ts";
import { newestStamp } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { PlacedRow } from "../../storage/contract/record-store.ts";
import { WalkCursor } from "../../storage/contract/row-walk.ts";
import { actorsInUse } from "../recovery/actors-in-use.ts";
import { keyOf } from "../replica/rows.ts";
import { type Route, routeOf } from "../routing/route.ts";
import { REMOVED_BYTES_MAX, type Reaping, valueBytesOf } from "./reap-acts.ts";

const NEVER = Number.POSITIVE_INFINITY;
const STAMPS_PER_MS = 1_000;
/** The rows over which `density` is averaged. */
const DENSITY_ROWS = 4_096;

/** Remove a dead row, drop retired actors from a long context, or remove the expired ledger of an atomic key. */
type Act = "reap" | "compact" | "sweep";

export interface DueRow {
  readonly act: Act;
  readonly key: Key;
  readonly sequence: number;
  /** The size of its values. */
  readonly bytes: number;
}

export class DueRows {
  readonly cursor: WalkCursor;
  /** The rows that wait for a round: at most a round and one slice of the walk, and the rows of unanswered rounds. */
  readonly found: DueRow[] = [];
  /** The share of rows that are due to be reaped, by whichever node, among the latest visited. A moving average. */
  density = 0;
  /** The rows visited since the reaper last reset this. */
  visited = 0;
  /** No row that the last walk has left behind, or that was written since it began, is due before this wall time. */
  nextMs = NEVER;
  readonly #reaping: Reaping;
  /** The last walk has passed a due row that another layout or other actors could make this node's work. */
  #hasSkipped = false;
  /** The layout and the actors by which rows are judged. The actors are null until all are known. */
  #layout: ActiveLayout | undefined;
  #actors: ReadonlySet<ActorId> | null = null;

  constructor(reaping: Reaping) {
    const { store } = reaping.r;
    this.#reaping = reaping;
    this.cursor = new WalkCursor(store.walk, "reaper", {
      work: () => {
        if (this.cursor.isDone || this.isFull) return null;
        const hasLayout = this.#followCluster();
        return hasLayout ? "reaper" : null;
      },
      visit: (row, head) => {
        if (head !== null) this.#visit(row, head);
      },
    });
    store.observeRows({
      changed: (_key, _before, after, record) => {
        if (after === null) return;
        // A rollback does not tell which record it brings back, so that one may be due already.
        const dueMs = record === undefined ? 0 : this.#firstDueMs(record);
        // As `expect`, but without a further call for each write.
        if (dueMs < this.nextMs) this.nextMs = dueMs;
      },
      lost: () => this.expect(),
    });
  }

  /** Asks for another walk, from this wall time on, or else at once. */
  expect(atMs = 0): void {
    if (atMs < this.nextMs) this.nextMs = atMs;
  }

  /** Begins another walk if it can find anything. */
  beginIfDue(): void {
    this.#followCluster();
    if (this.#reaping.r.clock.nowForExpiryMs() <= this.nextMs) return;
    this.nextMs = NEVER;
    this.#hasSkipped = false;
    this.cursor.restart();
  }

  /** There is enough for a round. Rounds are bounded because owners read each record in full, repeatedly. */
  get isFull(): boolean {
    if (this.found.length >= this.#reaping.roundKeys) return true;
    return this.found.reduce((sum, row) => sum + row.bytes, 0) >= REMOVED_BYTES_MAX;
  }

  /** The rows of one round. The caller must `expect` those that it leaves undone. */
  take(): DueRow[] {
    let count = 0;
    let bytes = 0;
    for (const row of this.found) {
      if (count >= this.#reaping.roundKeys) break;
      bytes += row.bytes;
      // The first row is taken however large it is, or it would block all others.
      if (count > 0 && bytes > REMOVED_BYTES_MAX) break;
      count++;
    }
    return this.found.splice(0, count);
  }

  /** Adopts the current layout and actors. After a change, skipped rows need another walk. False without a layout. */
  #followCluster(): boolean {
    const layout = this.#reaping.r.membership.layout();
    if (layout === undefined) return false;
    const actors = actorsInUse(this.#reaping.r, layout);
    const hasChanged = layout !== this.#layout || !areSameActors(actors, this.#actors);
    if (hasChanged && this.#hasSkipped) this.expect();
    this.#layout = layout;
    this.#actors = actors;
    return true;
  }

  /** The wall time after which the first of the three acts is due; NEVER for most rows. Runs for each write. */
  #firstDueMs(record: CausalRecord): number {
    const { graceMs, contextEntriesMax } = this.#reaping;
    const reapMs = deadSinceMs(record) + graceMs;
    const hasLongContext = record.context.length > contextEntriesMax;
    const compactMs = hasLongContext ? newestStamp(record) / STAMPS_PER_MS + graceMs : NEVER;
    return Math.min(reapMs, compactMs, ledgerSweepMs(record));
  }

  #visit(row: PlacedRow, head: CausalRecord): void {
    const { r, graceMs } = this.#reaping;
    this.visited++;
    this.density *= 1 - 1 / DENSITY_ROWS;
    const dueMs = this.#firstDueMs(head);
    if (dueMs === NEVER) return;
    const nowMs = r.clock.nowForExpiryMs();
    if (dueMs >= nowMs) {
      this.expect(dueMs);
      return;
    }
    // The row may be skipped for the act that is due now, and still need a later one: a long context that cannot be
    // compacted must not hide the day on which the row expires.
    for (const laterMs of [deadSinceMs(head) + graceMs, ledgerSweepMs(head)]) {
      if (laterMs >= nowMs) this.expect(laterMs);
    }
    const key = keyOf(r, row.namespace, row.keyBytes);
    // A damaged key cannot be named in a round.
    if (key === null) return;
    const act = dueAct(head, nowMs, graceMs);
    if (act === "reap") this.density += 1 / DENSITY_ROWS;
    this.#accountFor(act, key, row.sequence, head);
  }

  /** Skips a due row, leaves it to the next walk, or queues it for a round. */
  #accountFor(act: Act, key: Key, sequence: number, head: CausalRecord): void {
    const route = this.#layout && routeOf(this.#layout, key);
    if (route === undefined || !this.#isOwnWork(act, route)) {
      // The layout does not know the namespace, or gives the row to another node.
      this.#hasSkipped = true;
    } else if (act === "compact" && !this.#canCompact(head)) {
      // Every entry of the context is still needed, as far as this node knows the actors.
      this.#hasSkipped = true;
    } else if (!this.#isReady(act, route, sequence)) {
      // A round would refuse it now, but waiting is enough.
      this.expect();
    } else {
      this.found.push({ act, key, sequence, bytes: valueBytesOf(head) });
    }
  }

  /** Each owner sweeps its own ledger. The other acts need a round, which only the first owner runs. */
  #isOwnWork(act: Act, { owners }: Route): boolean {
    const { self } = this.#reaping.r;
    return act === "sweep" ? owners.all.includes(self) : owners.all[0] === self;
  }

  #canCompact(head: CausalRecord): boolean {
    if (this.#actors === null) return false;
    return compacted(head, this.#actors, this.#reaping.contextEntriesMax) !== head;
  }

  /** The row has been quiet. To be reaped, it must also have been here long enough for watchers to learn of it. */
  #isReady(act: Act, route: Route, sequence: number): boolean {
    const { quiet, retention } = this.#reaping;
    if (!quiet.isQuietRow(sequence)) return false;
    return act !== "reap" || retention.hasHeld(route, sequence);
  }
}

/** Reaping comes first, because it makes the other acts needless. REQUIRES: one of the three is due. */
function dueAct(head: CausalRecord, nowMs: number, graceMs: number): Act {
  if (isReapable(head, nowMs, graceMs)) return "reap";
  if (ledgerSweepMs(head) < nowMs) return "sweep";
  return "compact";
}

/** Compares in order, which is the same under one layout. */
function areSameActors(a: ReadonlySet<ActorId> | null, b: ReadonlySet<ActorId> | null): boolean {
  if (a === null || b === null) return a === b;
  return [...a].join() === [...b].join();
}
