/** Schedules about batches that run in slices. */
import { A, B, C, type Schedule, WORKLOAD } from "./schedule.ts";

export const SLICE_SCHEDULES = [
  {
    // A has missed the write of the first key, and has that of the second. Both gets share their message to a peer.
    name: "sliced-reads",
    owners: [A, B, C],
    world: { workload: { ...WORKLOAD, keys: 2 } },
    async play(stage) {
      const second = stage.world.ledger.key("key-1");
      await stage.write([B, C]);
      await stage.write([A, B, C], "consistency=all", "put", { key: second });
      await stage.readInSlice(A, [stage.key, second]);
    },
  },
  {
    // Two puts share their messages, which reach no other owner.
    name: "shared-writes-lost",
    owners: [A, B, C],
    world: { workload: { ...WORKLOAD, keys: 2 } },
    async play(stage) {
      await stage.writeTogether([A], [stage.key, stage.world.ledger.key("key-1")])();
    },
  },
] as const satisfies readonly Schedule[];
