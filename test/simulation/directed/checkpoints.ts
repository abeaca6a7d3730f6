/** Schedules in which a sole owner's checkpoint in the background hangs or fails, or its power fails at each stage. */

import { CALM } from "../draw-ring.ts";
import { CHECKPOINT_FAULTS, CHECKPOINT_STAGES, type CheckpointStage } from "../sim-checkpoint.ts";
import { A, type Schedule, WORKLOAD } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import { release, untilRestarted } from "./syncs.ts";

const WORLD: Schedule["world"] = {
  nodes: 3,
  syncs: {
    syncMs: 0,
    slowDiskMs: 0,
    blackoutMs: 0,
    batchRecords: 1,
    checkpointCommits: 2,
    hasWorkers: true,
  },
  workload: { ...WORKLOAD, keys: 2 },
};

/** Far more than one checkpoint needs. */
const MOVES_MAX = 100;

/** Writes, and ends one fsync at a time, until a checkpoint of A enters this stage. A's fsyncs then hang. */
async function hangAt(stage: Stage, target: CheckpointStage): Promise<void> {
  const node = stage.world.node(A);
  const held = node.heldSyncs ?? [];
  node.heldSyncs = held;
  for (let moves = 0; node.disk.checkpoint.stage !== target; moves++) {
    if (moves === MOVES_MAX) throw new Error(`No checkpoint is ${target}`);
    stage.beginWrite([A]);
    await stage.allow(undefined, 5);
    if (node.disk.checkpoint.stage === target) return;
    held.shift()?.();
    await stage.allow(undefined, 1);
  }
}

export const CHECKPOINT_SCHEDULES = [
  {
    // A write waits in the open transaction at each stage. Gets of another key must not wait with it.
    name: "power-cut-in-checkpoint",
    owners: [A],
    world: WORLD,
    async play(stage) {
      const { world } = stage;
      const old = world.ledger.key("key-1");
      await stage.write([A], "w=1", "put", { key: old });
      for (const target of CHECKPOINT_STAGES) {
        await hangAt(stage, target);
        stage.beginWrite([A]);
        if (!(await stage.beginRead(A, old)())) world.violate("event-loop", "a get has waited");
        world.crash(A, world.node(A).disk.syncing);
        world.node(A).heldSyncs = null;
        world.boot(A);
        await stage.allow();
        await stage.read([A]);
      }
    },
  },
  {
    name: "failed-checkpoint",
    owners: [A],
    world: WORLD,
    async play(stage) {
      for (const fault of CHECKPOINT_FAULTS) {
        await hangAt(stage, "copying");
        stage.beginWrite([A]);
        await stage.allow(undefined, 5);
        stage.world.node(A).disk.checkpoint.fault = fault;
        release(stage, A);
        await untilRestarted(stage, A);
        await stage.write([A]);
      }
    },
  },
  {
    // The database cannot grow, so the log must keep its commits.
    name: "full-disk-in-checkpoint",
    owners: [A],
    world: { ...WORLD, faults: { ...CALM, diskFullMs: 1 } },
    async play(stage) {
      const { disk } = stage.world.node(A);
      await hangAt(stage, "copying");
      disk.full = true;
      release(stage, A);
      await stage.until("the checkpoint is given up", () => disk.checkpoint.stage === null);
      disk.full = false;
      await stage.allow();
      await stage.write([A]);
    },
  },
] as const satisfies readonly Schedule[];
