/** Checks each committed record of a counter, and notes which adds it holds and which of them a delete had seen. */
import { isMirror } from "../../../src/core/records/counter.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import type { DiskRow } from "../../../src/env/disk.ts";
import { addsIn, addsOf, type CounterOp } from "../kinds/kind-history.ts";
import type { Report } from "./report.ts";

export interface Commit {
  /** Names the key and the node. */
  readonly where: string;
  readonly record: CausalRecord;
  /** The last dot that the node minted for the key. A merge keeps it. */
  readonly minted: DiskRow["minted"];
  readonly wallMs: number;
  readonly clockErrorMs: number;
  readonly windowMs: number;
}

export function judgeShares(report: Report, ops: readonly CounterOp[], commit: Commit): void {
  const { where, record, minted, wallMs, clockErrorMs, windowMs } = commit;
  const wrong = (text: string): void => report("counter-totals", `${where}: ${text}`);
  let newAdd: CounterOp | null = null;
  for (const sibling of record.siblings) {
    const { dot, expiresAtMs, metadata } = sibling;
    const isOwn = dot.actor === minted?.actor && dot.epoch === minted.epoch;
    const held = addsIn((isMirror(sibling) ? -1 : 1) * Number(metadata), addsOf(ops));
    if (held === null) wrong(`a sibling of ${metadata} is no sum of distinct adds`);
    for (const add of held ?? []) {
      if (isMirror(sibling)) {
        add.deletedMs = Math.min(add.deletedMs, wallMs);
        if (!ops.some(({ kind }) => kind === "delete")) wrong(`nobody has deleted op ${add.id}`);
      }
      if (isOwn && add.expiresAtMs === null) newAdd = add;
      add.expiresAtMs ??= expiresAtMs;
      const isInWindow =
        expiresAtMs === add.expiresAtMs &&
        expiresAtMs % windowMs === 0 &&
        expiresAtMs > add.began - clockErrorMs &&
        expiresAtMs <= wallMs + windowMs + clockErrorMs;
      if (!isInWindow) wrong(`op ${add.id} is in a wrong window`);
    }
  }
  if (newAdd === null) return;
  const overMs = newAdd.began - clockErrorMs;
  if (record.siblings.every(({ expiresAtMs }) => expiresAtMs >= overMs)) return;
  report("siblings-bounded", `${where}: op ${newAdd.id} keeps a share of an ended window`);
}
