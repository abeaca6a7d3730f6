/**
 * In reaping worlds, makes a node miss part of an active period, and a node miss the deletes at its end. The latter
 * returns at about the time when the others try to reap. An absence is a crash, an isolated node, or a cut between two
 * nodes.
 */
import { ACTIVE_SHARE, PERIODS } from "../workload/periods.ts";
import type { FaultKit } from "./fault-kit.ts";
import { cutDuring, linksAround, pairOf } from "./network-faults.ts";

/** An absence starts at most this long before the deletes, or this long after them. */
const BEFORE_MS = 1_200;
const AFTER_MS = 300;
/** An owner reaps a row only after it was unchanged for this many message lifetimes. */
const QUIET_LIVES = 4;

/** Schedules absences for each period but the last, with the probability in the world's options. */
export function absences(kit: FaultKit): void {
  const { faults, reaping, safetyMs } = kit.world.options;
  if (reaping === null || faults.absence === 0) return;
  const periodMs = safetyMs / PERIODS;
  // The two waits run concurrently.
  const waitMs = Math.max(reaping.graceMs, QUIET_LIVES * reaping.messageLifeMs);
  for (let period = 0; period < PERIODS - 1; period++) {
    if (!kit.other.chance(faults.absence)) continue;
    const activeMs = ACTIVE_SHARE * periodMs;
    const beganMs = period * periodMs + kit.other.between(0, activeMs);
    const endMs = period * periodMs + activeMs + kit.other.between(-BEFORE_MS, AFTER_MS);
    // The first absence creates hints. The second one begins when the first node returns.
    if (endMs > beganMs) kit.later(beganMs, () => beAway(kit, endMs - beganMs));
    kit.later(endMs, () => beAway(kit, kit.other.between(0.6, 1.9) * waitMs));
  }
}

function beAway(kit: FaultKit, forMs: number): void {
  const { world, other } = kit;
  world.count("absence");
  const away = other.pick(world.nodes);
  switch (other.weighted([1, 3, 1])) {
    case 0:
      kit.trace(`away ${away.index}`);
      kit.down(away);
      kit.later(forMs, () => kit.up(away));
      break;
    case 1:
      cutDuring(kit, linksAround(world, [away]), forMs);
      break;
    default:
      cutDuring(kit, pairOf(kit, other.chance(0.3)), forMs);
  }
}
