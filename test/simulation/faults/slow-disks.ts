/** Fsyncs that take long or fail, and power cuts while they are under way. Draws from its own random streams. */
import type { SimOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { FaultKit } from "./fault-kit.ts";

/** How long a failing disk waits for an fsync to fail. */
const FAILING_MS = 600;

export function withSyncs(drawn: SimOptions): SimOptions {
  const random = streamOf(drawn.seed, "options of fsyncs");
  const { crashMs } = drawn.faults;
  const isPower = drawn.durability === "power";
  return {
    ...drawn,
    syncs: {
      syncMs: random.pick([0, 1, 5, 5, 40]),
      // In the short worlds with transactions, one slow disk lasts for most of the run.
      slowDiskMs: random.pick([0, 1_000, 3_000]) * (drawn.kinds?.transactions ? 3 : 1),
      blackoutMs: isPower && crashMs > 0 ? random.pick([0, 3 * crashMs]) : 0,
      ...(random.chance(0.3) && { batchRecords: random.pick([1, 2, 4]) }),
      failureMs: isPower && crashMs > 0 ? random.pick([0, 4 * crashMs]) : 0,
      ...(random.chance(0.3) && { checkpointCommits: random.pick([4, 16]) }),
    },
  };
}

export function slowDisks(kit: FaultKit): void {
  const { seed, syncs } = kit.world.options;
  if (syncs === undefined) return;
  const random = streamOf(seed, "slow disks");
  kit.repeat(syncs.slowDiskMs, () => slowDown(kit, random), random);
  kit.repeat(syncs.blackoutMs, () => blackOut(kit, random), random);
  const failures = streamOf(seed, "failed fsyncs");
  kit.repeat(syncs.failureMs ?? 0, () => failFsync(kit, failures), failures);
}

/** The node exits if it syncs within the next moment. Often the disk has been slow before. */
function failFsync(kit: FaultKit, random: SeededRandom): void {
  const node = random.pick(kit.world.nodes);
  if (random.chance(0.5)) slowDown(kit, random, node);
  kit.trace(`failing disk ${node.index}`);
  node.disk.log.failsNext = true;
  kit.world.clock.after(FAILING_MS, () => {
    node.disk.log.failsNext = false;
  });
}

function slowDown(kit: FaultKit, random: SeededRandom, node = random.pick(kit.world.nodes)): void {
  node.slowSyncMs = random.pick([40, 200, 600, 2_000]);
  kit.world.count("slow disk");
  kit.trace(`slow disk ${node.index} ${node.slowSyncMs}`);
  kit.later(random.between(200, 3_000), () => {
    node.slowSyncMs = 0;
  });
}

/** Cuts the power of all nodes that wait for an fsync. A write that only they had would be gone. */
function blackOut(kit: FaultKit, random: SeededRandom, triesLeft = 50): void {
  const nodes = kit.world.nodes.filter(({ alive, disk }) => alive && disk.syncing > 0);
  if (nodes.length === 0) {
    if (triesLeft > 0) kit.later(random.between(0, 5), () => blackOut(kit, random, triesLeft - 1));
    return;
  }
  kit.world.count("blackout");
  for (const node of nodes) {
    kit.down(node);
    kit.later(random.between(0, kit.world.options.faults.downForMs), () => kit.up(node));
  }
}
