/** How long a simulated process's fsyncs take, and the check that it never blocks behind one that is under way. */

import type { VirtualClock } from "../support/virtual-clock.ts";
import type { SimOptions } from "./options.ts";
import type { SeededRandom } from "./seeded-random.ts";
import type { SyncTime } from "./sim-log.ts";
import type { SimNode } from "./sim-node.ts";
import type { SimProcess } from "./sim-process.ts";

interface World {
  readonly options: SimOptions;
  readonly clock: VirtualClock;
  violate(checker: string, text: string): void;
}

export function syncTimeOf(
  world: World,
  random: SeededRandom,
  node: SimNode,
  process: SimProcess,
): SyncTime {
  const drawMs = (): number =>
    random.between(0, Math.max(node.slowSyncMs, world.options.syncs?.syncMs ?? 0));
  return {
    after: (done) => void (node.heldSyncs?.push(done) ?? process.clock.after(drawMs(), done)),
    block: (isBehind) => {
      if (node.slowSyncMs > 0) process.stall(drawMs());
      // The manual names these cases: a node that is joining, deletes on a full disk, and a process that exits.
      if (!isBehind || node.clusterId === undefined || node.disk.isTight) return;
      world.clock.after(0, () => {
        if (!process.alive) return;
        world.violate("event-loop", `node ${node.index} blocks behind an fsync that is under way`);
      });
    },
  };
}
