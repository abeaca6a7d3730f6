/** Values stored in their own files, beside the rows that reference them. */
import { beforeEach, describe, expect, test } from "bun:test";
import { equalBytes } from "../../../src/core/base/bytes.ts";
import { LARGE_VALUE_BYTES, PIECE_BYTES } from "../../../src/core/base/limits.ts";
import { largeNamesIn, largeValueOf } from "../../../src/core/records/large-value.ts";
import type { CausalRecord, LargeValue } from "../../../src/core/records/version.ts";
import { DiskFullError } from "../../../src/env/disk.ts";
import type { Worker } from "../../../src/env/worker.ts";
import { DamagedValueError, type TakenValue } from "../../../src/storage/contract/large-values.ts";
import { SeededRandom } from "../../simulation/seeded-random.ts";
import { SimDisk } from "../../simulation/sim-disk.ts";
import { SimValueFiles } from "../../simulation/sim-value-files.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { recordWith } from "../../support/large-rows.ts";
import { recordOf, type StoreBench, storeOver } from "../../support/store-bench.ts";

const hasher = await createTestHasher();
const random = new SeededRandom(7);
/** Three pieces, the last one short. */
const VALUE = random.bytes(2 * PIECE_BYTES + 1_000);

let disk: SimDisk;
let files: SimValueFiles;
let bench: StoreBench;

beforeEach(() => {
  disk = new SimDisk();
  files = new SimValueFiles();
  open();
});

function open(): void {
  bench = storeOver(hasher, disk.open(), { valueFiles: files.open(), random });
}

/** kill -9. */
function kill(): void {
  disk.crash();
  files.crash();
}

function cutPower(): void {
  kill();
  files.cutPower(random);
}

async function take(key: string, value: Uint8Array = VALUE): Promise<TakenValue> {
  const writer = bench.store.values.begin(bench.key(key));
  for (let at = 0; at < value.length; at += 100_000) {
    await writer.write(value.subarray(at, at + 100_000));
  }
  return await writer.end();
}

let counter = 0;

function recordOfTaken(taken: TakenValue): CausalRecord {
  return recordWith(recordOf(hasher, ++counter, ""), taken);
}

/** As a put does it. */
async function put(key: string, value: Uint8Array = VALUE): Promise<LargeValue> {
  const taken = await take(key, value);
  bench.store.write(bench.key(key), recordOfTaken(taken), null);
  bench.clock.endTurn();
  taken.release();
  return taken.value;
}

function largeOf(key: string): LargeValue {
  const found = bench.store.read(bench.key(key));
  const [sibling] = found.state === "record" ? found.record.siblings : [];
  const large = sibling === undefined ? null : largeValueOf(sibling);
  if (large === null) throw new Error(`${key} has no large value: ${found.state}`);
  return large;
}

/** Runs several worker steps, because a full sweep only queues the files to check. */
async function sweep(): Promise<void> {
  for (let i = 0; i < 6; i++) for (const worker of bench.store.workers) await stepOf(worker);
}

/** A step may wait for the commit at the end of its turn. */
function stepOf(worker: Worker): Promise<number> {
  const step = worker.step();
  bench.clock.endTurn();
  return step;
}

async function readsBack(key: string, value: Uint8Array = VALUE): Promise<boolean> {
  return equalBytes(await bench.store.values.read(largeOf(key), 0, value.length), value);
}

describe("a large value", () => {
  test("is read back, whole and in part, also after a restart", async () => {
    await put("k");
    for (let round = 0; round < 2; round++) {
      expect(await readsBack("k")).toBe(true);
      const part = await bench.store.values.read(largeOf("k"), PIECE_BYTES - 3, 7);
      expect(part).toEqual(VALUE.slice(PIECE_BYTES - 3, PIECE_BYTES + 4));
      const end = await bench.store.values.read(largeOf("k"), VALUE.length - 2, 100);
      expect(end).toEqual(VALUE.slice(-2));
      expect(await bench.store.values.read(largeOf("k"), VALUE.length, 9)).toHaveLength(0);
      bench.store.close();
      files.crash();
      open();
    }
  });

  test.each([LARGE_VALUE_BYTES + 1, 2 * PIECE_BYTES])(
    "of %d bytes has the hash of its whole",
    async (length) => {
      const taken = await take("k", VALUE.subarray(0, length));
      expect(taken.valueBytes).toBe(length);
      expect(taken.valueHash).toEqual(hasher.hash64(VALUE.subarray(0, length)));
      bench.store.write(bench.key("k"), recordOfTaken(taken), null);
      expect(await readsBack("k", VALUE.subarray(0, length))).toBe(true);
    },
  );

  test("is counted in full, and costs the cache next to nothing", async () => {
    await put("k");
    const { bytes } = bench.store.usage();
    expect(bytes).toBeGreaterThan(VALUE.length);
    expect(bytes).toBeLessThan(VALUE.length + 200);
    expect(bench.store.counters.cachedBytes).toBeLessThan(3_000);
    bench.write("k", "short");
    bench.clock.endTurn();
    expect(bench.store.usage().bytes).toBeLessThan(200);
  });

  test("that was damaged is not given out, and its row is unknown from then on", async () => {
    const { name } = await put("k");
    files.rot(name, 300_000);
    const value = largeOf("k");
    await expect(bench.store.values.read(value, 0, VALUE.length)).rejects.toThrow(
      DamagedValueError,
    );
    expect(bench.values("k")).toBe("unknown");
    expect(bench.store.checkRow(bench.key("k"))).toBe("unknown");
    kill();
    open();
    expect(bench.values("k")).toBe("unknown");
    await put("k");
    expect(await readsBack("k")).toBe(true);
  });

  test.each(["missing", "cut off"])("whose file is %s makes its row unknown", async (how) => {
    const { name } = await put("k");
    bench.store.close();
    files.crash();
    if (how === "missing") files.lose(name);
    else files.cut(name, 1);
    open();
    expect(bench.values("k")).toBe("unknown");
  });
});

describe("unreferenced files are removed:", () => {
  test("of a value that was replaced, once that is durable", async () => {
    const old = await put("k");
    const { name } = await put("k");
    expect(files.names.toSorted()).toEqual([old.name, name].toSorted());
    await sweep();
    expect(files.names).toEqual([name]);
    expect(await readsBack("k")).toBe(true);
  });

  test("not if the overwrite is rolled back", async () => {
    const { name } = await put("k");
    disk.fullCommits = 1;
    bench.write("k", "short");
    bench.clock.endTurn();
    await sweep();
    expect(files.names).toEqual([name]);
    expect(await readsBack("k")).toBe(true);
  });

  test("not while they are being read", async () => {
    const old = await put("k");
    const release = bench.store.values.hold(old);
    bench.write("k", "short");
    await sweep();
    expect(await bench.store.values.read(old, 0, 5)).toEqual(VALUE.slice(0, 5));
    release();
    await sweep();
    expect(files.names).toEqual([]);
  });

  test("after one of them could not be removed at first", async () => {
    bench.store.close();
    files.crash();
    const opened = files.open();
    let failures = 1;
    const remove = (name: string): Promise<void> =>
      failures-- > 0 ? Promise.reject(new Error("try again")) : opened.remove(name);
    bench = storeOver(hasher, disk.open(), { valueFiles: { ...opened, remove }, random });
    for (const key of ["a", "b", "a", "b"]) await put(key);
    expect(files.names).toHaveLength(4);
    await expect(sweep()).rejects.toThrow("try again");
    await sweep();
    expect(files.names).toHaveLength(2);
  });

  test("of a put that never came", async () => {
    (await take("k")).release();
    await sweep();
    expect(files.names).toEqual([]);
  });

  test("of a removed row, and of a side row", async () => {
    const key = bench.key("k");
    await put("k");
    const side = await take("k");
    const sequence = bench.store.setSideRow(
      "hint/a",
      key,
      recordOfTaken(side),
      null,
      new Uint8Array(),
    );
    side.release();
    expect(bench.store.sideTableUsage().get("hint/a")?.bytes).toBeGreaterThan(VALUE.length);
    await sweep();
    expect(files.names).toHaveLength(2);
    bench.store.dropSideRow([{ sideTable: "hint/a", key, sequence }]);
    const found = bench.store.read(key);
    await sweep();
    expect(files.names).toHaveLength(1);
    bench.store.remove([{ key, sequence: found.sequence }]);
    await sweep();
    expect(files.names).toEqual([]);
  });

  test("of many deleted values, a few per step, because a shutdown waits for the step", async () => {
    const keys = Array.from({ length: 10 }, (_, i) => `k${i}`);
    for (const key of keys) await put(key);
    for (const key of keys) bench.write(key, "short");
    const [worker] = bench.store.workers.filter(({ name }) => name === "sweep-values");
    let left = files.names.length;
    while (left > 0) {
      await stepOf(worker as Worker);
      expect(left - files.names.length).toBeGreaterThan(0);
      expect(left - files.names.length).toBeLessThan(5);
      left = files.names.length;
    }
  });

  test("of a hint that was rewritten", async () => {
    const key = bench.key("k");
    for (let round = 0; round < 2; round++) {
      const taken = await take("k");
      bench.store.setSideRow("hint/a", key, recordOfTaken(taken), null, new Uint8Array());
      taken.release();
    }
    await sweep();
    const [hint] = bench.store.sideRowsOf(key);
    expect(hint?.state === "record" ? largeNamesIn(hint.record) : []).toEqual([...files.names]);
  });

  // Regression: the row that had lost its file was rewritten, and the unchecked file stayed forever.
  test("of a value that was replaced while its key could not be read", async () => {
    await put("k");
    const { name } = await put("k");
    files.lose(name);
    bench.store.close();
    files.crash();
    open();
    await sweep();
    expect(bench.values("k")).toBe("unknown");
    expect(files.names).toHaveLength(1);
    bench.write("k", "healed");
    await sweep();
    expect(files.names).toEqual([]);
  });

  test("never those of a key with a row that cannot be read", async () => {
    const { name } = await put("k");
    bench.store.close();
    files.crash();
    disk.rot(1, bench.key("k").bytes, 3, "head");
    open();
    kill();
    open();
    await sweep();
    expect(files.names).toEqual([name]);
    bench.write("k", "healed");
    await sweep();
    expect(files.names).toEqual([]);
  });
});

describe("after an unclean stop", () => {
  test.each(["a kill", "a power cut"])("%s leaves whole values and no others", async (how) => {
    for (let round = 0; round < 20; round++) {
      await put("old");
      await put("replaced");
      await put("replaced");
      // The value is complete, but its row was never written.
      const taken = await take("new");
      bench.store.write(bench.key("new"), recordOfTaken(taken), null);
      const half = bench.store.values.begin(bench.key("half"));
      await half.write(VALUE.subarray(0, PIECE_BYTES + random.below(PIECE_BYTES)));
      if (how === "a kill") kill();
      else cutPower();
      open();
      await sweep();
      expect(bench.values("new")).toBe("absent");
      expect(files.names.toSorted()).toEqual(
        [largeOf("old").name, largeOf("replaced").name].toSorted(),
      );
      expect([await readsBack("old"), await readsBack("replaced")]).toEqual([true, true]);
    }
  });

  test("an unreferenced file that a reader holds during the sweep is removed afterwards", async () => {
    const old = await put("k");
    const { name } = await put("k");
    kill();
    open();
    const release = bench.store.values.hold(old);
    await sweep();
    expect(files.names).toContain(old.name);
    release();
    await sweep();
    expect(files.names).toEqual([name]);
  });

  test("a value that is being written during the sweep is kept", async () => {
    kill();
    open();
    const writer = bench.store.values.begin(bench.key("k"));
    await writer.write(VALUE);
    await sweep();
    const taken = await writer.end();
    bench.store.write(bench.key("k"), recordOfTaken(taken), null);
    bench.clock.endTurn();
    taken.release();
    await sweep();
    expect(await readsBack("k")).toBe(true);
  });

  test("a clean stop leaves unchecked files to the next start", async () => {
    await put("k");
    bench.write("k", "short");
    bench.store.close();
    files.crash();
    open();
    expect(files.names).toHaveLength(1);
    await sweep();
    expect(files.names).toEqual([]);
  });
});

test("a full disk in the middle of a value refuses it and leaves nothing", async () => {
  files.spaceBytes = 2 * PIECE_BYTES;
  const writer = bench.store.values.begin(bench.key("k"));
  await expect(writer.write(VALUE).then(() => writer.end())).rejects.toThrow(DiskFullError);
  writer.abandon();
  await sweep();
  expect(files.names).toEqual([]);
  expect(files.spaceBytes).toBe(2 * PIECE_BYTES);
});

test("concurrent values write two pieces at a time", async () => {
  let now = 0;
  let most = 0;
  kill();
  const slow = files.open(async () => {
    most = Math.max(most, ++now);
    await new Promise<void>((resolve) => setImmediate(resolve));
    now--;
  });
  bench = storeOver(hasher, disk.open(), { valueFiles: slow, random });
  await Promise.all(Array.from({ length: 10 }, (_, i) => take(`k${i}`)));
  expect(files.names).toHaveLength(10);
  expect(most).toBe(2);
});

test("the oldest of concurrent values is written first", async () => {
  const begunWhenEnded: number[] = [];
  const all = Array.from({ length: 20 }, async (_, i) => {
    await take(`k${i}`);
    begunWhenEnded.push(files.names.length);
  });
  await Promise.all(all);
  expect(begunWhenEnded[0]).toBeLessThan(6);
});

test("a replica, whose put has a deadline, is written before the uploads that began earlier", async () => {
  const ended: string[] = [];
  const uploads = Array.from({ length: 5 }, (_, i) =>
    take(`k${i}`).then(() => ended.push("upload")),
  );
  const writer = bench.store.values.begin(bench.key("replica"), "replica");
  await writer.write(VALUE);
  await writer.end();
  expect(ended).toEqual([]);
  await Promise.all(uploads);
});

describe("an inline large value", () => {
  /** As a released program has written it. */
  function writeWhole(key: string): void {
    const { context, siblings } = recordOf(hasher, ++counter, "");
    const valueHash = hasher.hash64(VALUE);
    const whole = siblings.map((one) => ({
      ...one,
      value: VALUE,
      valueBytes: VALUE.length,
      valueHash,
    }));
    const dot = context[0];
    if (dot === undefined) throw new Error("no dot");
    bench.store.write(bench.key(key), { context, siblings: whole }, { ...dot });
    bench.clock.endTurn();
  }

  test("goes into a file in the background, and nothing else of its row changes", async () => {
    writeWhole("k");
    const before = bench.store.read(bench.key("k"));
    const digest = bench.store.digestOf(bench.key("k"));
    const { bytes } = bench.store.usage();
    // The writer predates value files, and was killed.
    kill();
    open();
    expect(files.names).toEqual([]);
    await sweep();
    bench.clock.endTurn();
    expect(await readsBack("k")).toBe(true);
    expect(bench.store.digestOf(bench.key("k"))).toEqual(digest);
    expect(bench.store.usage().bytes).toBe(bytes);
    const after = bench.store.read(bench.key("k"));
    expect("minted" in after && after.minted).toEqual("minted" in before && before.minted);
    await sweep();
    expect(files.names).toHaveLength(1);
  });

  test("does not come back when its key is written while it is moved", async () => {
    writeWhole("k");
    const [, mover] = bench.store.workers;
    const step = mover?.step();
    bench.write("k", "newer");
    await step;
    bench.clock.endTurn();
    expect(bench.values("k")).toEqual(["newer"]);
    await sweep();
    expect(files.names).toEqual([]);
  });

  test("waits for space on a full disk", async () => {
    writeWhole("k");
    files.full = true;
    await sweep();
    expect(bench.store.read(bench.key("k")).state).toBe("record");
    files.full = false;
    await sweep();
    expect(await readsBack("k")).toBe(true);
  });
});

test("a write stalls if it hangs itself or its queue stands still, but not behind others that move", async () => {
  const calls: (() => void)[] = [];
  const valueFiles = files.open(() => new Promise((resolve) => calls.push(resolve)));
  const { store, clock, key } = storeOver(hasher, new SimDisk().open(), { valueFiles, random });
  let nowMs = 0;
  clock.monotonicMs = () => nowMs;
  const writers = Array.from({ length: 8 }, () => store.values.begin(key("k")));
  for (const writer of writers) void writer.write(VALUE.subarray(0, PIECE_BYTES));
  const stalls = () => [0, 1, 7].map((i) => writers[i]?.stalledMs());
  nowMs = 9_000;
  expect(stalls()).toEqual([9_000, 9_000, 9_000]);
  // The second writer creates its file, and appends.
  for (let call = 0; call < 2; call++) {
    calls.pop()?.();
    await new Promise((resolve) => setImmediate(resolve));
  }
  nowMs = 9_500;
  expect(stalls()).toEqual([9_500, 0, 500]);
});

test("a value's last fsync counts as progress for a while, although another write begins", async () => {
  const opened = files.open();
  const hang = () => new Promise<never>(() => undefined);
  const file = { append: () => Promise.resolve(), end: hang, abandon: hang };
  let created = 0;
  opened.create = () => (created++ === 0 ? Promise.resolve(file) : hang());
  const parts = { valueFiles: opened, random };
  const { store, clock, key } = storeOver(hasher, new SimDisk().open(), parts);
  clock.monotonicMs = () => 0;
  const begin = () => store.values.begin(key("k"));
  const [syncing, second, queued] = [begin(), begin(), begin()];
  await syncing.write(new Uint8Array(4 * PIECE_BYTES));
  void syncing.end();
  await new Promise((resolve) => setImmediate(resolve));
  for (const writer of [second, queued]) void writer.write(new Uint8Array(PIECE_BYTES));
  clock.monotonicMs = () => 1_500;
  expect(queued.stalledMs()).toBe(500);
});
