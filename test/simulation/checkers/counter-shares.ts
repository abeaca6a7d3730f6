/** Checks each committed record of a counter, and notes which adds it holds and which of them a delete had seen. */
import { CLOCK_SKEW_TOLERATED_MS } from "../../../src/core/base/limits.ts";
import { isReversal } from "../../../src/core/records/counter.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import type { DiskRow } from "../../../src/env/disk.ts";
import type { ClockBook } from "../clocks/clock-book.ts";
import { addsIn, addsOf, type CounterOp } from "../kinds/kind-history.ts";
import type { Report } from "./report.ts";

export interface Commit {
  /** Names the key and the node. */
  readonly where: string;
  readonly record: CausalRecord;
  /** The last dot that the node minted for the key. A merge keeps it. */
  readonly minted: DiskRow["minted"];
  readonly wallMs: number;
  readonly clocks: ClockBook;
  readonly windowMs: number;
}

export function judgeShares(report: Report, ops: readonly CounterOp[], commit: Commit): void {
  const { where, record, minted, wallMs, clocks } = commit;
  const wrong = (text: string): void => report("counter-totals", `${where}: ${text}`);
  let newAdd: CounterOp | null = null;
  for (const sibling of record.siblings) {
    const { dot, expiresAtMs, metadata } = sibling;
    const isOwn = dot.actor === minted?.actor && dot.epoch === minted.epoch;
    const held = addsIn((isReversal(sibling) ? -1 : 1) * Number(metadata), addsOf(ops));
    if (held === null) wrong(`a sibling of ${metadata} is no sum of distinct adds`);
    for (const add of held ?? []) {
      if (isReversal(sibling)) {
        add.deletedMs = Math.min(add.deletedMs, wallMs);
        if (!ops.some(({ kind }) => kind === "delete")) wrong(`nobody has deleted op ${add.id}`);
      }
      if (isOwn && add.expiresAtMs === null) newAdd = add;
      const isInWindow =
        add.expiresAtMs === null
          ? mayFallIn(expiresAtMs, add, ops, commit)
          : add.expiresAtMs === expiresAtMs;
      add.expiresAtMs ??= expiresAtMs;
      if (!isInWindow) wrong(`op ${add.id} is in a wrong window`);
    }
  }
  if (newAdd === null) return;
  const oldestMs = Math.min(...record.siblings.map(({ expiresAtMs }) => expiresAtMs));
  if (!clocks.isPast(newAdd.id, oldestMs, newAdd.began, wallMs)) return;
  report("siblings-bounded", `${where}: op ${newAdd.id} keeps a share of an ended window`);
}

/** True if an add that is committed for the first time may belong to the window that ends at `endMs`. */
function mayFallIn(
  endMs: number,
  add: CounterOp,
  ops: readonly CounterOp[],
  commit: Commit,
): boolean {
  const { wallMs, clocks, windowMs } = commit;
  const hasEnded = clocks.ensures(add.id, (during) => {
    const { startBehindMs, endBehindMs } = during(add.began, wallMs);
    // Only clocks that are a little apart let an add follow the earlier one.
    const behindMs = Math.min(endBehindMs, startBehindMs + CLOCK_SKEW_TOLERATED_MS);
    return add.began - behindMs > endMs;
  });
  if (endMs % windowMs !== 0 || hasEnded) return false;
  // A share stays in its window, even if the clock that chose it was ahead.
  if (ops.some(({ expiresAtMs }) => expiresAtMs === endMs)) return true;
  return !clocks.ensures(
    add.id,
    (during) => wallMs + during(add.began, wallMs).startAheadMs < endMs - windowMs,
  );
}
