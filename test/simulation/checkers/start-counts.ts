/**
 * Checks that every node has stored its peers' start counts. Without them a rolled-back database could never be
 * detected (docs/internals/data-model.md#rollbacks-that-are-not-detected), and the simulator would excuse every missed
 * rollback.
 */
import type { World } from "../world.ts";

/** Virtual time after all nodes are up. A node contacts two peers a second, and waits for those that do not respond. */
const TOLD_LIMIT_MS = 30_000;
const STEP_MS = 1_000;

export async function judgeStartCounts(world: World): Promise<void> {
  const endMs = world.nowMs + TOLD_LIMIT_MS;
  for (;;) {
    const untold = world.setBacks.untold();
    if (untold.length === 0) return;
    if (world.nowMs >= endMs) {
      world.violate(
        "rollbacks",
        `members have not stored their peers' start counts: ${untold.join(", ")}`,
      );
      return;
    }
    await world.clock.run(world.nowMs + STEP_MS);
  }
}
