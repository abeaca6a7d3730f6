/**
 * Checks gets with `stale=`. Such a get must be right for a get that began that much earlier, and a strict one must also
 * reflect the writes that were acknowledged through its own node since then.
 */
import type { Op } from "../history.ts";
import { type KeyState, metWeakOwner } from "../key-state.ts";
import { asksMajority } from "../ring/owner-sets.ts";
import type { World } from "../world.ts";
import type { Report } from "./report.ts";
import { judgeAcks, judgeRead, judgeReflected, type ReadResponse } from "./responses.ts";

interface AgedResponse extends ReadResponse {
  readonly fallbacks: number;
  readonly ageSeconds: number | null;
}

/** REQUIRES: the response has an age. Without one it must be as fresh as that of any get. */
export function judgeStale(world: World, op: Op, key: KeyState, response: AgedResponse): void {
  const { ledger, options } = world;
  const ageSeconds = response.ageSeconds ?? 0;
  const allowedSeconds = Number(/(?:^|&)stale=([\d.]+)/.exec(op.terms)?.[1] ?? 0);
  const report: Report = (checker, text) =>
    world.violate(checker === "strict-reads" ? "stale-reads" : checker, text);
  if (ageSeconds >= allowedSeconds) {
    report("stale-reads", `get ${op.id} (${op.terms}) of ${key.name} has the age ${ageSeconds}`);
  }
  // Age is rounded down, and the node's clock may run slow.
  const ageMs = Math.min(allowedSeconds, ageSeconds + 1) * 1_000 * (1 + options.driftPpm / 500_000);
  const startMs = op.startMs - ageMs;
  const before = key.strong.slice(0, op.mark);
  const earlier = { ...op, startMs, mark: before.filter(({ endMs }) => endMs < startMs).length };
  judgeAcks(report, earlier, key, response);
  judgeRead(ledger, report, earlier, key, response);
  if (!op.strict || !asksMajority(key, earlier) || metWeakOwner(ledger, key, earlier)) return;
  const own = before.filter(({ node, repeats }) => node === op.node && repeats === 0);
  judgeReflected(ledger, report, op, key, response, own);
}
