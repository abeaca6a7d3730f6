/** Schedules about the sources of changes and the confirmed read (rules 1 to 6 of docs/internals/watch.md). */

import { CHANGES_QUESTION } from "../../../src/replication/watch/changes-message.ts";
import { STRICT_READ } from "../terms.ts";
import { hideRows, rebuild } from "./atomic.ts";
import { A, B, C, D, type Schedule, Z } from "./schedule.ts";
import { confirms, ONE_ACK, OWNERS, watchWorld, withReaders, writes } from "./watch-stage.ts";

export const WATCH_SOURCE_SCHEDULES = [
  {
    // More keys change while the reader is away than a ring or a page holds.
    name: "watch-resume",
    owners: OWNERS,
    world: watchWorld({ ringKeys: 2, limits: { pageRows: 2 } }),
    play: withReaders(async (_, watch) => {
      await watch.writeKeys(0);
      const reader = await watch.absentReader();
      await watch.writeKeys(0, 1, 2, 3);
      reader.connect(Z);
      await watch.catchUp();
    }),
  },
  {
    // A crashes before it commits a write. The next write gets the same sequence, and only A can name it.
    name: "watch-lost-commit",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const { world, traffic } = stage;
      await watch.writeKeys(0);
      await watch.open();
      watch.silence(B);
      await watch.moment();
      const polls = traffic.hold(
        ({ kind, to, response }) => kind === "changes" && to === A && response === null,
      );
      world.node(A).process?.arm("before-commit-of-row");
      await stage.write([B, A, C], STRICT_READ, "put", { key: world.ledger.key("key-1") });
      await stage.until("A has crashed", () => !world.node(A).alive);
      const retries = traffic.lose(writes(B, A));
      world.boot(A);
      await stage.allow(undefined, 500);
      await stage.write([A, B]);
      polls.lift();
      await watch.marks();
      retries.lift();
    }),
  },
  {
    // The new database of A has a write below the position that the reader had in the old one.
    name: "watch-new-database",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.writeKeys(1, 1, 1, 1);
      const reader = await watch.absentReader();
      await rebuild(stage, A);
      await stage.write([A, B]);
      await watch.writeKeys(1, 1, 1, 1);
      watch.silence(B);
      reader.connect(D);
      await watch.marks();
    }),
  },
  {
    // The id has no position at A, which is now the only source that can name a write.
    name: "watch-new-source",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const silent = watch.silence(A);
      const reader = await watch.absentReader();
      await stage.write([A, B]);
      silent.lift();
      watch.silence(B);
      reader.connect(D);
      await watch.marks();
    }),
  },
  {
    // The key of the first page changes again before the second page is read.
    name: "watch-between-pages",
    owners: OWNERS,
    world: watchWorld({ limits: { pageRows: 1 } }),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      const silent = watch.silence(...OWNERS);
      await watch.writeKeys(0, 1);
      const laterPages = stage.traffic.hold(
        ({ kind, fields }) =>
          kind === "changes" && CHANGES_QUESTION.decode(fields).afterKey !== null,
      );
      silent.lift();
      await stage.until("each source is asked for more", () => laterPages.met() >= OWNERS.length);
      await watch.writeKeys(0);
      laterPages.lift();
      await watch.catchUp();
    }),
  },
  {
    // A names a write that B and C lack when they are read. It then reaches B, which is silent.
    name: "watch-named-early",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      watch.silence(B);
      const slow = [confirms(A), writes(A, B)].map((match) => stage.traffic.hold(match));
      const written = stage.beginWrite([A, B]);
      await watch.moment();
      for (const rule of slow) rule.lift();
      await written();
      await watch.marks();
    }),
  },
  {
    // The reader is told of a write that only A had, and then gets the state from B and C.
    name: "watch-single-copy",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.writeKeys(0);
      const reader = await watch.open();
      await stage.write([A], ONE_ACK);
      await watch.moment();
      stage.cutOff(A);
      watch.startOver(reader);
      await watch.marks();
    }),
  },
  {
    // A write reaches the current owner after the next one has copied, and the round ends without it.
    name: "watch-during-round",
    owners: [A],
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await stage.write([A]);
      const steps = stage.stopSteps();
      await stage.beginRound([B]);
      await stage.until("B has copied the key", () => stage.hasRow(B));
      await stage.allow();
      hideRows(stage, A);
      const reader = await watch.open();
      await stage.tryWrite([A]);
      await watch.moment();
      steps.lift();
      await stage.reach("over");
      watch.startOver(reader);
      await watch.marks();
    }),
  },
  {
    // A shows a write, loses its database and rebuilds. Only then does B receive that write, and show it too.
    name: "watch-late-response",
    owners: OWNERS,
    // The rebuild must end before the read times out.
    world: { ...watchWorld(), gossipIntervalMs: 200 },
    play: withReaders(async (stage, watch) => {
      const { traffic } = stage;
      await watch.writeKeys(0);
      const reader = await watch.open();
      const write = traffic.hold(writes(A, B));
      const read = traffic.hold(confirms(B));
      const deaf = traffic.lose(confirms(C));
      traffic.lose(writes(D, ...OWNERS));
      stage.beginWrite([A, B]);
      await watch.moment();
      await rebuild(stage, A);
      write.lift();
      await watch.moment();
      read.lift();
      await watch.moment();
      deaf.lift();
      stage.cutOff(B);
      watch.startOver(reader);
      await watch.marks();
    }),
  },
] as const satisfies readonly Schedule[];
