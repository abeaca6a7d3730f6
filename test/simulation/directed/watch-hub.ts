import { STRICT_READ } from "../terms.ts";
import { A, B, C, D, type Schedule, WORKLOAD, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import type { Rule } from "./traffic.ts";
import {
  confirms,
  ONE_ACK,
  OWNERS,
  type WatchStage,
  watchWorld,
  withReaders,
} from "./watch-stage.ts";

/** Writes the key, and holds the responses to the read that this causes at D. Later reads pass. */
async function beginSlowRead(stage: Stage, watch: WatchStage): Promise<Rule> {
  // With rows from a majority, D would not ask.
  const silent = watch.silence(B, C);
  let isSlow = true;
  const slow = stage.traffic.hold(
    ({ kind, from, response, isResent }) =>
      (isSlow || isResent) && kind === "confirm" && from === D && response !== null,
  );
  await watch.writeKeys(0);
  await stage.until("the owners have responded", () => slow.met() >= OWNERS.length);
  isSlow = false;
  silent.lift();
  return slow;
}

export const WATCH_HUB_SCHEDULES = [
  {
    // B names a second write while the read of the first is under way.
    name: "watch-slow-read",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      const silent = watch.silence(B, C);
      const slow = await beginSlowRead(stage, watch);
      await watch.writeKeys(0);
      silent.lift();
      await stage.allow(undefined, 600);
      slow.lift();
      await watch.catchUp();
    }),
  },
  {
    // A second reader wants a key that the running polls do not cover. The two ranges are widened into one.
    name: "watch-second-range",
    owners: OWNERS,
    world: watchWorld({ limits: { ranges: 1 } }),
    play: withReaders(async (stage, watch) => {
      await watch.open({ subject: { key: "key-0" } });
      // The polls of the first second are short.
      await stage.allow(undefined, 1_300);
      await watch.open({ subject: { key: "key-2" } });
      await watch.writeKeys(2, 1, 0, 0);
      await watch.catchUp();
    }),
  },
  {
    // A reader leaves, so the next poll at C has other widened ranges. They cover a newcomer; those at A and B do not.
    name: "watch-widened-again",
    owners: OWNERS,
    world: { ...watchWorld({ limits: { ranges: 2 } }), workload: { ...WORKLOAD, keys: 5 } },
    play: withReaders(async (stage, watch) => {
      const open = (number: number) => watch.open({ subject: { key: `key-${number}` } });
      const leaver = await open(0);
      for (const number of [1, 3, 4]) await open(number);
      await stage.allow(undefined, 1_300);
      watch.close(leaver);
      await watch.moment();
      const { ledger } = stage.world;
      await stage.write([C], ONE_ACK);
      await open(2);
      await stage.write([A, B], STRICT_READ, "put", { key: ledger.key("key-2") });
      await watch.marks();
    }),
  },
  {
    // A slow read ends after a reader has come from another node, where it saw a newer value.
    name: "watch-newcomer",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      const newcomer = await watch.open({}, Z);
      const slow = await beginSlowRead(stage, watch);
      await watch.writeKeys(0);
      await watch.moment();
      newcomer.connect(D);
      await watch.moment();
      slow.lift();
      await watch.catchUp();
    }),
  },
  {
    // A reader joins at B and C during a write-back to them. When they name the key, the hub has told it already.
    name: "watch-during-write-back",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      const slow = stage.traffic.hold(({ kind }) => kind === "write");
      const written = stage.beginWrite(OWNERS);
      await watch.moment();
      watch.silence(A);
      await watch.open();
      slow.lift();
      await written();
      await watch.catchUp();
    }),
  },
  {
    // The queue of a reader overflows, and marks come due behind its events.
    name: "watch-slow-reader",
    owners: OWNERS,
    world: watchWorld({ limits: { queueBytes: 600 } }),
    play: withReaders(async (stage, watch) => {
      const reader = await watch.open();
      reader.pause();
      await watch.writeKeys(0, 0, 0, 1, 2, 3);
      await stage.allow();
      reader.resume();
      await watch.catchUp();
    }),
  },
  {
    // All sources name a key that cannot be read for a while.
    name: "watch-failed-read",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      const deaf = stage.traffic.lose(confirms(...OWNERS));
      // They name it one by one, so that their rows do not replace the read.
      const late = [B, C].map((source) =>
        stage.traffic.hold(({ kind, to }) => kind === "changes" && to === source),
      );
      await watch.writeKeys(0);
      for (const rule of late) {
        await stage.allow(undefined, 700);
        rule.lift();
      }
      await stage.allow();
      deaf.lift();
      await watch.catchUp();
    }),
  },
] as const satisfies readonly Schedule[];
