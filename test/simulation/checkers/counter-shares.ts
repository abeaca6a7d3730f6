/** Checks each committed record of a counter, and notes which adds it holds and which of them a delete had seen. */
import { isMirror } from "../../../src/core/records/counter.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import { addsIn, addsOf, type CounterOp } from "../kinds/kind-history.ts";
import type { Report } from "./report.ts";

export interface Commit {
  /** Names the key and the node. */
  readonly where: string;
  readonly record: CausalRecord;
  /** The node coordinated the write. */
  readonly isMinted: boolean;
  readonly wallMs: number;
  readonly clockErrorMs: number;
  readonly windowMs: number;
}

export function judgeShares(report: Report, ops: readonly CounterOp[], commit: Commit): void {
  const { where, record, isMinted, wallMs, clockErrorMs, windowMs } = commit;
  const wrong = (text: string): void => report("counter-totals", `${where}: ${text}`);
  let newAdd: CounterOp | null = null;
  for (const sibling of record.siblings) {
    const { expiresAtMs, metadata } = sibling;
    const held = addsIn((isMirror(sibling) ? -1 : 1) * Number(metadata), addsOf(ops));
    if (held === null) wrong(`a sibling of ${metadata} is no sum of distinct adds`);
    for (const add of held ?? []) {
      if (isMirror(sibling)) {
        add.deletedMs = Math.min(add.deletedMs, wallMs);
        if (!ops.some(({ kind }) => kind === "delete")) wrong(`nobody has deleted op ${add.id}`);
      }
      if (add.expiresAtMs === null) newAdd = add;
      add.expiresAtMs ??= expiresAtMs;
      const isInWindow =
        expiresAtMs === add.expiresAtMs &&
        expiresAtMs % windowMs === 0 &&
        expiresAtMs > add.began - clockErrorMs &&
        expiresAtMs <= wallMs + windowMs + clockErrorMs;
      if (!isInWindow) wrong(`op ${add.id} is in a wrong window`);
    }
  }
  if (!isMinted || newAdd === null) return;
  const overMs = newAdd.began - clockErrorMs;
  if (record.siblings.every(({ expiresAtMs }) => expiresAtMs >= overMs)) return;
  report("siblings-bounded", `${where}: op ${newAdd.id} keeps a share of an ended window`);
}
