import { describe, expect, test } from "bun:test";
import {
  BACKLOG_BATCHES,
  BACKLOG_BATCHES_MAX,
  FSYNC_STALLED_MS,
} from "../../../../src/core/base/limits.ts";
import { type Disk, DiskFullError } from "../../../../src/env/disk.ts";
import type { StoreOptions } from "../../../../src/storage/store-options.ts";
import { SimDisk } from "../../../simulation/sim-disk.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { FailStop, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();

/** A store whose fsyncs end when the test says so. */
function slowStore(
  options: Partial<StoreOptions> = {},
  changes: Partial<Disk> = {},
  checkpointCommits = Number.POSITIVE_INFINITY,
) {
  const disk = new SimDisk();
  disk.checkpointCommits = checkpointCommits;
  const running: (() => void)[] = [];
  const counts = { blocked: 0 };
  const handle = disk.open({
    after: (done) => running.push(done),
    block: () => counts.blocked++,
  });
  const bench = storeOver(
    hasher,
    Object.defineProperties(handle, Object.getOwnPropertyDescriptors(changes)),
    options,
  );
  while (bench.clock.endTurn() > 0);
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
  /** Leaves the log without a place for another commit, and a transaction open. */
  const fillLog = (): void => {
    for (const key of ["a", "b", "c", "d"]) {
      bench.write(key, key);
      bench.store.commitNow();
    }
  };
  const drain = (): void => {
    for (bench.clock.endTurn(); running.length > 0; bench.clock.endTurn()) endFsync();
  };
  return { ...bench, disk, handle, running, counts, endFsync, commit, fillLog, drain };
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

test.each([0, 1])("afterCommit ends with the open transaction, of which %d fail", async (full) => {
  const { store, commit, write, disk } = slowStore();
  const committed = commit("a");
  const open = write("b", "b");
  const ends = [committed, open].map(store.afterCommit);
  await ends[0];
  expect(await stateOf(ends[1] as Promise<void>)).toBe("waiting");
  disk.fullCommits = full;
  store.commitNow();
  await Promise.all(ends);
  expect([store.isRolledBack(open), store.isDurable(open)]).toEqual([full === 1, false]);
});

describe("a meta change", () => {
  const ONE = Uint8Array.of(1);

  test("is committed at once, and waited for until an fsync covers it", () => {
    const { store, commit, counts, disk, clock, endFsync } = slowStore();
    commit("a");
    expect(store.meta.whenDurable(1_000)).toBeNull();
    store.meta.set("promise", ONE);
    endFsync();
    expect([disk.syncing, disk.durableMeta("promise")]).toEqual([1, undefined]);
    expect(store.meta.whenDurable(1_000)).not.toBeNull();
    clock.endTurn();
    endFsync();
    expect(store.meta.whenDurable(1_000)).toBeNull();
    expect([disk.durableMeta("promise"), counts.blocked]).toEqual([ONE, 0]);
  });

  test("joins the open transaction if the log has no place, and is waited for too", () => {
    const { store, fillLog, drain, counts, disk, endFsync } = slowStore();
    fillLog();
    store.meta.set("promise", ONE);
    endFsync();
    expect(store.meta.whenDurable(1_000)).not.toBeNull();
    drain();
    expect(store.meta.whenDurable(1_000)).toBeNull();
    expect([disk.durableMeta("promise"), counts.blocked]).toEqual([ONE, 0]);
  });

  test("that a full disk rolls back stays visible, and is part of the next commit", () => {
    const { store, fillLog, drain, commit, disk } = slowStore();
    store.meta.set("p/old", ONE);
    drain();
    fillLog();
    store.meta.set("p/new", ONE);
    store.meta.delete("p/old");
    disk.fullCommits = 1;
    drain();
    const stored = () => ["p/new", "p/old"].map((name) => disk.durableMeta(name));
    expect(stored()).toEqual([undefined, ONE]);
    expect([store.meta.get("p/new"), store.meta.get("p/old")]).toEqual([ONE, undefined]);
    expect(store.meta.names("p/")).toEqual(["p/new"]);
    expect(store.meta.whenDurable(1_000)).not.toBeNull();
    commit("later");
    drain();
    expect([stored(), store.meta.whenDurable(1_000)]).toEqual([[ONE, undefined], null]);
  });
});

test("a removal waits for a place in the log, without blocking", async () => {
  const { store, fillLog, counts, endFsync } = slowStore();
  fillLog();
  const removed = store.whenMayCommit(() =>
    store.remove([], new Map([["horizon", Uint8Array.of(1)]])),
  );
  expect([store.mayCommit, store.meta.get("horizon")]).toEqual([false, undefined]);
  endFsync();
  store.commitNow();
  endFsync();
  await removed;
  expect([store.meta.get("horizon"), counts.blocked]).toEqual([Uint8Array.of(1), 0]);
});

test("on a full disk a commit may block behind an fsync, but not behind one that is stalled", () => {
  const { store, fillLog, disk, clock } = slowStore();
  fillLog();
  disk.isTight = true;
  expect(store.mayCommit).toBe(true);
  clock.nowMs += FSYNC_STALLED_MS + 1;
  expect(store.mayCommit).toBe(false);
});

test("no free pages are released while an fsync is under way", () => {
  let steps = 0;
  const { store, commit, endFsync } = slowStore({}, { tidy: () => ++steps < 0 });
  commit("a");
  store.tidy(8);
  expect(steps).toBe(0);
  endFsync();
  store.tidy(8);
  expect(steps).toBe(1);
});

test("a checkpoint that is due waits for the fsync, and the next fsync waits for the checkpoint", () => {
  const { store, commit, running, counts, clock, endFsync } = slowStore({}, {}, 2);
  commit("a");
  const sequence = commit("b");
  while (clock.endTurn() > 0);
  expect(counts.blocked).toBe(0);
  endFsync();
  store.commitNow();
  expect(running.length).toBe(0);
  while (clock.endTurn() > 0);
  expect(counts.blocked).toBe(1);
  endFsync();
  expect(store.isDurable(sequence)).toBe(true);
});

test("a meta row that may wait blocks nothing", () => {
  const { store, clock, counts, disk, endFsync } = slowStore();
  store.setMetaSoon("seen", Uint8Array.of(1));
  clock.endTurn();
  endFsync();
  expect([counts.blocked, disk.image().meta.get("seen")]).toEqual([0, Uint8Array.of(1)]);
});

test("a fourth commit waits for an fsync, because a start would take more torn ones for damage", () => {
  const { store, write, counts, disk } = slowStore();
  const seen = ["a", "b", "c", "d"].map((key) => {
    write(key, key);
    return [store.commitNow(), disk.syncing];
  });
  expect(seen).toEqual([
    [true, 1],
    [true, 2],
    [true, 3],
    [false, 3],
  ]);
  expect(counts.blocked).toBe(0);
});

test("writes that outrun the disk are reported as a backlog, and during a stall as a flood", () => {
  const { store, write, counts, clock, drain } = slowStore({ maxBatchRecords: 2 });
  let writes = 0;
  const isBacklogged = (): boolean => store.isBacklogged;
  while (!isBacklogged()) write(`k${writes++}`, "v");
  expect(writes).toBe(2 * BACKLOG_BATCHES);
  // Two batches are committed.
  while (writes < 2 * (2 + BACKLOG_BATCHES_MAX) - 1) write(`k${writes++}`, "v");
  clock.nowMs += FSYNC_STALLED_MS + 1;
  expect(store.isFlooded).toBe(false);
  write("last", "v");
  expect(store.isFlooded).toBe(true);
  drain();
  expect([store.isBacklogged, store.isFlooded, counts.blocked]).toEqual([false, false, 0]);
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
    expect(() => store.syncNow()).toThrow(FailStop);
    expect(store.isDurable(sequence)).toBe(false);
  });
});

test("the time of each fsync is reported, and the age of one that hangs", () => {
  const times: number[] = [];
  const { store, commit, clock, endFsync } = slowStore({ onSync: (ms) => times.push(ms) });
  times.length = 0;
  commit("k");
  clock.nowMs += 70;
  expect(store.syncPendingMs).toBe(70);
  endFsync(30);
  expect([times, store.syncPendingMs, store.counters.commitMs]).toEqual([[100], 0, 100]);
});

describe("the longest checkpoint under a bulk load", () => {
  /** Each commit adds a quarter of the size that is due. A checkpoint of that size takes `pagesMs` for its pages. */
  function longest(
    fsyncMs: number,
    pagesMs: number,
    fixedMs = 3 * fsyncMs,
  ): { size: number; ms: number } {
    let size = 0;
    let most = { size, ms: 0 };
    const { commit, clock, endFsync } = slowStore(
      {},
      {
        get logSize() {
          return size;
        },
        get maintenanceDue() {
          return size >= 1;
        },
        get mayDeferMaintenance() {
          return size < 8;
        },
        maintain() {
          const ms = fixedMs + size * pagesMs;
          if (ms > most.ms) most = { size, ms };
          clock.nowMs += ms;
          size = 0;
        },
      },
    );
    for (let i = 0; i < 600; i++) {
      commit("k");
      size += 0.25;
      endFsync(fsyncMs);
      while (clock.endTurn() > 0);
    }
    return most;
  }

  test("stays short on a disk that writes scattered pages slowly", () => {
    expect(longest(20, 150)).toEqual({ size: 1, ms: 210 });
    expect(longest(20, 24)).toEqual({ size: 2.25, ms: 114 });
  });

  test("has the whole log if its fsyncs take most of the time", () => {
    expect([longest(20, 2).size, longest(300, 50).size]).toEqual([8, 8]);
  });

  test("still grows on a slow disk whose fsyncs often take twice their estimate", () => {
    expect(longest(200, 1, 1_200).size).toBe(6);
  });
});

describe("checkpoints in 600 fsyncs", () => {
  function checkpoints(fsyncMs: number, mayDeferMaintenance: boolean): number {
    let count = 0;
    const maintain = (): void => void count++;
    const due = { maintenanceDue: true, mayDeferMaintenance, maintain };
    const { commit, clock, endFsync } = slowStore({}, due);
    while (clock.endTurn() > 0);
    // The estimate of an fsync rises slowly, and the one at the start has taken no time.
    for (let i = -200; i < 600; i++) {
      if (i === 0) count = 0;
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
