/** Schedules about `--wait-for-co-owners` (src/replication/recovery/co-owner-wait.ts). */
import { COPY_CHECK_WAIT_MS } from "../../../src/core/base/limits.ts";
import { A, B, type Schedule, Z } from "./schedule.ts";

export const RESTART_WAIT_SCHEDULES = [
  {
    // A is rolled back to before a write that B has missed. Only Z knows that, and is silent when A starts.
    name: "silent-co-owner",
    owners: null,
    world: { nodes: 3, copies: 3, waitForCoOwners: true },
    play: async (stage) => {
      const { world } = stage;
      const node = world.node(A);
      await stage.write([A, B, Z]);
      await stage.allow();
      const snapshot = node.disk.image();
      const unaware = stage.cutOff(B);
      await stage.write([A, Z]);
      await stage.allow();
      world.crash(A);
      const silent = stage.cutOff(Z);
      unaware.lift();
      node.disk.putBack(snapshot);
      world.setBacks.wentBack(node);
      world.boot(A);
      await stage.allow(undefined, 4 * COPY_CHECK_WAIT_MS);
      // The checkers excuse a node that has waited the default time, so the schedule judges these two itself.
      if (await stage.beginRead(B)()) world.violate("rollbacks", "a get has counted A");
      if (await stage.tryWrite([B, A])) world.violate("rollbacks", "a put has counted A");
      silent.lift();
      await stage.expect("A detects its rollback", () => !world.setBacks.isSetBack(A));
    },
  },
] as const satisfies readonly Schedule[];
