/** Schedules about machines that are rolled back to a snapshot (src/replication/recovery/copy-check.ts) or restored. */

import { askToAcceptGaps } from "../accept-gaps.ts";
import type { DiskImage } from "../sim-disk.ts";
import { STRICT_READ } from "../terms.ts";
import { A, B, C, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";

/** Starts A on this disk, and waits until a peer has told it that a later state has existed. */
async function revert(stage: Stage, image: DiskImage): Promise<void> {
  const { world } = stage;
  world.node(A).disk.putBack(image);
  world.setBacks.wentBack(world.node(A));
  world.boot(A);
  await stage.expect("A detects its rollback", () => !world.setBacks.isSetBack(A));
  await stage.untilMissed();
}

async function acceptGaps(stage: Stage): Promise<void> {
  await stage.until("the gaps are accepted", askToAcceptGaps(stage.world, stage.world.node(Z)));
}

export const ROLLBACK_SCHEDULES = [
  {
    // A, the only owner, runs on an outdated directory for a while. The operator then returns to the later one.
    name: "outdated-sole-owner",
    owners: [A],
    play: async (stage) => {
      const { world } = stage;
      const { disk } = world.node(A);
      const outdated = disk.image();
      await stage.write([A]);
      await stage.allow();
      world.crash(A);
      const later = disk.image();
      await revert(stage, outdated);
      await stage.read([A]);
      await stage.tryWrite([A]);
      world.crash(A);
      await revert(stage, later);
      await acceptGaps(stage);
      await stage.read([A]);
    },
  },
  {
    // A is restored and acknowledges a write. Then it is rolled back to the last state of its former database.
    name: "former-database",
    owners: [A, B, C],
    play: async (stage) => {
      const { world } = stage;
      const node = world.node(A);
      await stage.write([A, B, C]);
      world.crash(A);
      const snapshot = node.disk.image();
      stage.restore(A, snapshot);
      await stage.untilMissed();
      await stage.write([B, A]);
      world.crash(A);
      node.disk.putBack(snapshot);
      world.setBacks.wentBack(node);
      world.boot(A);
      // The checkers excuse a stale read if no peer can tell, so the detection itself is required.
      await stage.expect("A detects its rollback", () => !world.setBacks.isSetBack(A));
      await stage.read([C, A]);
    },
  },
  {
    // B returns from a backup that has a value whose tombstone was reaped since.
    name: "old-backup",
    owners: null,
    world: {
      nodes: 3,
      copies: 3,
      requestTimeoutMs: 400,
      reaping: { messageLifeMs: 500, graceMs: 1_000, contextEntriesMax: 32 },
    },
    play: async (stage) => {
      const owners = [Z, A, B] as const;
      await stage.write(owners);
      await stage.allow();
      const backup = stage.world.node(B).disk.image();
      await stage.write(owners, STRICT_READ, "delete");
      await stage.until("the key is reaped", () => !owners.some((node) => stage.hasRow(node)));
      stage.restore(B, backup);
      await stage.allow(undefined, 8_000);
      await stage.read([B, A]);
    },
  },
] as const satisfies readonly Schedule[];
