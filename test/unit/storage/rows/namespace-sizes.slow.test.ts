import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { makeKey, partitionOf } from "../../../../src/core/base/key.ts";
import { SimDisk } from "../../../simulation/sim-disk.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { type StoreBench, storeOver, walkSome } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const PARTITIONS = 16;
const NOW_MS = 1_767_225_600_000;

interface Value {
  readonly bytes: number;
  readonly metadata?: string;
  readonly ttlMs?: number;
}

function open(disk: SimDisk, cacheBytes = 1 << 20): StoreBench {
  return storeOver(hasher, disk.open(), { partitions: () => PARTITIONS, cacheBytes });
}

/** A null sibling is a tombstone. */
function write({ store }: StoreBench, namespace: number, key: string, values: (Value | null)[]) {
  const siblings = values.map((given, index) => {
    const value = new Uint8Array(given?.bytes ?? 0);
    return siblingOf(dotOf(index + 1, 1, 1), {
      value,
      valueBytes: value.length,
      valueHash: hasher.hash64(value),
      deleted: given === null,
      contentType: "",
      metadata: given?.metadata ?? "",
      ...{
        stamp: NOW_MS * 1000,
        expiresAtMs: given?.ttlMs === undefined ? 0 : NOW_MS + given.ttlMs,
      },
    });
  });
  const record = { context: siblings.map(({ dot }) => dot), siblings };
  store.write(makeKey(hasher, parseNamespaceId(namespace), key), record, null);
}

function counted(bench: StoreBench): StoreBench {
  while (walkSome(bench.store));
  expect(bench.store.sizes.isCounted).toBe(true);
  return bench;
}

const sizeOf = ({ store }: StoreBench, namespace = 1) => store.sizes.of(namespace, () => true);

test("a key counts once, with its name and the values and metadata of all its siblings", () => {
  const bench = counted(open(new SimDisk()));
  write(bench, 1, "kä", [{ bytes: 10, metadata: '"ä"' }, { bytes: 5 }, null]);
  write(bench, 1, "deleted", [null]);
  write(bench, 2, "other", [{ bytes: 1 }]);
  expect(sizeOf(bench)).toEqual({ keys: 1, bytes: 3 + 10 + 4 + 5, expiredBytes: 0 });
  const partition = partitionOf(bench.key("kä").hash, PARTITIONS);
  expect(bench.store.sizes.of(1, (each) => each === partition).keys).toBe(1);
  expect(bench.store.sizes.of(1, (each) => each !== partition).keys).toBe(0);
});

test.each([500, 60_000, 86_400_000])(
  "a TTL of %d ms turns live bytes into expired ones, late by at most a 32nd or a second",
  (ttlMs) => {
    const bench = counted(open(new SimDisk()));
    write(bench, 1, "k", [{ bytes: 9, ttlMs }]);
    bench.store.sizes.expire(NOW_MS + ttlMs - 1);
    expect(sizeOf(bench)).toEqual({ keys: 1, bytes: 10, expiredBytes: 0 });
    bench.store.sizes.expire(NOW_MS + ttlMs + Math.max(1024, ttlMs / 32));
    expect(sizeOf(bench)).toEqual({ keys: 0, bytes: 0, expiredBytes: 10 });
    write(bench, 1, "k", [{ bytes: 1 }]);
    expect(sizeOf(bench)).toEqual({ keys: 1, bytes: 2, expiredBytes: 0 });
  },
);

test("keys that a wrong clock has expired count again when it is right", () => {
  const bench = counted(open(new SimDisk()));
  write(bench, 1, "k", [{ bytes: 9, ttlMs: 60_000 }]);
  bench.store.sizes.expire(NOW_MS + 3_600_000);
  bench.store.sizes.expire(NOW_MS);
  expect(sizeOf(counted(bench))).toEqual({ keys: 1, bytes: 10, expiredBytes: 0 });
});

test("expired bytes leave the count key by key, and are found again after a restart", () => {
  const disk = new SimDisk();
  let bench = counted(open(disk));
  // More keys than partitions, so that some share a count.
  const keys = Array.from({ length: 40 }, (_, at) => `k${10 + at}`);
  for (const [at, key] of keys.entries())
    write(bench, 1, key, [{ bytes: 7, ttlMs: 1 + (at % 2) * 5_000 }]);
  bench.store.sizes.expire(NOW_MS + 60_000);
  for (const key of keys.slice(10)) write(bench, 1, key, [null]);
  write(bench, 1, "late", [{ bytes: 1, ttlMs: 1 }]);
  const expected = { keys: 0, bytes: 0, expiredBytes: 105 };
  expect(sizeOf(bench)).toEqual(expected);
  bench.store.close();
  bench = counted(open(disk));
  bench.store.sizes.expire(NOW_MS + 60_000);
  expect(sizeOf(bench)).toEqual(expected);
});

test("the sizes equal a model after writes, removals, rollbacks and restarts during the scan", async () => {
  const name = fc.record({ namespace: fc.constantFrom(1, 2, 70_000), at: fc.nat(699) });
  const step = fc.oneof(
    { weight: 8, arbitrary: fc.record({ name, bytes: fc.option(fc.nat(40)) }) },
    { weight: 2, arbitrary: fc.record({ name, remove: fc.constant(true) }) },
    { weight: 5, arbitrary: fc.constantFrom("commit", "rollback", "scan", "scan", "restart") },
  );
  const property = fc.property(fc.array(step, { minLength: 40, maxLength: 80 }), (steps) => {
    const disk = new SimDisk();
    // Without a cache the replaced row comes from the disk.
    let bench = open(disk, steps.length % 2 === 0 ? 0 : 1 << 20);
    let model = new Map<string, number>();
    for (let at = 0; at < 700; at++) {
      write(bench, 2, `k${at}`, [{ bytes: 3 }]);
      model.set(`2/k${at}`, 3);
    }
    bench.store.commitNow();
    let committed = new Map(model);
    for (const one of steps) {
      if (typeof one === "object" && "bytes" in one) {
        const { namespace, at } = one.name;
        write(bench, namespace, `k${at}`, [one.bytes === null ? null : { bytes: one.bytes }]);
        if (one.bytes === null) model.delete(`${namespace}/k${at}`);
        else model.set(`${namespace}/k${at}`, one.bytes);
        continue;
      }
      if (one === "rollback") {
        disk.fullCommits = 1;
        bench.store.commitNow();
        disk.fullCommits = 0;
        model = new Map(committed);
      } else if (one === "scan") {
        // The transaction stays open.
        walkSome(bench.store, 300);
        continue;
      } else if (one === "restart") {
        bench.store.close();
        bench = open(disk);
      } else bench.store.commitNow();
      if (typeof one === "object") {
        const key = makeKey(hasher, parseNamespaceId(one.name.namespace), `k${one.name.at}`);
        bench.store.remove([{ key, sequence: bench.store.read(key).sequence }]);
        model.delete(key.id);
      }
      committed = new Map(model);
    }
    counted(bench);
    for (const namespace of [1, 2, 70_000]) {
      const own = [...model].filter(([id]) => id.startsWith(`${namespace}/`));
      const bytes = own.reduce(
        (sum, [id, value]) => sum + id.length - `${namespace}/`.length + value,
        0,
      );
      expect(sizeOf(bench, namespace)).toEqual({ keys: own.length, bytes, expiredBytes: 0 });
    }
  });
  await fc.assert(property, { numRuns: 25 });
});

test("counts that expire together are merged in steps, and the sizes are exact in between", () => {
  const bench = counted(open(new SimDisk()));
  const last = 9_000;
  for (let namespace = 1; namespace <= last; namespace++)
    write(bench, namespace, "a", [{ bytes: 9, ttlMs: 1 }]);
  const expire = () => bench.store.sizes.expire(NOW_MS + 60_000);
  expect(expire()).toBe(true);
  for (const namespace of [1, last]) write(bench, namespace, "a", [{ bytes: 4, ttlMs: 1 }]);
  const size = { keys: 0, bytes: 0, expiredBytes: 5 };
  expect([sizeOf(bench), sizeOf(bench, last)]).toEqual([size, size]);
  expect(sizeOf(bench, last - 1)).toEqual({ ...size, expiredBytes: 10 });
  while (expire());
  expect([sizeOf(bench), sizeOf(bench, last)]).toEqual([size, size]);
});

test("a sum visits each partition once, however many TTLs there are", () => {
  const bench = counted(open(new SimDisk()));
  for (let i = 1; i <= 200; i++) write(bench, 1, `k${i}`, [{ bytes: 1, ttlMs: i * i * 2_000 }]);
  const visited: number[] = [];
  expect(bench.store.sizes.of(1, (partition) => visited.push(partition) > 0).keys).toBe(200);
  expect(visited).toEqual([...new Set(visited)]);
});

test("expiries beyond the memory limit are dropped, and a later walk finds them in time", () => {
  const bench = counted(open(new SimDisk()));
  const { sizes } = bench.store;
  sizes.countsMax = 200;
  sizes.expire(NOW_MS);
  for (let i = 1; i <= 30; i++) write(bench, 1, `k${i}`, [{ bytes: 1, ttlMs: i * 60_000 }]);
  let walks = 0;
  for (let i = 1; i <= 30; i++) {
    sizes.expire(NOW_MS + i * 60_000 + 59_000);
    expect([sizes.isCounted, sizeOf(bench).keys]).toEqual([true, 30 - i]);
    if (!sizes.cursor.isDone) walks++;
    counted(bench);
  }
  expect(walks).toBeGreaterThan(0);
  expect(walks).toBeLessThan(4);
});

test("with any memory limit, the sizes equal those without one after writes during the walks", async () => {
  const step = fc.record({ at: fc.nat(29), ttl: fc.nat(60), rows: fc.nat(6), passMs: fc.nat(900) });
  const steps = fc.array(step, { minLength: 100, maxLength: 150 });
  const property = fc.property(fc.nat(200), steps, (countsMax, all) => {
    const [limited, exact] = [counted(open(new SimDisk())), counted(open(new SimDisk()))];
    limited.store.sizes.countsMax = countsMax;
    let nowMs = NOW_MS;
    for (const { at, ttl, rows, passMs } of all) {
      nowMs += passMs;
      for (const bench of [limited, exact]) {
        write(bench, 1, `k${at}`, [ttl === 0 ? null : { bytes: ttl, ttlMs: ttl * 1000 }]);
        bench.store.sizes.expire(nowMs);
        walkSome(bench.store, 1 + rows);
      }
      const [some, right] = [sizeOf(limited), sizeOf(exact)];
      expect(some.bytes + some.expiredBytes).toBe(right.bytes + right.expiredBytes);
      expect(some.keys).toBeGreaterThanOrEqual(right.keys);
    }
    counted(limited).store.sizes.expire(nowMs);
    expect(sizeOf(counted(limited))).toEqual(sizeOf(exact));
  });
  await fc.assert(property, { numRuns: 25 });
});
