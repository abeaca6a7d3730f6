/** Schedules about rows from polls that stand in for a confirmed read (rule 20 of docs/internals/watch.md). */
import { A, B, C, D, type Schedule, Z } from "./schedule.ts";
import { ownedBy, type Stage } from "./stage.ts";
import type { Match, Rule } from "./traffic.ts";
import { confirms, ONE_ACK, OWNERS, watchWorld, withReaders } from "./watch-stage.ts";

function pollResponses(...sources: number[]): Match {
  return ({ kind, from, to, response }) =>
    kind === "changes" && from === D && sources.includes(to) && response !== null;
}

/** Holds the responses of these sources to D, from a time when its long polls have just begun. */
async function holdPolls(stage: Stage, ...sources: number[]): Promise<Rule> {
  await stage.allow(undefined, 1_300);
  return stage.traffic.hold(pollResponses(...sources));
}

export const WATCH_POLL_SCHEDULES = [
  {
    // A and B agree on a write. Their rows arrive when the hub has told the next one, and has forgotten that.
    name: "watch-late-polls",
    owners: OWNERS,
    world: watchWorld({ limits: { deliveredKeys: 1 } }),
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
  {
    // C sends a row that lacks what the reader has. It arrives when C has become the only owner, and so a majority.
    name: "watch-polls-before-move",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      // The move must fit into the timeout of a poll, so its driver has to be awake.
      await stage.order(ownedBy([C]));
      const steps = stage.traffic.lose(({ kind }) => kind === "prepare");
      await stage.until("a voter proposes the round", () => steps.met() > 0);
      const earlier = await holdPolls(stage, C);
      await stage.until("a poll of C has ended", () => earlier.met() > 0);
      const unread = stage.traffic.lose(confirms(C));
      await stage.write([C], ONE_ACK);
      await stage.write([A, B]);
      await watch.moment();
      unread.lift();
      earlier.lift();
      const polls = stage.traffic.hold(pollResponses(C));
      await stage.until("C has sent its row", () => polls.met() > 0);
      steps.lift();
      await stage.reach("copying");
      await stage.reach("over");
      if (polls.met() > 1) throw new Error("The poll has timed out before the move");
      polls.lift();
      await watch.catchUp();
    }),
  },
] as const satisfies readonly Schedule[];
