import { beforeEach, describe, expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import type { Disk } from "../../../../src/env/disk.ts";
import type { Worker } from "../../../../src/env/worker.ts";
import { newAntiEntropyFigures } from "../../../../src/replication/anti-entropy/anti-entropy-figures.ts";
import { scrubWorker } from "../../../../src/replication/anti-entropy/scrub.ts";
import type { Replication } from "../../../../src/replication/replica/context.ts";
import { noteUnreadable } from "../../../../src/replication/replica/rows.ts";
import { RowDigester } from "../../../../src/storage/contract/row-digest.ts";
import { Trees } from "../../../../src/storage/trees/trees.ts";
import { SimDisk } from "../../../simulation/sim-disk.ts";
import { SimValueFiles } from "../../../simulation/sim-value-files.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { writeLarge } from "../../../support/large-rows.ts";
import { eagerScheduler, type StoreBench, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const WEEK_MS = 7 * 24 * 3_600_000;

let disk: SimDisk;
let files: SimValueFiles;
let bench: StoreBench;
let noted: string[];
let trees: Trees;
let figures: ReturnType<typeof newAntiEntropyFigures>;
let builder: Worker;
let scrub: Worker;

/** A process that starts on the disk as it is. */
function start(handle: Disk = disk.open()): void {
  bench = storeOver(hasher, handle, { valueFiles: files.open() });
  noted = [];
  const r = {
    store: bench.store,
    env: { clock: bench.clock, hasher, logger: bench.logger },
    scheduler: eagerScheduler(),
    rebuild: {
      noteUnreadable: (key: { text: string }) => noted.push(key.text),
    },
  } as unknown as Replication;
  trees = new Trees({
    store: bench.store,
    digester: new RowDigester(hasher, new Uint8Array(32).fill(3)),
    world: () => ({ layout: 1, partitions: 16, policyOf: () => "default", namespaces: () => [1] }),
    onUnreadable: (row) => noteUnreadable(r, row),
  });
  figures = newAntiEntropyFigures();
  builder = trees.cursor;
  scrub = scrubWorker({ r, trees, figures });
}

beforeEach(() => {
  disk = new SimDisk();
  files = new SimValueFiles();
  start();
});

/** Steps both workers alternately for this many rounds, committing in between. */
async function run(rounds = 30): Promise<void> {
  for (let i = 0; i < rounds; i++) {
    await builder.step();
    await scrub.step();
    bench.clock.endTurn();
  }
}

function fill(keys: number): void {
  for (let i = 0; i < keys; i++) bench.write(`k${i}`, `value ${i}`);
  bench.clock.endTurn();
}

/** Corrupts only the value. */
function rotValue(key: string): void {
  disk.crash();
  const handle = disk.open();
  const row = handle.get(1, utf8Encode(key));
  if (row === undefined) throw new Error(`no row ${key}`);
  handle.begin();
  handle.put({ ...row, body: row.body.map((byte) => byte ^ 1) });
  handle.commit();
  disk.crash();
}

describe("the scrub", () => {
  test("begins a week after the first start, and a week after the last one ended", async () => {
    fill(100);
    await run();
    expect(figures.scrubs).toBe(0);
    bench.clock.nowMs += WEEK_MS - 1;
    await run();
    expect(figures.scrubs).toBe(0);
    bench.clock.nowMs += 1;
    await run();
    expect(figures.scrubs).toBe(1);
    await run();
    expect(figures.scrubs).toBe(1);
    expect(trees.mismatches).toBe(0);
    const { nowMs } = bench.clock;
    disk.crash();
    start();
    bench.clock.nowMs = nowMs + WEEK_MS;
    await run();
    expect(figures.scrubs).toBe(1);
  });

  test("restarts its interval when the clock was in the future", async () => {
    bench.clock.nowMs = 10 * WEEK_MS;
    await run();
    bench.clock.nowMs = WEEK_MS;
    await run();
    bench.clock.nowMs = 2 * WEEK_MS - 1;
    await run();
    expect(figures.scrubs).toBe(0);
    bench.clock.nowMs = 2 * WEEK_MS;
    await run();
    expect(figures.scrubs).toBe(1);
  });

  test("finds a corrupt value under a sound head, which no Merkle tree shows", async () => {
    fill(100);
    await run();
    rotValue("k42");
    start();
    await run();
    expect(noted).toEqual([]);
    bench.clock.nowMs += WEEK_MS;
    await run();
    expect(noted).toEqual(["k42"]);
    expect(figures).toMatchObject({ scrubs: 1, rowsUnreadable: 1, rowsHealed: 0 });
    expect(trees.mismatches).toBe(0);
  });

  test("reads large values too, and finds a corrupt one that no client reads", async () => {
    const names = [await writeLarge(bench, "k1"), await writeLarge(bench, "k2")];
    await run();
    files.rot(names[1] ?? "", 600_000);
    bench.clock.nowMs += WEEK_MS;
    await run();
    expect(noted).toEqual(["k2"]);
    expect(figures).toMatchObject({ scrubs: 1, rowsUnreadable: 1 });
    expect(bench.values("k2")).toBe("unknown");
    expect(bench.store.read(bench.key("k1")).state).toBe("record");
  });

  test("rewrites a corrupt row from the cache", async () => {
    fill(100);
    await run();
    disk.forget(1, utf8Encode("k7"));
    bench.clock.nowMs += WEEK_MS;
    await run();
    expect(figures).toMatchObject({ scrubs: 1, rowsUnreadable: 0, rowsHealed: 1 });
    expect(noted).toEqual([]);
    expect(trees.mismatches).toBe(0);
    disk.crash();
    start();
    expect(bench.values("k7")).toEqual(["value 7"]);
  });

  test("silently resumes later when the disk is full, and does not report completion", async () => {
    fill(100);
    await run();
    bench.clock.nowMs += WEEK_MS;
    disk.full = true;
    await run();
    expect(figures.scrubs).toBe(0);
    expect(bench.logger.lines.filter((line) => line.event === "scrub-ended")).toEqual([]);
    disk.full = false;
    await run();
    expect(figures.scrubs).toBe(1);
  });

  test("reports a Merkle tree that does not match its rows", async () => {
    fill(100);
    await run();
    trees.changed(bench.key("never"), null, { w0: 1, w1: 1, w2: 1, w3: 1 });
    bench.clock.nowMs += WEEK_MS;
    await run();
    expect(trees.mismatches).toBe(1);
    expect(bench.logger.lines.find((line) => line.event === "tree-mismatch")?.fields).toEqual({
      units: 1,
    });
  });

  test("resumes after a restart, and the next one begins at the first row again", async () => {
    const checked = new Set<string>();
    const restart = (): void => {
      const { nowMs } = bench.clock;
      disk.crash();
      start();
      bench.clock.nowMs = nowMs;
      const checkRow = bench.store.checkRow.bind(bench.store);
      bench.store.checkRow = (key) => {
        checked.add(key.text);
        return checkRow(key);
      };
    };
    fill(1_000);
    restart();
    await run();
    bench.clock.nowMs += WEEK_MS;
    const { commits } = bench.store.counters;
    await run(2);
    const before = [...checked];
    bench.clock.nowMs += 60_000;
    await run(1);
    expect(bench.store.counters.commits).toBe(commits + 1);
    checked.clear();
    restart();
    await run();
    expect(figures.scrubs).toBe(1);
    expect(before.filter((key) => checked.has(key))).toEqual(before.slice(-1));
    expect(new Set([...before, ...checked]).size).toBe(1_000);
    checked.clear();
    restart();
    await run();
    expect(checked.size).toBe(0);
    bench.clock.nowMs += WEEK_MS;
    await run();
    expect(checked.size).toBe(1_000);
  });

  test("continues while rows are written, also after a restart", async () => {
    fill(200);
    await run();
    bench.clock.nowMs += WEEK_MS;
    const { nowMs } = bench.clock;
    await run(3);
    disk.crash();
    start();
    bench.clock.nowMs = nowMs;
    for (let i = 0; i < 40; i++) {
      bench.write(`k${i * 5}`, "newer");
      await run(1);
    }
    expect(figures.scrubs).toBe(1);
    expect(trees.mismatches).toBe(0);
  });
});

test("a page that cannot be read stops neither the node nor the log", async () => {
  const { SqliteError } = await import("../../../../src/env/sqlite.ts");
  fill(10);
  disk.crash();
  const handle = disk.open();
  let broken = true;
  bench = storeOver(hasher, {
    ...handle,
    scan: (range) => {
      if (broken) throw new SqliteError("corrupt", "page 7");
      return handle.scan(range);
    },
  });
  trees = new Trees({
    store: bench.store,
    digester: new RowDigester(hasher, new Uint8Array(32).fill(3)),
    world: () => ({ layout: 1, partitions: 16, policyOf: () => "default", namespaces: () => [1] }),
    onUnreadable: () => undefined,
  });
  builder = trees.cursor;
  // The first retry is soon, and without the other visitors.
  expect(await builder.step()).toBe(200);
  expect(await builder.step()).toBe(60_000);
  expect(await builder.step()).toBe(60_000);
  expect(bench.logger.lines.filter((line) => line.event === "tree-scan-failed").length).toBe(1);
  expect(trees.state).toBe("building");
  broken = false;
  for (let i = 0; i < 5; i++) await builder.step();
  expect(trees.state).toBe("built");
});
