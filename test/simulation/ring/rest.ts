/**
 * Waits for rebalancing to end: the layout matches its target, every shard has all its owners, and every node uses it.
 */
import { JOINER_FRESH_MS } from "../../../src/cluster/members/cluster-limits.ts";
import { isAtRest } from "../../../src/core/rebalance/plan.ts";
import { misplacement } from "../checkers/machines.ts";
import type { Faults } from "../faults/faults.ts";
import type { World } from "../world.ts";

/** Allows for several rounds in a row, and for a node that joined at the last moment. */
const REST_LIMIT_MS = 90_000;
const STEP_MS = 1_000;
/**
 * A node that died while joining may be admitted for this long, because its last gossip looks fresh to each receiver.
 */
const DEAD_JOINER_MS = 2 * JOINER_FRESH_MS;

export async function ringComesToRest(world: World, { operator, stepCuts }: Faults): Promise<void> {
  if (world.ring === null) return;
  stepCuts.start();
  const startMs = world.nowMs;
  for (;;) {
    const why = operator.open > 0 ? `${operator.open} orders are not carried out` : unrest(world);
    const mayBeTakenIn = world.nowMs < startMs + DEAD_JOINER_MS && hasDeadJoiner(world);
    if (why === null && stepCuts.open === 0 && !mayBeTakenIn) {
      stepCuts.stop();
      operator.labelling.stop();
      world.count(
        "virtual seconds until the ring rests",
        Math.ceil((world.nowMs - startMs) / 1_000),
      );
      return;
    }
    // Labels that are applied late begin a rebalance of their own.
    const sinceMs = Math.min(
      Math.max(startMs, operator.labelling.appliedMs),
      startMs + REST_LIMIT_MS,
    );
    if (world.nowMs >= sinceMs + REST_LIMIT_MS) {
      world.violate("liveness", `rebalancing has not ended after ${REST_LIMIT_MS} ms: ${why}`);
      return;
    }
    if (operator.open === 0) operator.giveUpDead();
    if (world.nowMs >= startMs + REST_LIMIT_MS / 2) operator.keepQuarantined();
    await world.clock.run(world.nowMs + STEP_MS);
  }
}

function hasDeadJoiner({ ring, nodes }: World): boolean {
  return nodes.some(({ id, part }) => part === "gone" && ring?.wasMember(id) === false);
}

/** Why rebalancing has not ended, or null if it has. */
function unrest({ ring, present, nodes }: World): string | null {
  const document = ring?.newest?.document;
  if (ring === null || document === undefined) return "there is no layout";
  const { change, members, version } = document;
  if (change !== null && change.round !== null)
    return `round ${change.round.id} is ${change.round.phase}`;
  if (change !== null && change.leaving.length > 0) return `${change.leaving.length} are leaving`;
  // Between two rounds no change is in progress, so compare with the target.
  if (!isAtRest(document)) return "the layout does not match its target";
  const missing = present.find(({ id }) => !members.some((member) => member.id === id));
  if (missing !== undefined) return `node ${missing.index} is not a member`;
  const dead = nodes.find(
    ({ id, part }) => part !== "here" && members.some((one) => one.id === id),
  );
  if (dead !== undefined) return `node ${dead.index} is still a member`;
  const misplaced = misplacement(document, nodes);
  if (misplaced !== null) return misplaced;
  const late = present.find(({ index }) => ring.versionOf(index) !== version);
  return late === undefined
    ? null
    : `node ${late.index} uses layout ${ring.versionOf(late.index)}, not ${version}`;
}
