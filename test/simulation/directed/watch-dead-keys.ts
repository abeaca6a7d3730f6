/** Schedules about the keys that a state omits, or tells without a read (rules 24, 29 and 30 of docs/internals/watch.md). */
import {
  CHANGES_QUESTION,
  type ChangesQuestion,
} from "../../../src/replication/watch/changes-message.ts";
import { STRICT_READ } from "../terms.ts";
import type { Reader } from "../watch/reader.ts";
import { rebuild } from "./atomic.ts";
import { A, B, C, D, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import type { Match, Rule } from "./traffic.ts";
import {
  confirms,
  ONE_ACK,
  OWNERS,
  type WatchStage,
  watchWorld,
  withReaders,
  writes,
} from "./watch-stage.ts";

/** The hub's polls are short for a second after a reader has arrived, and last a second from then on. */
const POLL_OVER_MS = 1_300;

function questions(is: (question: ChangesQuestion) => boolean, sources: readonly number[]): Match {
  return ({ kind, to, fields }) =>
    kind === "changes" && sources.includes(to) && is(CHANGES_QUESTION.decode(fields));
}

/** The questions of a pass that lists every row, and their responses. */
function statePages(...sources: number[]): Match {
  return questions(({ after }) => after === null, sources);
}

/** The hub's polls and their responses, apart from the first poll at a source. */
function polls(...sources: number[]): Match {
  return questions(({ after }) => after !== null && after !== "now", sources);
}

function responses(match: Match): Match {
  return (message) => message.response !== null && match(message);
}

/** A reader that omits dead keys. It has had a mark and has left, and the hub's polls have ended. */
async function returningReader(stage: Stage, watch: WatchStage): Promise<Reader> {
  const reader = await watch.absentReader({ omitDeleted: true });
  await stage.allow(undefined, POLL_OVER_MS);
  return reader;
}

/** The same, after it has seen a value that A and one other owner have. The third has no row. */
async function readerOfValueWithout(
  stage: Stage,
  watch: WatchStage,
  owner: number,
): Promise<Reader> {
  await stage.write([A, owner === B ? C : B]);
  const noWriteBack = stage.traffic.lose(writes(D, owner));
  const reader = await returningReader(stage, watch);
  noWriteBack.lift();
  return reader;
}

/** The reader asks for the state. Its first page reaches no source until the result is lifted. */
async function beginSlowState(stage: Stage, watch: WatchStage, reader: Reader): Promise<Rule> {
  const pages = stage.traffic.hold(statePages(...OWNERS));
  watch.startOver(reader);
  await stage.until("the pass begins", () => pages.met() >= OWNERS.length);
  return pages;
}

async function untilPut(stage: Stage, reader: Reader, cause: () => unknown): Promise<void> {
  let isTold = false;
  reader.onEvent = ({ name }) => {
    isTold ||= name === "put";
  };
  await cause();
  await stage.until("the reader gets a value", () => isTold);
}

function untilMark(stage: Stage, reader: Reader): Promise<void> {
  return stage.expect("a mark", () => reader.judge.last.id !== "");
}

/** Deletes the key, and keeps the hub's polls from saying so. */
async function deleteUnseen(stage: Stage): Promise<Rule> {
  const held = stage.traffic.hold(polls(...OWNERS));
  await stage.write(OWNERS, STRICT_READ, "delete");
  return held;
}

/** The reader has a value but no mark. Further passes at B and C fail, and then one finds the key deleted. */
async function deleteBetweenPasses(stage: Stage, reader: Reader, failing: Rule): Promise<void> {
  const failed = failing.met();
  await stage.until("another pass has failed", () => failing.met() >= failed + 2);
  await deleteUnseen(stage);
  failing.lift();
  await untilMark(stage, reader);
}

/** The reader gets the state again, without this owner. It must not see a value that it took for deleted. */
function startOverWithout(
  stage: Stage,
  watch: WatchStage,
  reader: Reader,
  owner: number,
  rule: Rule,
): Promise<void> {
  stage.cutOff(owner);
  rule.lift();
  watch.startOver(reader);
  return watch.marks();
}

export const WATCH_DEAD_KEY_SCHEDULES = [
  {
    // A pass that only A completes tells a value. A later pass finds the key deleted.
    name: "watch-dead-after-pass",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.writeKeys(0);
      const reader = await returningReader(stage, watch);
      const failing = stage.traffic.lose(statePages(B, C));
      await untilPut(stage, reader, () => watch.startOver(reader));
      await deleteBetweenPasses(stage, reader, failing);
    }),
  },
  {
    // The hub's polls tell a value between two passes. A later pass finds the key deleted.
    name: "watch-dead-after-poll",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const reader = await returningReader(stage, watch);
      const failing = stage.traffic.lose(statePages(B, C));
      watch.startOver(reader);
      await watch.moment();
      await untilPut(stage, reader, () => watch.writeKeys(0));
      await deleteBetweenPasses(stage, reader, failing);
    }),
  },
  {
    // The hub's polls tell a value while a pass is running. That same pass finds the key deleted.
    name: "watch-dead-during-pass",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const reader = await returningReader(stage, watch);
      const pages = await beginSlowState(stage, watch, reader);
      await untilPut(stage, reader, () => watch.writeKeys(0));
      const held = await deleteUnseen(stage);
      pages.lift();
      await untilMark(stage, reader);
      // The mark's time is before the delete, but its positions are past it.
      reader.connect(Z);
      held.lift();
      await watch.catchUp();
    }),
  },
  {
    // The hub's read of a value ends after the pass has found the key deleted.
    name: "watch-dead-during-read",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const { traffic } = stage;
      await watch.writeKeys(0);
      const reader = await returningReader(stage, watch);
      const pages = await beginSlowState(stage, watch, reader);
      // With rows from a majority, D would not ask.
      traffic.hold(polls(B, C));
      const read = traffic.hold(responses(confirms(...OWNERS)));
      await watch.writeKeys(0);
      await stage.until("the owners have responded", () => read.met() >= OWNERS.length);
      await deleteUnseen(stage);
      pages.lift();
      await watch.moment();
      read.lift();
      await watch.moment();
      await untilMark(stage, reader);
    }),
  },
  {
    // Polled rows with a value arrive after the pass has omitted the key.
    name: "watch-dead-before-polls",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.writeKeys(0);
      const reader = await returningReader(stage, watch);
      const pages = await beginSlowState(stage, watch, reader);
      await stage.allow(undefined, POLL_OVER_MS);
      const rows = stage.traffic.hold(responses(polls(...OWNERS)));
      await watch.writeKeys(0);
      await stage.write(OWNERS, STRICT_READ, "delete");
      pages.lift();
      await untilMark(stage, reader);
      rows.lift();
      await watch.catchUp();
    }),
  },
  {
    // Only A has a delete. The pass hears A and B, which has no row, while C still has the value.
    name: "watch-dead-at-one-owner",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const reader = await readerOfValueWithout(stage, watch, B);
      await stage.write([A], ONE_ACK, "delete");
      const silent = watch.silence(C);
      watch.startOver(reader);
      await untilMark(stage, reader);
      await startOverWithout(stage, watch, reader, A, silent);
    }),
  },
  {
    // A lists a delete, loses its database and rebuilds. Only then does B receive that delete, and list it too.
    name: "watch-dead-lost-witness",
    owners: OWNERS,
    // The rebuild must end before the page times out.
    world: { ...watchWorld(), gossipIntervalMs: 200 },
    play: withReaders(async (stage, watch) => {
      const { traffic } = stage;
      const reader = await readerOfValueWithout(stage, watch, C);
      const write = traffic.hold(writes(A, B));
      stage.beginWrite([A, B], STRICT_READ, "delete");
      await watch.moment();
      const held = traffic.hold(polls(A, B));
      const late = traffic.hold(statePages(B));
      watch.startOver(reader);
      await stage.until("the pass begins", () => late.met() > 0);
      await watch.moment();
      await rebuild(stage, A);
      write.lift();
      await watch.moment();
      late.lift();
      await untilMark(stage, reader);
      await startOverWithout(stage, watch, reader, B, held);
    }),
  },
  {
    // A state has settled a delete and two values. Then only A gets the delete of one, which B never had.
    name: "watch-dead-after-settled",
    owners: OWNERS,
    world: { ...watchWorld(), deadRunRows: 1 },
    play: withReaders(async (stage, watch) => {
      await watch.writeKeys(1, 2);
      await stage.write(OWNERS, STRICT_READ, "delete", { key: stage.world.ledger.key("key-1") });
      const reader = await readerOfValueWithout(stage, watch, B);
      await stage.write([A], ONE_ACK, "delete");
      // The new tombstone becomes part of a run.
      await stage.list(A, { level: "one" });
      const silent = watch.silence(C);
      watch.startOver(reader);
      await untilMark(stage, reader);
      await startOverWithout(stage, watch, reader, A, silent);
    }),
  },
  {
    // Only A has a value. The pass hears A and B, which has no row.
    name: "watch-state-at-one-owner",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await stage.write([B, C]);
      const reader = await returningReader(stage, watch);
      const key = stage.world.ledger.key("key-1");
      await stage.write([A], ONE_ACK, "put", { key });
      await stage.write([A], ONE_ACK);
      const silent = watch.silence(C);
      watch.startOver(reader);
      await untilMark(stage, reader);
      await startOverWithout(stage, watch, reader, A, silent);
    }),
  },
  {
    // The pages of a pass are slow, and the hub's polls tell a newer value before they arrive.
    name: "watch-state-after-poll",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.writeKeys(0);
      const reader = await returningReader(stage, watch);
      const pages = stage.traffic.hold(responses(statePages(...OWNERS)));
      watch.startOver(reader);
      await stage.until("the sources have responded", () => pages.met() >= OWNERS.length);
      await untilPut(stage, reader, () => watch.writeKeys(0));
      pages.lift();
      await untilMark(stage, reader);
    }),
  },
  {
    // The hub's read of a value ends after the pass has found a newer one.
    name: "watch-state-during-read",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const { traffic } = stage;
      const reader = await returningReader(stage, watch);
      const pages = await beginSlowState(stage, watch, reader);
      traffic.hold(polls(B, C));
      const read = traffic.hold(responses(confirms(...OWNERS)));
      await watch.writeKeys(0);
      await stage.until("the owners have responded", () => read.met() >= OWNERS.length);
      traffic.hold(polls(A));
      await watch.writeKeys(0);
      pages.lift();
      await watch.moment();
      read.lift();
      await watch.moment();
      await untilMark(stage, reader);
    }),
  },
  {
    // Polled rows with a value arrive after the pass has told a newer one.
    name: "watch-state-before-polls",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const reader = await returningReader(stage, watch);
      const pages = await beginSlowState(stage, watch, reader);
      await stage.allow(undefined, POLL_OVER_MS);
      const rows = stage.traffic.hold(responses(polls(...OWNERS)));
      await watch.writeKeys(0, 0);
      pages.lift();
      await untilMark(stage, reader);
      rows.lift();
      await watch.catchUp();
    }),
  },
] as const satisfies readonly Schedule[];
