/**
 * Checks that a race at one node has one winner, and that a conditional write replaces only the values that its
 * condition names (docs/guides/consistency.md#conditional-writes). The coordinator reads on the client's behalf, so the new record's context shows
 * what the write replaced.
 */
import type { Op } from "../history.ts";
import { isDoubled, type KeyState } from "../key-state.ts";
import type { Ledger, Minted } from "../ledger.ts";
import type { Mint } from "./dot-reuse.ts";
import type { Report } from "./report.ts";

/** Skips writes that have no condition or that carry the client's own context. */
export function judgeReplaced(
  ledger: Ledger,
  report: Report,
  op: Op,
  key: KeyState,
  minted: Minted,
): void {
  if (op.condition === "none" || op.seen !== null) return;
  const replaced = replacedBy(ledger, key, minted);
  const isMortal = (other: Op): boolean => other.kind === "delete" || other.ttlMs > 0;
  // The conflict policy may have chosen a tombstone over its live siblings, which makes the key absent. Another write
  // may have replaced that tombstone since.
  if (op.condition === "create") {
    const older = new Set(replaced.flatMap((other) => [...other.past]));
    const covered = key.dots.covered(minted.record.context).map((mint) => ledger.op(mint.op));
    const mayHaveStood = (other: Op): boolean => !older.has(other.id) || isDoubled(key, other.id);
    if (covered.some((other) => isMortal(other) && mayHaveStood(other))) return;
  }
  for (const other of new Set(replaced.map((mint) => ledger.op(mint.op)))) {
    const isNamed = op.condition === "match" && op.matched.includes(other.id);
    if (isNamed || isMortal(other) || isDoubled(key, other.id)) continue;
    report(
      "unseen-replaced",
      `op ${op.id} of ${key.name} (${op.condition} ${op.matched.join(" ")}) replaced op ${other.id}, which its condition does not name`,
    );
  }
}

/**
 * Two puts with the same condition were sent to one node, and both are acknowledged. That is right if one has seen the
 * other, as after a delete between them. `mayHaveFailed`: a coordinator may have crashed, or seemed unresponsive. A full
 * disk is no such failure.
 */
export function judgeWinners(
  report: Report,
  key: KeyState,
  [first, second]: readonly [Op, Op],
  mayHaveFailed: boolean,
): void {
  if (first.past?.has(second.id) === true || second.past?.has(first.id) === true) return;
  const [one, other] = [first, second].map(({ id }) => key.mintsOf.get(id)?.[0]);
  // An acknowledged write without a dot is reported as lost.
  if (one === undefined || other === undefined) return;
  const isSameOwner =
    one.node === other.node && one.start === other.start && key.owners.includes(one.node);
  if (mayHaveFailed && !isSameOwner) return;
  report(
    "one-winner",
    `ops ${first.id} and ${second.id} of ${key.name} both won at node ${first.node}, coordinated by ${one.node} and ${other.node}`,
  );
}

/**
 * The dots that the new record covers and does not hold, and that no earlier write had replaced. This compares dots and
 * not writes, because a retry at another node may replace a sibling of the first attempt.
 */
function replacedBy(ledger: Ledger, key: KeyState, { mint, record }: Minted): Mint[] {
  const covered = key.dots.covered(record.context).filter((other) => other !== mint);
  const gone = new Set(covered.flatMap((other) => [...other.past]));
  for (const sibling of record.siblings) gone.add(ledger.opOf(sibling));
  return covered.filter((other) => !gone.has(other.op));
}
