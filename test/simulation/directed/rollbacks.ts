/** Schedules about machines that are rolled back to a snapshot (src/replication/recovery/copy-check.ts) or restored. */
import { STRICT_READ } from "../terms.ts";
import { A, B, C, type Schedule, Z } from "./schedule.ts";

export const ROLLBACK_SCHEDULES = [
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
