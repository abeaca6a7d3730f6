/**
 * Checks that a counter is the exact sum of the adds that no delete had seen. Each total, on a disk or in a response,
 * tells which adds it holds (kinds/kind-history.ts).
 */
import type { KeyState } from "../key-state.ts";
import { addsIn, addsOf, type CounterOp } from "../kinds/kind-history.ts";
import type { World } from "../world.ts";

export function judgeCounters(world: World): void {
  for (const [key, ops] of world.kinds.counters) {
    const adds = addsOf(ops);
    const report = (text: string) => world.violate("counter-totals", `${key.name}: ${text}`);
    for (const { id, status, expiresAtMs, deletedMs } of adds) {
      if (status === "ok" && expiresAtMs === null) report(`op ${id} was never committed`);
      if (status === "fail" && expiresAtMs !== null) report(`op ${id} was refused, and counts`);
      if (deletedMs < Number.POSITIVE_INFINITY) world.count("counter add deleted");
    }
    for (const op of ops) {
      if (op.total === null) continue;
      const held = addsIn(op.total, adds);
      if (held === null) report(`op ${op.id} got ${op.total}, which is no sum of distinct adds`);
      else for (const why of faultsOf(world, key, op, held)) report(`op ${op.id} ${why}`);
      world.count(op.isFinal ? "counter final total checked" : "counter total checked");
    }
  }
}

function* faultsOf(
  world: World,
  key: KeyState,
  op: CounterOp,
  held: readonly CounterOp[],
): Generator<string> {
  const { clocks } = world;
  const { counters, weakSince } = world.kinds;
  const ops = counters.get(key) ?? [];
  const isBefore = (a: CounterOp, b: CounterOp) => a.isStrict && b.isStrict && a.ended < b.began;
  for (const add of addsOf(ops)) {
    const isHeld = held.includes(add);
    const endMs = add.expiresAtMs;
    if (endMs === null || add.began > op.ended || clocks.isPast(op.id, endMs, op.began, op.ended)) {
      if (isHeld) yield `counts op ${add.id}, which is not stored or whose window has ended`;
      else if (endMs !== null && add.began < op.began) world.count("counter add out of its window");
      continue;
    }
    // At some node its window may have ended.
    if (!clocks.isAhead(op.id, endMs, add.began, op.ended)) continue;
    const isDeleted = add.deletedMs <= op.ended;
    if (op.isFinal && isHeld === isDeleted) {
      yield `${isHeld ? "counts the deleted" : "lacks"} op ${add.id} after convergence`;
    }
    if (op === add && !isHeld && !isDeleted) yield "lacks its own amount";
    if (op.kind !== "get") continue;
    const isWrong = isHeld
      ? ops.some((one) => one.kind === "delete" && isBefore(add, one) && isBefore(one, op))
      : isBefore(add, op) && !isDeleted;
    if (!isWrong) continue;
    if (op.ended >= (weakSince.get(key) ?? Number.POSITIVE_INFINITY)) {
      world.excuse("undetectable loss, atomic key or counter", op.id);
    } else yield `${isHeld ? "counts the deleted" : "lacks"} op ${add.id} at quorum`;
  }
}
