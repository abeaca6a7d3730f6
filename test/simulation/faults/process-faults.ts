/** Crashes and stalls. */
import type { SimNode } from "../sim-node.ts";
import { CRASH_POINTS } from "../sim-process.ts";
import type { FaultKit } from "./fault-kit.ts";

/** An armed process that never reaches its point is killed anyway, this much later. */
const ARMED_FOR_MS = 300;

export function crash(kit: FaultKit): void {
  const { world, random } = kit;
  const node = random.pick(world.nodes);
  if (!node.alive) return;
  world.count("crash");
  if (random.chance(world.options.faults.crashMidCommit)) {
    node.process?.arm(random.pick(CRASH_POINTS), random.integer(1, 4));
    kit.later(ARMED_FOR_MS, () => kit.down(node));
  } else {
    kit.down(node);
  }
  kit.later(ARMED_FOR_MS + kit.downForMs(), () => kit.up(node));
  restartSoonAfterArmed(kit, node);
  kit.workload.probe(world.atlas.keysAt(node.index), ARMED_FOR_MS * 2);
}

/** Models a supervisor that restarts at once, so the node is back while its old messages are still in flight. */
function restartSoonAfterArmed(kit: FaultKit, node: SimNode): void {
  if (!kit.random.chance(0.5)) return;
  for (let ms = 5; ms < ARMED_FOR_MS; ms += 15) kit.later(ms, () => kit.up(node));
}

/** Stalls an event loop once or repeatedly. To a node that is always late, all its peers look dead. */
export function stall(kit: FaultKit): void {
  const { world, random } = kit;
  const node = random.pick(world.nodes);
  const times = random.pick([1, 1, 3]);
  let afterMs = 0;
  for (let i = 0; i < times; i++) {
    const forMs = random.integer(300, 3_000);
    kit.later(afterMs, () => {
      if (!node.alive) return;
      world.count("stall");
      kit.trace(`stall ${node.index} ${forMs}`);
      node.process?.stall(forMs);
    });
    afterMs += forMs + random.integer(100, 800);
  }
}
