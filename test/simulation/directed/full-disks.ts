/** Schedules in which a full disk rolls back a row that another write of its key has relied on. */
import { CALM } from "../draw-ring.ts";
import { STRICT_READ } from "../terms.ts";
import { A, B, C, type Schedule } from "./schedule.ts";
import { hang, release } from "./syncs.ts";

const CREATE = { condition: { name: "if-none-match", value: "*" } };

export const FULL_DISK_SCHEDULES = [
  {
    // C judges the conditions of this key. There, a retry reads an uncommitted put, and a tombstone from another owner.
    // So it is committed alone, after the put has failed.
    name: "retry-beside-refused-put",
    owners: [A, B, C],
    world: { faults: { ...CALM, diskFullMs: 1 } },
    async play(stage) {
      const { disk } = stage.world.node(C);
      const retries: (() => void)[] = [];
      const onLost = (retry: () => void): void => void retries.push(retry);
      const retried = stage.beginWrite([C, A], STRICT_READ, "put", {
        ...CREATE,
        repeats: true,
        onLost,
      });
      await stage.until("the first response is lost", () => retries.length > 0);
      // The delete must not see the put, so that its tombstone becomes a sibling.
      const deaf = stage.traffic.lose(({ kind }) => kind === "read");
      await stage.write([B, A], "consistency=one", "delete");
      deaf.lift();
      await hang(stage, C);
      disk.isTight = true;
      // The fsync of the first put keeps the transaction of the second open.
      stage.beginWrite([C]);
      await stage.allow(undefined, 1);
      const refused = stage.beginWrite([C]);
      await stage.allow(undefined, 1);
      disk.fullCommits = 1;
      for (const retry of retries) retry();
      await stage.until("the commit fails", () => disk.fullCommits === 0);
      stage.letWritesReach([A, B, C]);
      release(stage, C);
      await retried();
      if (await refused()) throw new Error("The put did not share the failed commit");
    },
  },
] as const satisfies readonly Schedule[];
