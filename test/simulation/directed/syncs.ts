/** Schedules in which a write is committed, its fsync hangs or fails, and then the power fails. */

import { NO_ORDER } from "../../../src/cluster/rebalance/control.ts";
import { CALM } from "../draw-ring.ts";
import { STRICT_READ } from "../terms.ts";
import { ATOMIC_WORLD, begin } from "./atomic.ts";
import { A, B, C, type Schedule, WORKLOAD, Z } from "./schedule.ts";
import { ownedBy, type Stage } from "./stage.ts";
import type { Match } from "./traffic.ts";
import { OWNERS, watchWorld, withReaders, writes } from "./watch-stage.ts";

const pollsOfA: Match = ({ kind, to, response }) =>
  kind === "changes" && to === A && response === null;

/** Waits until the disk is idle, so that the next write is the commit whose fsync hangs. */
export async function hang(stage: Stage, index: number): Promise<void> {
  // The scrub stores its first time after some seconds.
  await stage.allow(undefined, 15_000);
  stage.world.node(index).heldSyncs = [];
}

export function cutPower({ world }: Stage, index: number): void {
  const node = world.node(index);
  if (node.disk.syncing === 0) throw new Error(`No commit of node ${index} waits for its fsync`);
  world.crash(index, node.disk.syncing);
  node.heldSyncs = null;
  world.boot(index);
}

export function release({ world }: Stage, index: number): void {
  const node = world.node(index);
  const held = node.heldSyncs ?? [];
  node.heldSyncs = null;
  for (const end of held) end();
}

export async function untilRestarted(stage: Stage, index: number): Promise<void> {
  const node = stage.world.node(index);
  const { incarnation } = node;
  await stage.until("the node restarts", () => node.incarnation > incarnation);
  await stage.allow();
}

const REAPING = { messageLifeMs: 2_000, graceMs: 4_000, contextEntriesMax: 64 };

/** Each write fills a commit batch. */
const ONE_ROW_BATCHES = { syncMs: 0, slowDiskMs: 0, blackoutMs: 0, batchRecords: 1 };

/** Hangs the node's fsync, and makes more commits than the log has places for. */
async function fillLog(stage: Stage, index: number, key = stage.key): Promise<void> {
  await hang(stage, index);
  for (let i = 0; i < 4; i++) {
    stage.beginWrite([index], STRICT_READ, "put", { key });
    await stage.allow(undefined, 1);
  }
}

export const SYNC_SCHEDULES = [
  {
    // The put must end in time, no list may show it, and A must not be taken for a rolled-back copy afterwards.
    name: "hung-fsync",
    owners: [A],
    async play(stage) {
      await hang(stage, A);
      await stage.tryWrite([A]);
      const isListed = await stage.list(Z).then(
        () => true,
        () => false,
      );
      if (isListed)
        stage.world.violate("durable-before-seen", "a list has not waited for the disk");
      await stage.allow();
      cutPower(stage, A);
      await stage.allow();
    },
  },
  {
    // B's tombstone is old enough to be reaped when it is committed at last, but its quiet time begins only then.
    name: "hung-fsync-of-tombstone",
    owners: [A, B],
    world: {
      nodes: 3,
      reaping: REAPING,
      syncs: ONE_ROW_BATCHES,
      workload: { ...WORKLOAD, keys: 2 },
    },
    async play(stage) {
      await stage.write([A, B]);
      await fillLog(stage, B, stage.world.ledger.key("key-1"));
      await stage.write([A, B], "w=1", "delete");
      await stage.allow(undefined, REAPING.graceMs + 8 * REAPING.messageLifeMs);
      release(stage, B);
      await stage.expect("the tombstone is reaped", () => !stage.hasRow(A) && !stage.hasRow(B));
    },
  },
  {
    // The decisions of several rounds are under way when a key is written again. Then an owner loses their removals.
    name: "overlapping-reaps",
    owners: [A, B],
    world: {
      nodes: 3,
      reaping: { ...REAPING, reapRoundKeys: 2 },
      workload: { ...WORKLOAD, keys: 12 },
    },
    async play(stage) {
      const { world, traffic } = stage;
      const keys = [...world.ledger.keys.values()];
      const unasked = traffic.lose(({ kind }) => kind === "reapAsk");
      for (const key of keys) {
        await stage.write([A, B], STRICT_READ, "put", { key });
        await stage.write([A, B], STRICT_READ, "delete", { key });
      }
      await stage.allow(undefined, REAPING.graceMs + 6 * REAPING.messageLifeMs);
      const held = traffic.hold(({ kind }) => kind === "reapDo");
      unasked.lift();
      await stage.until("two rounds have decided", () => held.met() > 2);
      await stage.write([A, B]);
      world.node(B).heldSyncs = [];
      held.lift();
      await stage.allow(undefined, 200);
      cutPower(stage, B);
      // It returns the tombstones that only one owner has removed.
      stage.noAntiEntropy.lift();
      const rowsAt = (at: number) => keys.filter((key) => world.node(at).rowOf(key)).length;
      await stage.expect("the other keys are reaped", () => rowsAt(A) + rowsAt(B) === 2);
      await stage.read([A, B]);
    },
  },
  {
    // Puts and gets of one key wait for B's disk, and fill A's queue. Gets of another key share their messages.
    name: "hung-fsync-of-neighbour",
    owners: [A, B],
    world: { nodes: 3, workload: { ...WORKLOAD, keys: 2 } },
    async play(stage) {
      const old = stage.world.ledger.key("key-1");
      await stage.write([A, B], STRICT_READ, "put", { key: old });
      await hang(stage, B);
      for (let i = 0; i < 12; i++) {
        stage.beginWrite([A, B]);
        await stage.allow(undefined, 20);
        stage.beginRead(A);
        if (!(await stage.beginRead(A, old)())) throw new Error("A get has waited for another key");
      }
      cutPower(stage, B);
      await stage.allow();
    },
  },
  {
    // Two puts share their message to B, whose disk hangs. Neither may be acknowledged.
    name: "hung-fsync-of-shared-write",
    owners: [A, B],
    world: { nodes: 3, workload: { ...WORKLOAD, keys: 2 } },
    async play(stage) {
      await hang(stage, B);
      await stage.writeTogether([A, B], [stage.key, stage.world.ledger.key("key-1")])();
      cutPower(stage, B);
      await stage.allow();
    },
  },
  {
    // B has the first row durably from a read repair when the shared message arrives. The second waits for its disk.
    name: "shared-write-in-two-commits",
    owners: [A, B],
    world: { nodes: 3, workload: { ...WORKLOAD, keys: 2 } },
    async play(stage) {
      const shared = stage.traffic.hold(({ kind }) => kind === "writeSlice");
      const written = stage.writeTogether([A, B], [stage.key, stage.world.ledger.key("key-1")]);
      await stage.until("the rows are on their way", () => shared.met() > 0);
      await stage.beginRead(B)();
      await stage.until("B is repaired", () => stage.hasRow(B));
      await stage.allow(undefined, 100);
      stage.world.node(B).heldSyncs = [];
      shared.lift();
      await stage.allow(undefined, 100);
      cutPower(stage, B);
      await written();
    },
  },
  {
    name: "hung-fsync-of-vote",
    owners: [A],
    world: ATOMIC_WORLD,
    async play(stage) {
      await begin(stage);
      await hang(stage, A);
      stage.beginWrite([A]);
      await stage.allow(undefined, 100);
      const answered = stage.beginRead(Z);
      await stage.allow(undefined, 100);
      cutPower(stage, A);
      await answered();
      await stage.allow();
      await stage.beginRead(Z)();
    },
  },
  {
    // The next write gets the sequence of the lost one, and only A can name it.
    name: "hung-fsync-of-source",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const { world, traffic } = stage;
      await watch.writeKeys(0);
      await watch.open();
      watch.silence(B);
      await hang(stage, A);
      const early = traffic.hold(pollsOfA);
      await stage.until("a poll is on its way to A", () => early.met() > 0);
      await stage.write([B, A, C], STRICT_READ, "put", { key: world.ledger.key("key-1") });
      early.lift();
      await watch.moment();
      const polls = traffic.hold(pollsOfA);
      const retries = traffic.lose(writes(B, A));
      cutPower(stage, A);
      await stage.allow(undefined, 500);
      await stage.write([A, B]);
      polls.lift();
      await watch.marks();
      retries.lift();
    }),
  },
  {
    // The second write finds the disk full. The first is acknowledged all the same, and can be read.
    name: "full-disk-during-fsync",
    owners: [A],
    world: {
      faults: { ...CALM, diskFullMs: 1 },
      syncs: ONE_ROW_BATCHES,
    },
    async play(stage) {
      const node = stage.world.node(A);
      await hang(stage, A);
      const first = stage.beginWrite([A]);
      await stage.allow(undefined, 50);
      node.disk.fullCommits = 1;
      await stage.tryWrite([A]);
      release(stage, A);
      await first();
      await stage.read([Z, A]);
    },
  },
  {
    // Deletes on a full disk sync on the event loop, while the fsync of a put is under way. Both must see the error.
    name: "failed-fsync-of-two",
    owners: [A],
    async play(stage) {
      const { disk } = stage.world.node(A);
      await stage.write([A]);
      await hang(stage, A);
      stage.beginWrite([A]);
      await stage.allow(undefined, 1);
      disk.isTight = true;
      disk.log.failsNext = true;
      for (let i = 0; i < 4; i++) stage.beginWrite([Z, A], STRICT_READ, "delete");
      await stage.until("the fsync fails", () => !disk.log.failsNext);
      await stage.allow(undefined, 20);
      disk.isTight = false;
      if (stage.world.node(A).alive) cutPower(stage, A);
      release(stage, A);
      await stage.allow();
    },
  },
  {
    // The second write is behind pages that only the cache has, unless the start has written them again.
    name: "restart-after-failed-fsync",
    owners: [A],
    async play(stage) {
      const { world } = stage;
      await hang(stage, A);
      stage.beginWrite([A]);
      await stage.allow(undefined, 50);
      world.node(A).disk.log.failsNext = true;
      release(stage, A);
      await untilRestarted(stage, A);
      await stage.write([A]);
      world.crash(A);
      world.boot(A);
    },
  },
  {
    // Z proposes, and its disk hangs. Then A's does, while its vote is needed.
    name: "hung-fsync-of-voter",
    owners: [A],
    world: { nodes: 3 },
    async play(stage) {
      for (const hung of [Z, A]) {
        await hang(stage, hung);
        const away = stage.cutOff(B);
        await stage.tryOrder(Z, ownedBy([hung]));
        release(stage, hung);
        away.lift();
        await stage.allow(undefined, 15_000);
      }
    },
  },
  {
    // A's vote joins the open transaction, which a full disk then rolls back.
    name: "vote-behind-full-log",
    owners: [A],
    world: { nodes: 3, faults: { ...CALM, diskFullMs: 1 }, syncs: ONE_ROW_BATCHES },
    async play(stage) {
      const { disk } = stage.world.node(A);
      await fillLog(stage, A);
      const before = disk.meta("paxos/acceptor");
      const ordered = stage.world
        .controlOf(Z)
        ?.order({ ...NO_ORDER, ...ownedBy([B]), acceptsFewerCopies: true }, null);
      await stage.until("A votes", () => disk.meta("paxos/acceptor") !== before);
      disk.fullCommits = 1;
      release(stage, A);
      await stage.tryWrite([A]);
      await stage.call(Z, () => ordered ?? Promise.reject(new Error("Z does not run")));
    },
  },
] as const satisfies readonly Schedule[];
