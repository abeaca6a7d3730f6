/** Finds the rows that the reaper has to act on, as a visitor of the walk, and knows when the next one can be due. */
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
import { routeOf } from "../routing/route.ts";
import { REMOVED_BYTES_MAX, type Reaping, valueBytesOf } from "./reap-acts.ts";

const NEVER = Number.POSITIVE_INFINITY;
/** The rows over which `density` is averaged. */
const DENSITY_ROWS = 4_096;

export interface DueRow {
  readonly act: "reap" | "compact" | "sweep";
  readonly key: Key;
  readonly sequence: number;
  /** The size of its values. */
  readonly bytes: number;
}

export class DueRows {
  readonly cursor: WalkCursor;
  readonly #reaping: Reaping;
  /** At most a round and one slice of the walk, and the rows of unanswered rounds. */
  readonly found: DueRow[] = [];
  /** The share of due rows, whoever reaps them, among the latest that were visited. */
  density = 0;
  visited = 0;
  /** No row that the last walk has left behind, or that was written since it began, is due before this wall time. */
  nextMs = NEVER;
  /** The last walk has passed a row that another layout or other actors could make due here. */
  #hasSkipped = false;
  #layout: ActiveLayout | undefined;
  #actors: ReadonlySet<ActorId> | null = null;

  constructor(reaping: Reaping) {
    const { store } = reaping.r;
    this.#reaping = reaping;
    this.cursor = new WalkCursor(store.walk, "reaper", {
      work: () => (this.cursor.isDone || this.isFull || !this.#follow() ? null : "reaper"),
      visit: (row, head) => head && this.#visit(row, head),
    });
    store.observeRows({
      changed: (_key, _before, after, record) => {
        if (after !== null) this.nextMs = Math.min(this.nextMs, record ? this.#dueMs(record) : 0);
      },
      lost: () => this.expect(),
    });
  }

  /** Asks for another walk, from this time on. */
  expect(atMs = 0): void {
    if (atMs < this.nextMs) this.nextMs = atMs;
  }

  /** Begins another walk if it can find anything. */
  beginIfDue(): void {
    this.#follow();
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
    let bytes = 0;
    const end = this.found.findIndex((row, at) => {
      bytes += row.bytes;
      return at >= (bytes > REMOVED_BYTES_MAX ? 1 : this.#reaping.roundKeys);
    });
    return this.found.splice(0, end < 0 ? this.found.length : end);
  }

  /** Adopts the current layout and actors. False without a layout. */
  #follow(): boolean {
    const layout = this.#reaping.r.membership.layout();
    if (layout === undefined) return false;
    const actors = actorsInUse(this.#reaping.r, layout);
    const areSame = [...(actors ?? [])].join() === [...(this.#actors ?? [])].join();
    if (this.#hasSkipped && !(areSame && layout === this.#layout)) this.expect();
    this.#layout = layout;
    this.#actors = actors;
    return true;
  }

  #dueMs(record: CausalRecord): number {
    const { graceMs, contextEntriesMax } = this.#reaping;
    const writtenMs =
      record.context.length > contextEntriesMax ? newestStamp(record) / 1000 : NEVER;
    return Math.min(deadSinceMs(record) + graceMs, writtenMs + graceMs, ledgerSweepMs(record));
  }

  #visit({ namespace, keyBytes, sequence }: PlacedRow, head: CausalRecord): void {
    const { r, graceMs, quiet, retention, contextEntriesMax } = this.#reaping;
    this.visited++;
    const dueMs = this.#dueMs(head);
    this.density *= 1 - 1 / DENSITY_ROWS;
    if (dueMs === NEVER) return;
    const nowMs = r.clock.nowForExpiryMs();
    // A row that is skipped now may become due for another reason.
    for (const atMs of [dueMs, deadSinceMs(head) + graceMs, ledgerSweepMs(head)])
      if (atMs >= nowMs) this.expect(atMs);
    const key = dueMs < nowMs ? keyOf(r, namespace, keyBytes) : null;
    if (key === null) return;
    const ofLive = ledgerSweepMs(head) < nowMs ? "sweep" : "compact";
    const act = isReapable(head, nowMs, graceMs) ? "reap" : ofLive;
    if (act === "reap") this.density += 1 / DENSITY_ROWS;
    const route = this.#layout && routeOf(this.#layout, key);
    const owners = route?.owners.all ?? [];
    const isOwn = act === "sweep" ? owners.includes(r.self) : owners[0] === r.self;
    const isUseful =
      act !== "compact" ||
      (this.#actors && compacted(head, this.#actors, contextEntriesMax) !== head);
    if (!(route && isOwn && isUseful)) this.#hasSkipped = true;
    else if (quiet.isQuietRow(sequence) && (act !== "reap" || retention.hasHeld(route, sequence))) {
      this.found.push({ act, key, sequence, bytes: valueBytesOf(head) });
    } else this.expect();
  }
}
