/** Schedules about machines that are rolled back to a snapshot (src/replication/recovery/copy-check.ts). */
import { A, B, C, type Schedule } from "./schedule.ts";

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
] as const satisfies readonly Schedule[];
