/** Schedules about marks, expiry and reaping (rules 12 to 16 and 18 of docs/internals/watch.md). */
import { diskStalled } from "../../../src/replication/messages/refusals.ts";
import { WatchService } from "../../../src/replication/watch-service.ts";
import { STRICT_READ } from "../terms.ts";
import { hideRows } from "./atomic.ts";
import { A, B, D, type Schedule, Z } from "./schedule.ts";
import type { Stage } from "./stage.ts";
import { ONE_ACK, OWNERS, type WatchStage, watchWorld, withReaders } from "./watch-stage.ts";

const GRACE_MS = 24_000;
const REAPING_WORLD = {
  ...watchWorld(),
  requestTimeoutMs: 400,
  reaping: { messageLifeMs: 500, graceMs: GRACE_MS, contextEntriesMax: 32 },
};

function isReaped(stage: Stage): boolean {
  return !OWNERS.some((owner) => stage.hasRow(owner));
}

/** A delete waits at a silent source for the grace period. `reveal` runs while the reader is briefly away. */
async function revealOldDelete(
  stage: Stage,
  watch: WatchStage,
  reveal: () => Promise<void>,
): Promise<void> {
  await watch.writeKeys(0);
  const reader = await watch.open();
  watch.silence(A);
  await stage.write([A], ONE_ACK, "delete");
  await stage.allow(undefined, GRACE_MS);
  reader.disconnect();
  await watch.moment();
  stage.traffic.liftAll();
  await reveal();
  await stage.allow(() => isReaped(stage), GRACE_MS / 4);
  reader.connect(D);
  await watch.catchUp();
}

/** Restarts the node with handlers that refuse the messages of watch. */
function refuseWatch({ world }: Stage, node: number): void {
  const { handlers } = WatchService.prototype;
  world.crash(node);
  const refuse = () => Promise.reject(diskStalled());
  WatchService.prototype.handlers = function () {
    return handlers.call(this).map(([kind]) => [kind, refuse]);
  };
  try {
    world.boot(node);
  } finally {
    WatchService.prototype.handlers = handlers;
  }
}

export const WATCH_MARK_SCHEDULES = [
  {
    // Only C is heard, which lacks a write.
    name: "watch-minority",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      const silent = watch.silence(A, B);
      await stage.write([A, B]);
      await stage.allow();
      silent.lift();
      await watch.marks();
    }),
  },
  {
    // A and B have a write, and refuse the messages of watch. Then A is restarted.
    name: "watch-refusing-nodes",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      for (const node of [A, B]) refuseWatch(stage, node);
      await stage.allow(undefined, 1_000);
      await stage.write([A, B]);
      await stage.allow();
      stage.world.crash(A);
      stage.world.boot(A);
      await watch.marks();
    }),
  },
  {
    // A has lost a write with its database, and cannot rebuild yet. B has the write, but is silent.
    name: "watch-rebuilding",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      const reader = await watch.absentReader();
      await stage.write([A, B]);
      hideRows(stage, B);
      stage.loseDatabase(A);
      const silent = watch.silence(B);
      reader.connect(D);
      await stage.allow();
      silent.lift();
      await watch.marks();
    }),
  },
  {
    // The next owner is heard before it has copied a write, and is silent once reads have switched to it.
    name: "watch-heard-before-copy",
    owners: [A],
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await watch.open();
      watch.silence(A);
      await stage.write([A]);
      const hidden = hideRows(stage, A);
      await stage.beginRound([B]);
      await stage.allow(undefined, 1_000);
      watch.silence(B);
      hidden.lift();
      await stage.reach("over");
      await stage.allow();
    }),
  },
  {
    // A value expires while its reader is away.
    name: "watch-expiry",
    owners: OWNERS,
    world: watchWorld(),
    play: withReaders(async (stage, watch) => {
      await stage.write(OWNERS, STRICT_READ, "put", { ttlSeconds: 2 });
      const reader = await watch.absentReader();
      await stage.allow();
      reader.connect(Z);
      await watch.catchUp();
    }),
  },
  {
    // A key is deleted and reaped while the reader is away.
    name: "watch-old-id",
    owners: OWNERS,
    world: REAPING_WORLD,
    play: withReaders(async (stage, watch) => {
      await watch.writeKeys(0);
      const reader = await watch.absentReader();
      await stage.write(OWNERS, STRICT_READ, "delete");
      await stage.until("the key is reaped", () => isReaped(stage));
      reader.connect(D);
      await watch.catchUp();
    }),
  },
  {
    // Read repair spreads an old delete that only A had.
    name: "watch-late-delete",
    owners: OWNERS,
    world: REAPING_WORLD,
    play: withReaders(async (stage, watch) => {
      await revealOldDelete(stage, watch, () => stage.read(OWNERS));
    }),
  },
  {
    // A long rebalance round makes A the only owner instead, so that no row is new.
    name: "watch-moved-delete",
    owners: OWNERS,
    world: REAPING_WORLD,
    play: withReaders(async (stage, watch) => {
      stage.stopSteps();
      await stage.beginRound([A]);
      await revealOldDelete(stage, watch, () => stage.reach("over"));
    }),
  },
] as const satisfies readonly Schedule[];
