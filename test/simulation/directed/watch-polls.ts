/** Schedules about rows from polls that stand in for a confirmed read (rule 20 of docs/internals/watch.md). */
import { A, B, D, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import type { Rule } from "./traffic.ts";
import { ONE_ACK, OWNERS, watchWorld, withReaders } from "./watch-stage.ts";

/** Holds the responses of these sources to D, from a time when its long polls have just begun. */
async function holdPolls(stage: Stage, ...sources: number[]): Promise<Rule> {
  await stage.allow(undefined, 1_300);
  return stage.traffic.hold(
    ({ kind, from, to, response }) =>
      kind === "changes" && from === D && sources.includes(to) && response !== null,
  );
}

export const WATCH_POLL_SCHEDULES = [
  {
    // A and B agree on a write. Their rows arrive when the hub has told the next one, and has forgotten that.
    name: "watch-late-polls",
    owners: OWNERS,
    world: watchWorld({ limits: { toldKeys: 1 } }),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      const polls = await holdPolls(stage, A, B);
      for (const number of [0, 0, 1, 2, 3]) {
        await watch.writeKeys(number);
        await watch.moment();
      }
      polls.lift();
      await watch.catchUp();
    }),
  },
  {
    // The rows arrive after a reader has come from another node, where it saw a newer value.
    name: "watch-polls-before-newcomer",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      const newcomer = await watch.open({}, Z);
      const polls = await holdPolls(stage, ...OWNERS);
      await watch.writeKeys(0, 0);
      await watch.moment();
      newcomer.connect(D);
      await watch.moment();
      polls.lift();
      await watch.catchUp();
    }),
  },
  {
    // A and B each send a write that no other owner has. The reader then gets the state without A.
    name: "watch-polls-differ",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const reader = await watch.open();
      const polls = await holdPolls(stage, A, B);
      for (const owner of [B, A]) await stage.write([owner], ONE_ACK);
      polls.lift();
      await watch.moment();
      stage.cutOff(A);
      watch.startOver(reader);
      await watch.marks();
    }),
  },
] as const satisfies readonly Schedule[];
