import { describe, expect, test } from "bun:test";
import { BACKLOG_BATCHES, BACKLOG_BATCHES_MAX } from "../../../src/core/base/limits.ts";
import { type Disk, DiskFullError } from "../../../src/env/disk.ts";
import type { StoreOptions } from "../../../src/storage/store-options.ts";
import { SimDisk } from "../../simulation/sim-disk.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { FailStop, storeOver } from "../../support/store-bench.ts";

const hasher = await createTestHasher();

/** A store whose fsyncs end when the test says so. */
function slowStore(options: Partial<StoreOptions> = {}, changes: Partial<Disk> = {}) {
  const disk = new SimDisk();
  const running: (() => void)[] = [];
  const counts = { blocked: 0 };
  const handle = disk.open({
    after: (done) => running.push(done),
    block: () => counts.blocked++,
  });
  const bench = storeOver(hasher, Object.assign(handle, changes), options);
  counts.blocked = 0;
  const endFsync = (tookMs = 0): void => {
    expect(running.length).toBe(1);
    bench.clock.nowMs += tookMs;
    running.shift()?.();
  };
  /** Writes a row, and ends the turn. */
  const commit = (key: string): number => {
    const sequence = bench.write(key, key);
    bench.clock.endTurn();
    return sequence;
  };
  return { ...bench, disk, handle, running, counts, endFsync, commit };
}

async function stateOf(promise: Promise<void>): Promise<string> {
  const settled = promise.then(
    () => "durable",
    (error: unknown) => (error instanceof DiskFullError ? "full" : String(error)),
  );
  return Promise.race([settled, Promise.resolve().then(() => "waiting")]);
}

describe("a write", () => {
  test("is open, then committed, and durable only when its fsync has ended", async () => {
    const { store, write, clock, endFsync, counts } = slowStore();
    const sequence = write("k", "v");
    const early = store.whenDurable(sequence);
    expect([store.isOpen(sequence), store.isDurable(sequence)]).toEqual([true, false]);
    clock.endTurn();
    const late = store.whenDurable(sequence);
    expect([store.isOpen(sequence), store.isDurable(sequence)]).toEqual([false, false]);
    expect([await stateOf(early), await stateOf(late)]).toEqual(["waiting", "waiting"]);
    expect(store.lastDurable()).toBe(0);
    endFsync();
    expect([await stateOf(early), await stateOf(late)]).toEqual(["durable", "durable"]);
    expect([store.lastDurable(), counts.blocked]).toEqual([sequence, 0]);
  });

  test("during an fsync is not covered by it, and shares the next one with all others", () => {
    const { store, commit, clock, endFsync, disk } = slowStore();
    const { commits } = disk;
    const sequences = ["a", "b", "c"].map(commit);
    endFsync();
    expect(sequences.map(store.isDurable)).toEqual([true, false, false]);
    clock.endTurn();
    endFsync();
    expect(sequences.map(store.isDurable)).toEqual([true, true, true]);
    expect(disk.commits - commits).toBe(2);
  });

  test("that was committed during an fsync is not covered by it either", () => {
    const { store, commit, clock, endFsync } = slowStore();
    commit("a");
    const sequence = commit("b");
    store.commitNow();
    endFsync();
    expect(store.isDurable(sequence)).toBe(false);
    clock.endTurn();
    endFsync();
    expect(store.isDurable(sequence)).toBe(true);
  });

  test("may be sent at the end of its turn, although an fsync keeps its transaction open", async () => {
    const { store, commit, write, clock } = slowStore();
    commit("a");
    const sequence = write("b", "b");
    const ahead = store.beforeCommit();
    clock.endTurn();
    await ahead;
    expect(store.isOpen(sequence)).toBe(true);
  });
});

test("a full disk takes back the open transaction, and not the commit that is being synced", async () => {
  const { store, commit, write, values, disk, endFsync } = slowStore();
  const committed = commit("k");
  const open = write("k", "lost");
  const waiting = [committed, open].map(store.whenDurable);
  disk.fullCommits = 1;
  store.commitNow();
  expect(await Promise.all(waiting.map(stateOf))).toEqual(["waiting", "full"]);
  expect([values("k"), store.lastSequence()]).toEqual([["k"], committed]);
  endFsync();
  expect([store.isDurable(committed), store.isDurable(open)]).toEqual([true, false]);
});

test("a meta row is durable at once with one fsync, and so is every earlier write", () => {
  const { store, commit, counts, disk } = slowStore();
  const sequences = ["a", "b"].map(commit);
  store.meta.set("promise", Uint8Array.of(1));
  expect(sequences.map(store.isDurable)).toEqual([true, true]);
  expect([counts.blocked, disk.syncing]).toEqual([1, 0]);
});

test("a meta row that may wait blocks nothing", () => {
  const { store, clock, counts, disk, endFsync } = slowStore();
  store.setMetaSoon("seen", Uint8Array.of(1));
  clock.endTurn();
  endFsync();
  expect([counts.blocked, disk.image().meta.get("seen")]).toEqual([0, Uint8Array.of(1)]);
});

test("a third commit waits for the disk, because a start would take more torn ones for damage", () => {
  const { store, write, counts, disk } = slowStore();
  const seen = ["a", "b", "c"].map((key) => {
    write(key, key);
    store.commitNow();
    return [disk.syncing, counts.blocked];
  });
  expect(seen).toEqual([
    [1, 0],
    [2, 0],
    [1, 1],
  ]);
});

test("writes that outrun the disk are first reported, and then stopped", () => {
  const { store, write, counts, clock, endFsync } = slowStore({ maxBatchRecords: 2 });
  let writes = 0;
  const isBacklogged = (): boolean => store.isBacklogged;
  while (!isBacklogged()) write(`k${writes++}`, "v");
  expect([writes, counts.blocked]).toEqual([2 * BACKLOG_BATCHES, 0]);
  while (counts.blocked === 0) write(`k${writes++}`, "v");
  // Two batches are committed.
  expect(writes).toBe(2 * (2 + BACKLOG_BATCHES_MAX));
  endFsync();
  clock.endTurn();
  endFsync();
  expect(store.isBacklogged).toBe(false);
});

test("closing makes everything durable", async () => {
  const { store, commit } = slowStore();
  const waiting = ["a", "b"].map(commit).map(store.whenDurable);
  store.close();
  expect(await Promise.all(waiting.map(stateOf))).toEqual(["durable", "durable"]);
});

describe("a failed fsync", () => {
  function failed() {
    const bench = slowStore();
    let syncs = 0;
    Object.assign(bench.handle.background ?? {}, {
      sync: (done: (error: unknown) => void) => {
        syncs++;
        bench.running.push(() => done(new Error("EIO")));
      },
    });
    const sequence = bench.commit("k");
    bench.endFsync();
    return { ...bench, sequence, syncs: () => syncs };
  }

  test("ends the process, and is not retried", () => {
    const { store, clock, sequence, syncs } = failed();
    store.commitNow();
    expect(() => clock.endTurn()).toThrow(FailStop);
    expect([store.isDurable(sequence), syncs()]).toEqual([false, 1]);
  });

  test("is not hidden by a later one that succeeds", () => {
    const { store, sequence } = failed();
    expect(() => store.meta.set("promise", Uint8Array.of(1))).toThrow(FailStop);
    expect(store.isDurable(sequence)).toBe(false);
  });
});

test("the time of each fsync is reported, and the age of one that hangs", () => {
  const times: number[] = [];
  const { store, commit, clock, endFsync } = slowStore({ onSync: (ms) => times.push(ms) });
  commit("k");
  clock.nowMs += 70;
  expect(store.syncPendingMs).toBe(70);
  endFsync(30);
  expect([times, store.syncPendingMs, store.counters.commitMs]).toEqual([[100], 0, 100]);
});

describe("checkpoints in 600 fsyncs", () => {
  function checkpoints(fsyncMs: number, mayDeferMaintenance: boolean): number {
    let count = 0;
    const maintain = (): void => void count++;
    const due = { maintenanceDue: true, mayDeferMaintenance, maintain };
    const { commit, clock, endFsync } = slowStore({}, due);
    while (clock.endTurn() > 0);
    count = 0;
    for (let i = 0; i < 600; i++) {
      commit("k");
      endFsync(fsyncMs);
      while (clock.endTurn() > 0);
    }
    return count;
  }

  test("block for a twentieth of the time, at three fsyncs each", () => {
    expect([checkpoints(20, true), checkpoints(300, true)]).toEqual([10, 10]);
  });

  test("are not put off when the log is at its limit", () => {
    expect(checkpoints(20, false)).toBe(600);
  });
});
