import { beforeEach, describe, expect, test } from "bun:test";
import { bytesFromByteString } from "../../../src/core/base/bytes.ts";
import { actorIdFromBytes } from "../../../src/core/base/ids.ts";
import { type Disk, DiskFullError, type DiskRow } from "../../../src/env/disk.ts";
import { SqliteError } from "../../../src/env/sqlite.ts";
import { ACTOR_META, DATABASE_META } from "../../../src/storage/contract/meta-names.ts";
import { SimDisk, type SimDiskHandle } from "../../simulation/sim-disk.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { FailStop, recordOf, type StoreBench, storeOver } from "../../support/store-bench.ts";

const hasher = await createTestHasher();
let disk: SimDisk;
let bench: StoreBench;

beforeEach(() => {
  disk = new SimDisk();
  bench = storeOver(hasher, disk.open());
});

function restart(): void {
  disk.crash();
  bench = storeOver(hasher, disk.open());
}

/** The disk with some of its methods replaced. */
function altered(inner: SimDiskHandle, changes: Partial<Disk>): Disk {
  return { ...inner, ...changes };
}

test("a peek shows what a read would, and brings nothing into the cache", () => {
  bench.write("k", "v");
  bench.clock.endTurn();
  restart();
  const peeked = bench.store.peek(bench.key("k"));
  expect(bench.store.counters.cachedRecords).toBe(0);
  expect(peeked.state).toBe("record");
  expect(peeked).toEqual(bench.store.read(bench.key("k")) as typeof peeked);
  expect(bench.store.counters.cachedRecords).toBe(1);
});

describe("group commit", () => {
  test("a write is seen at once and durable when the turn ends", async () => {
    const sequence = bench.write("k", "v");
    expect(bench.values("k")).toEqual(["v"]);
    expect(bench.store.isDurable(sequence)).toBe(false);
    let told = false;
    const waiting = bench.store.whenDurable(sequence).then(() => {
      told = true;
    });
    await Promise.resolve();
    expect(told).toBe(false);
    bench.clock.endTurn();
    await waiting;
    expect(bench.store.isDurable(sequence)).toBe(true);
  });

  test("the writes of one turn share one commit and one promise", () => {
    const before = disk.commits;
    const sequences = ["a", "b", "c"].map((key) => bench.write(key, "v"));
    expect(sequences).toEqual([1, 2, 3]);
    const promises = new Set(sequences.map((sequence) => bench.store.whenDurable(sequence)));
    expect(promises.size).toBe(1);
    bench.clock.endTurn();
    expect(disk.commits).toBe(before + 1);
    expect(bench.store.counters.rowsWritten).toBe(3);
  });

  test("a turn without writes commits nothing", () => {
    const before = disk.commits;
    bench.values("k");
    expect(bench.clock.endTurn()).toBe(0);
    expect(disk.commits).toBe(before);
  });

  test("a crash before the end of the turn loses the whole batch", () => {
    bench.write("k", "old");
    bench.clock.endTurn();
    bench.write("k", "new");
    bench.write("l", "new");
    restart();
    expect(bench.values("k")).toEqual(["old"]);
    expect(bench.values("l")).toBe("absent");
    expect(bench.store.usage().rows).toBe(1);
  });

  test("a batch that grows too large is committed early, by records or by bytes", () => {
    restartWith({ maxBatchRecords: 3 });
    const first = ["a", "b", "c"].map((key) => bench.write(key, "v"));
    expect(first.every((sequence) => bench.store.isDurable(sequence))).toBe(true);
    const fourth = bench.write("d", "v");
    expect(bench.store.isDurable(fourth)).toBe(false);
    bench.clock.endTurn();
    expect(bench.store.isDurable(fourth)).toBe(true);
    restartWith({ maxBatchBytes: 1000 });
    const large = bench.write("e", "v".repeat(1000));
    expect(bench.store.isDurable(large)).toBe(true);
  });

  test("waiting for a read's sequence waits for the commit that it depends on", async () => {
    bench.write("k", "v");
    const found = bench.store.read(bench.key("k"));
    expect(bench.store.isDurable(found.sequence)).toBe(false);
    const scanned = bench.store.scan(all());
    expect(bench.store.isDurable(scanned.sequence)).toBe(false);
    bench.clock.endTurn();
    await bench.store.whenDurable(found.sequence);
    expect(bench.store.isDurable(scanned.sequence)).toBe(true);
  });

  test("absence is durable: no row is deleted in an open batch", () => {
    bench.write("k", "v");
    expect(bench.store.isDurable(bench.store.read(bench.key("absent")).sequence)).toBe(true);
  });

  test("close commits the open batch", () => {
    bench.write("k", "v");
    bench.store.close();
    bench.store.close();
    bench.clock.endTurn();
    bench = storeOver(hasher, disk.open());
    expect(bench.values("k")).toEqual(["v"]);
  });

  test("a checkpoint waits until the commit's responses have left", () => {
    const events: string[] = [];
    const handle = reopened();
    const inner = altered(handle, {
      commit: () => {
        handle.commit();
        events.push("commit");
      },
      maintain: () => void events.push("maintain"),
    });
    Object.defineProperty(inner, "maintenanceDue", { get: () => events.at(-1) === "commit" });
    bench = storeOver(hasher, inner);
    events.length = 0;
    bench.write("k", "v");
    bench.clock.endTurn();
    expect(events).toEqual(["commit"]);
    bench.write("l", "v");
    bench.clock.endTurn();
    expect(events).toEqual(["commit", "commit", "maintain"]);
  });

  test("every kind of commit schedules a checkpoint, and so does a long log at open", () => {
    let moves = 0;
    const inner = altered(reopened(), { maintenanceDue: true, maintain: () => void moves++ });
    bench = storeOver(hasher, inner);
    const key = bench.key("k");
    const sequence = bench.write("k", "v");
    const ways: Record<string, () => void> = {
      "the open": () => undefined,
      "a small value": () => bench.store.meta.set("a", new Uint8Array(1)),
      "a small value that goes": () => bench.store.meta.delete("a"),
      "rows that go": () => expect(bench.store.remove([{ key, sequence }])).toEqual([true]),
      "a new name": () => bench.store.renewActor(),
    };
    for (const [way, commit] of Object.entries(ways)) {
      moves = 0;
      commit();
      for (let turn = 0; turn < 3; turn++) bench.clock.endTurn();
      expect([way, moves]).toEqual([way, 1]);
    }
  });

  test("a checkpoint does not wait for the end of a turn with many commits", () => {
    let moves = 0;
    const inner = altered(reopened(), { maintenanceDue: true, maintain: () => void moves++ });
    bench = storeOver(hasher, inner, { maxBatchRecords: 2 });
    for (let i = 0; i < 6; i++) bench.write(`k${i}`, "v");
    expect(moves).toBe(3);
  });
});

describe("a full disk", () => {
  test("rolls back the whole batch, in the cache too, and rejects all waiters", async () => {
    bench.write("k", "old");
    bench.clock.endTurn();
    const sequences = [bench.write("k", "new"), bench.write("l", "new")];
    expect(bench.values("k")).toEqual(["new"]);
    const waiting = sequences.map((sequence) => outcome(bench.store.whenDurable(sequence)));
    disk.fullCommits = 1;
    bench.clock.endTurn();
    expect(await Promise.all(waiting)).toEqual(["DiskFullError", "DiskFullError"]);
    expect(bench.values("k")).toEqual(["old"]);
    expect(bench.values("l")).toBe("absent");
    expect(bench.store.usage().rows).toBe(1);
  });

  test("leaves a durable last sequence, so that waiting for it succeeds", async () => {
    const kept = bench.write("k", "old");
    bench.clock.endTurn();
    const lost = bench.write("k", "new");
    expect(bench.store.lastSequence()).toBe(lost);
    disk.fullCommits = 1;
    bench.clock.endTurn();
    expect(bench.store.lastSequence()).toBe(kept);
    expect(await outcome(bench.store.whenDurable(bench.store.lastSequence()))).toBe("done");
    // A commit without rows makes nothing of it durable.
    bench.store.meta.set("m", new Uint8Array(1));
    bench.clock.endTurn();
    expect(bench.store.lastSequence()).toBe(kept);
    expect(await outcome(bench.store.whenDurable(bench.store.lastSequence()))).toBe("done");
    expect(bench.write("k", "newer")).toBe(lost + 1);
  });

  test("leaves its sequences undurable forever, whatever is committed later", async () => {
    disk.fullCommits = 2;
    const lost = [bench.write("a", "v")];
    bench.clock.endTurn();
    lost.push(bench.write("a", "v"), bench.write("b", "v"));
    bench.clock.endTurn();
    const kept = bench.write("c", "v");
    bench.clock.endTurn();
    disk.fullCommits = 1;
    lost.push(bench.write("d", "v"));
    bench.clock.endTurn();
    const last = bench.write("e", "v");
    bench.clock.endTurn();
    for (const sequence of lost) {
      expect(bench.store.isDurable(sequence)).toBe(false);
      expect(await outcome(bench.store.whenDurable(sequence))).toBe("DiskFullError");
    }
    for (const sequence of [kept, last]) {
      expect(bench.store.isDurable(sequence)).toBe(true);
      expect(await outcome(bench.store.whenDurable(sequence))).toBe("done");
    }
    expect(new Set([...lost, kept, last]).size).toBe(lost.length + 2);
  });

  test("found by a write is thrown to its caller and rolls back the batch", async () => {
    const inner = reopened();
    let full = false;
    bench = storeOver(
      hasher,
      altered(inner, {
        put: (row: DiskRow) => {
          if (full) throw new DiskFullError("full");
          inner.put(row);
        },
      }),
    );
    const first = outcome(bench.store.whenDurable(bench.write("a", "v")));
    full = true;
    expect(() => bench.write("b", "v")).toThrow(DiskFullError);
    expect(await first).toBe("DiskFullError");
    full = false;
    bench.write("c", "v");
    bench.clock.endTurn();
    expect(["a", "b", "c"].map((key) => bench.values(key))).toEqual(["absent", "absent", ["v"]]);
  });

  // The disk had nothing better to read again.
  test("keeps the cached copy of a corrupt row, whichever write replaced it", () => {
    const inner = reopened();
    let full = false;
    const put: Disk["put"] = (row, replaced) => {
      if (full) throw new DiskFullError("full");
      inner.put(row, replaced);
    };
    bench = storeOver(hasher, altered(inner, { put }));
    const sequence = bench.write("k", "good");
    bench.clock.endTurn();
    disk.forget(1, bench.key("k").bytes);
    const replacements = [
      () => bench.store.checkRow(bench.key("k")),
      () => bench.write("k", "new"),
      () => bench.store.remove([{ key: bench.key("k"), sequence }]),
    ];
    for (const replace of replacements) {
      disk.fullCommits = 1;
      try {
        replace();
        replace();
      } catch (error) {
        expect(error).toBeInstanceOf(DiskFullError);
      }
      bench.clock.endTurn();
      expect(bench.values("k")).toEqual(["good"]);
    }
    full = true;
    for (const replace of replacements.slice(0, 2)) {
      expect(replace).toThrow(DiskFullError);
      expect(bench.values("k")).toEqual(["good"]);
    }
    full = false;
    expect(bench.store.checkRow(bench.key("k"))).toBe("healed");
    bench.clock.endTurn();
    restart();
    expect(bench.values("k")).toEqual(["good"]);
  });

  test("that nobody waits for is no unhandled rejection", async () => {
    void bench.store.whenDurable(bench.write("a", "v"));
    disk.fullCommits = 1;
    bench.clock.endTurn();
    await new Promise((resolve) => setImmediate(resolve));
    expect(bench.values("a")).toBe("absent");
  });
});

test("any other failure of a write ends the process without a response", async () => {
  for (const broken of ["commit", "put", "begin"] as const) {
    const inner = reopened();
    const fail = (): never => {
      throw new SqliteError("io", "disk I/O error");
    };
    let on = false;
    const disk = altered(inner, {
      [broken]: (...given: never[]) =>
        on ? fail() : (inner[broken] as (...all: never[]) => void)(...given),
    });
    bench = storeOver(hasher, disk);
    on = true;
    let answered = false;
    const act = (): void => {
      void bench.store.whenDurable(bench.write("k", "v")).finally(() => {
        answered = true;
      });
      bench.clock.endTurn();
    };
    expect(act).toThrow(FailStop);
    await Promise.resolve();
    expect(answered).toBe(false);
  }
});

describe("a corrupt row", () => {
  function rot(key: string, change: (row: DiskRow) => DiskRow): void {
    bench.store.close();
    const handle = disk.open();
    const row = handle.get(1, bench.key(key).bytes);
    if (row === undefined) throw new Error(`Cannot rot ${key}: absent`);
    handle.begin();
    const rotten = change(row);
    handle.delete(1, rotten.key);
    handle.put(rotten);
    handle.commit();
    handle.close();
    bench = storeOver(hasher, disk.open());
  }
  const flipped = (bytes: Uint8Array, at: number): Uint8Array =>
    bytes.map((byte, i) => (i === at ? byte ^ 1 : byte));

  beforeEach(() => {
    bench.write("k", "value");
    bench.clock.endTurn();
  });

  const damages: readonly (readonly [string, (row: DiskRow) => DiskRow])[] = [
    ["in its head", (row) => ({ ...row, head: flipped(row.head, 5) })],
    ["in a value", (row) => ({ ...row, body: flipped(row.body, 0) })],
    ["by losing a value's end", (row) => ({ ...row, body: row.body.subarray(1) })],
    ["in its checksum", (row) => ({ ...row, headSum: flipped(row.headSum, 7) })],
    [
      "in what it minted",
      (row) => ({ ...row, minted: row.minted && { ...row.minted, counter: 0 } }),
    ],
    ["by forgetting what it minted", (row) => ({ ...row, minted: null })],
    ["in its place", (row) => ({ ...row, position: row.position + 1 })],
    ["in its sequence", (row) => ({ ...row, sequence: row.sequence + 1 })],
  ];
  for (const [where, change] of damages) {
    test(`${where} is unknown, not absent and not served`, () => {
      rot("k", change);
      expect(bench.values("k")).toBe("unknown");
      expect(bench.store.counters.unknownReads).toBe(1);
    });
  }

  test("into another key's row is unknown", () => {
    rot("k", (row) => ({ ...row, key: bench.key("j").bytes }));
    expect(bench.values("j")).toBe("unknown");
    expect(bench.values("k")).toEqual(["value"]);
  });

  test("is logged once, is never cached, and heals when it is written", () => {
    bench.store.close();
    disk.forget(1, bench.key("k").bytes);
    bench = storeOver(hasher, disk.open());
    expect([bench.values("k"), bench.values("k")]).toEqual(["unknown", "unknown"]);
    expect(bench.logger.lines.filter((line) => line.event === "row-damaged").length).toBe(1);
    expect(bench.store.counters).toMatchObject({ cacheHits: 0, unknownReads: 2, cachedRecords: 0 });
    bench.write("k", "healed");
    bench.clock.endTurn();
    restart();
    expect(bench.values("k")).toEqual(["healed"]);
  });

  test("is reported by a scan, not skipped", () => {
    bench.write("j", "v");
    bench.write("l", "v");
    bench.clock.endTurn();
    disk.forget(1, bench.key("k").bytes);
    const { rows } = bench.store.scan(all());
    expect(rows.map((row) => row.state)).toEqual(["record", "unknown", "record"]);
    expect(rows[1]?.keyBytes).toEqual(bench.key("k").bytes);
  });

  test("so that SQLite cannot read it is unknown; a bug of ours is not", () => {
    let error: Error = new SqliteError("corrupt", "malformed");
    const inner = reopened();
    const broken = altered(inner, {
      get: () => {
        throw error;
      },
    });
    bench = storeOver(hasher, broken);
    expect(bench.values("k")).toBe("unknown");
    error = new SqliteError("io", "disk I/O error");
    expect(bench.values("k")).toBe("unknown");
    error = new SqliteError("other", "no such column");
    expect(() => bench.values("k")).toThrow(FailStop);
  });
});

describe("the cache", () => {
  test("gives the same object again, and an equal one from the disk", () => {
    bench.write("k", "v");
    bench.clock.endTurn();
    const first = bench.store.read(bench.key("k"));
    expect(bench.store.read(bench.key("k"))).toBe(first);
    restart();
    const second = bench.store.read(bench.key("k"));
    expect(second).not.toBe(first);
    expect(second).toEqual(first);
    expect(bench.store.read(bench.key("k"))).toBe(second);
    expect(bench.store.counters).toMatchObject({ cacheHits: 1, cacheMisses: 1 });
  });

  test("keeps within its bytes, and loses nothing by it", () => {
    restartWith({ cacheBytes: 20_000 });
    for (let i = 0; i < 200; i++) bench.write(`k${i}`, `value ${i}`);
    bench.clock.endTurn();
    expect(bench.store.counters.cachedBytes).toBeLessThanOrEqual(20_000);
    expect(bench.store.counters.cachedRecords).toBeLessThan(100);
    for (let i = 0; i < 200; i++) expect(bench.values(`k${i}`)).toEqual([`value ${i}`]);
  });

  test("drops the old copy of a record that has become too large to keep", () => {
    restartWith({ cacheBytes: 20_000 });
    bench.write("k", "small");
    bench.write("k", "v".repeat(10_000));
    expect(bench.values("k")).toEqual(["v".repeat(10_000)]);
    expect(bench.store.counters.cachedRecords).toBe(0);
  });

  test("a row evicted from the cache within its batch is still seen", () => {
    restartWith({ cacheBytes: 4000 });
    for (let i = 0; i < 50; i++) bench.write(`k${i}`, `value ${i}`);
    expect(bench.values("k0")).toEqual(["value 0"]);
    expect(bench.store.isDurable(bench.store.read(bench.key("k0")).sequence)).toBe(false);
  });
});

describe("writes of a large batch", () => {
  test("are all durable only if no part of the batch was rolled back", async () => {
    disk = new SimDisk();
    bench = storeOver(hasher, disk.open(), { maxBatchRecords: 1 });
    disk.fullCommits = 1;
    const sequences = ["a", "b", "c"].map((key) => bench.write(key, "v"));
    bench.clock.endTurn();
    await bench.store.whenDurable(sequences[2] as number);
    await expect(bench.store.whenAllDurable(sequences)).rejects.toThrow(DiskFullError);
    await bench.store.whenAllDurable(sequences.slice(1));
    await bench.store.whenAllDurable([]);
    expect(bench.values("a")).toBe("absent");
  });
});

describe("a row that is sent before its commit", () => {
  const note = () => {
    const found = bench.store.read(bench.key("k"));
    return found.state === "record" ? found.minted : null;
  };

  test("is open until then, and its senders are woken in time", async () => {
    const sequence = bench.write("k", "v");
    const told: boolean[] = [];
    void bench.store.beforeCommit().then(() => told.push(bench.store.isOpen(sequence)));
    bench.clock.endTurn();
    await Promise.resolve();
    expect(told).toEqual([true]);
    bench.clock.endTurn();
    expect([bench.store.isOpen(sequence), bench.store.isDurable(sequence)]).toEqual([false, true]);
  });

  // Others may have the dot: a second value under it would hide one of the two.
  test("ends its epoch when the disk is full", async () => {
    bench.store.takeEpoch();
    bench.write("k", "v");
    bench.clock.endTurn();
    expect(bench.store.mayCountOn(note())).toBe(true);
    bench.write("k", "w");
    disk.fullCommits = 1;
    const ahead = bench.store.beforeCommit();
    bench.clock.endTurn();
    await ahead;
    bench.clock.endTurn();
    expect(bench.values("k")).toEqual(["v"]);
    expect(bench.store.mayCountOn(note())).toBe(false);
  });
});

describe("the two ids of a database", () => {
  test("dots are minted under one that no other start has, nor a start of any copy", () => {
    const before = disk.image();
    const seen = new Set([bench.store.actorId]);
    for (let start = 1; start < 5; start++) {
      expect([bench.store.takeEpoch(), bench.store.takeEpoch()]).toEqual([1, 2]);
      disk.crash();
      if (start % 2 === 0) disk.putBack(before);
      bench = storeOver(hasher, disk.open());
      seen.add(bench.store.actorId);
      expect(seen.size).toBe(start + 1);
    }
  });

  test("peers know it by one that lasts until rows may be missing", () => {
    const { databaseId } = bench.store;
    restart();
    expect(bench.store.databaseId).toBe(databaseId);
    bench.store.renewActor();
    const renewed = bench.store.databaseId;
    expect(renewed).not.toBe(databaseId);
    restart();
    expect(bench.store.databaseId).toBe(renewed);
    bench.store.close();
    disk.lose();
    bench = storeOver(hasher, disk.open());
    expect([databaseId, renewed]).not.toContain(bench.store.databaseId);
  });

  // Version 0.1.0 minted under the stored one, from the end of its epochs.
  test("nothing is minted under the stored one, and its epoch end never decreases", () => {
    const { databaseId, epochEnd } = bench.store;
    bench.store.countStart();
    restart();
    expect(bench.store.epochEnd).toBe(epochEnd + 1);
    expect(bench.store.actorId).not.toBe(databaseId);
    const taken = new Uint8Array(16).fill(9);
    bench.store.meta.set(DATABASE_META, bytesFromByteString(databaseId));
    bench.store.meta.set(ACTOR_META, taken);
    restart();
    expect(bench.store.databaseId).toBe(databaseId);
    expect(bench.store.actorId).not.toBe(actorIdFromBytes(taken));
  });
});

describe("meta rows", () => {
  test("are durable when set returns, and so is the batch before them", () => {
    const sequence = bench.write("k", "v");
    bench.store.meta.set("vote", new Uint8Array([7]));
    expect(bench.store.isDurable(sequence)).toBe(true);
    restart();
    expect(bench.store.meta.get("vote")).toEqual(new Uint8Array([7]));
    bench.store.meta.delete("vote");
    restart();
    expect(bench.store.meta.get("vote")).toBeUndefined();
    expect(bench.values("k")).toEqual(["v"]);
  });

  test("that find the disk full are refused, alone", () => {
    const inner = reopened();
    let full = false;
    bench = storeOver(
      hasher,
      altered(inner, {
        setMeta: (name: string, value: Uint8Array) => {
          if (full) throw new DiskFullError("full");
          inner.setMeta(name, value);
        },
      }),
    );
    const sequence = bench.write("k", "v");
    full = true;
    expect(() => bench.store.meta.set("vote", new Uint8Array([7]))).toThrow(DiskFullError);
    expect(bench.store.isDurable(sequence)).toBe(true);
    expect(bench.store.meta.get("vote")).toBeUndefined();
    full = false;
    bench.write("k", "w");
    bench.clock.endTurn();
    expect(bench.values("k")).toEqual(["w"]);
  });
});

test("a record of several siblings comes back whole", () => {
  const one = recordOf(hasher, 1, "one");
  const two = recordOf(hasher, 2, "two");
  const record = { context: two.context, siblings: [...one.siblings, ...two.siblings] };
  bench.store.write(bench.key("k"), record, null);
  bench.clock.endTurn();
  restart();
  expect(bench.store.read(bench.key("k"))).toMatchObject({ state: "record", record, minted: null });
});

function restartWith(options: Parameters<typeof storeOver>[2]): void {
  disk.crash();
  bench = storeOver(hasher, disk.open(), options);
}

function reopened(): SimDiskHandle {
  disk.crash();
  return disk.open();
}

function all(): Parameters<StoreBench["store"]["scan"]>[0] {
  return { namespace: 1, start: new Uint8Array(0), end: null, reverse: false, limit: 100 };
}

function outcome(promise: Promise<void>): Promise<string> {
  return promise.then(
    () => "done",
    (error: Error) => error.name,
  );
}
