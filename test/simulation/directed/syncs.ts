/** Schedules in which a write is committed, its fsync hangs, and then the power fails. */
import { CALM } from "../draw-ring.ts";
import { STRICT_READ } from "../terms.ts";
import { ATOMIC_WORLD, begin } from "./atomic.ts";
import { A, B, C, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import type { Match } from "./traffic.ts";
import { OWNERS, watchWorld, withReaders, writes } from "./watch-stage.ts";

const pollsOfA: Match = ({ kind, to, response }) =>
  kind === "changes" && to === A && response === null;

/** Waits until the disk is idle, so that the next write is the commit whose fsync hangs. */
async function hang(stage: Stage, index: number): Promise<void> {
  // The scrub stores its first time after some seconds.
  await stage.allow(undefined, 15_000);
  stage.world.node(index).heldSyncs = [];
}

function cutPower({ world }: Stage, index: number): void {
  const node = world.node(index);
  if (node.disk.syncing === 0) throw new Error(`No commit of node ${index} waits for its fsync`);
  world.crash(index, node.disk.syncing);
  node.heldSyncs = null;
  world.boot(index);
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
      syncs: { syncMs: 0, slowDiskMs: 0, blackoutMs: 0, batchRecords: 1 },
    },
    async play(stage) {
      const node = stage.world.node(A);
      await hang(stage, A);
      const first = stage.beginWrite([A]);
      await stage.allow(undefined, 50);
      node.disk.fullCommits = 1;
      await stage.tryWrite([A]);
      const held = node.heldSyncs ?? [];
      node.heldSyncs = null;
      for (const end of held) end();
      await first();
      await stage.read([Z, A]);
    },
  },
] as const satisfies readonly Schedule[];
