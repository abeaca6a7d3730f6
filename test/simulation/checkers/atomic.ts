/**
 * Checks that each atomic key is linearizable, that each write takes effect at most once, and that revisions rise. What
 * Gyre does not promise is excused only if the strict check fails, and each excuse is counted.
 */
import { checkLinearizable, type KeyOperation } from "../../support/linearizability.ts";
import type { KeyState } from "../key-state.ts";
import type { AtomicOp } from "../kinds/kind-history.ts";
import type { World } from "../world.ts";

/** Clocks that are further apart than this share of a receipt's life, 20 s of 120, can drop it before the last retry. */
const RECEIPT_SKEW_SHARE = 1 / 6;

export function judgeAtomicKeys(world: World): void {
  for (const [key, ops] of world.kinds.atomic) judgeKey(world, key, ops);
}

function judgeKey(world: World, key: KeyState, ops: readonly AtomicOp[]): void {
  const { clockErrorMs, weakSince, contradictions } = world.kinds;
  const gapMs = 2 * clockErrorMs;
  let history = ops.filter(({ status }) => status !== "fail").map((op) => operationOf(op, gapMs));
  let differing = contradictions.filter((one) => one.key === key);
  let verdict = checkLinearizable(history);
  const isViolated = () => verdict.status !== "linearizable" || differing.length > 0;
  world.count("atomic history checked");
  const weakMs = weakSince.get(key);
  if (isViolated() && weakMs !== undefined) {
    for (const { id, ended } of ops) {
      if (ended >= weakMs) world.excuse("undetectable loss, atomic key or counter", id);
    }
    history = history.map((op) => (op.ended < weakMs ? op : { ...op, result: null }));
    differing = differing.filter(({ atMs }) => atMs < weakMs);
    verdict = checkLinearizable(history);
  }
  if (isViolated() && gapMs > RECEIPT_SKEW_SHARE * (world.options.kinds?.receipts.lifeMs ?? 0)) {
    world.count("atomic excused: clocks");
    const again = history.map((op) => ({ ...op, result: null, label: `${op.label} again` }));
    differing = [];
    verdict = checkLinearizable([...history, ...again, ...again]);
  }
  for (const { text } of differing) world.violate("exactly-once", text);
  if (verdict.status === "linearizable") return;
  world.violate("linearizable", `${key.name}: ${verdict.explanation}`);
}

/** One clock sets an expiry and another judges it, so it may be off by `gapMs`. */
function operationOf(op: AtomicOp, gapMs: number): KeyOperation {
  const { id, request, ttlMs, began, ended, result } = op;
  const lifetime = {
    earliest: began + ttlMs - gapMs,
    latest: result === null ? Number.POSITIVE_INFINITY : ended + ttlMs + gapMs,
  };
  const timed = ttlMs === 0 ? request : { ...request, lifetime };
  return { label: `op ${id}`, request: timed, began, ended, result };
}
