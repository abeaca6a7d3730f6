import { beforeAll, describe, expect, test } from "bun:test";
import type { Hasher } from "../../../../src/core/base/hasher.ts";
import { encodeBody, encodeHead } from "../../../../src/core/records/record-codec.ts";
import { EncodedRecords } from "../../../../src/storage/rows/encoded-records.ts";
import { RecordCache } from "../../../../src/storage/rows/record-cache.ts";
import type { FoundRecord } from "../../../../src/storage/rows/row-reader.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { recordOf } from "../../../support/store-bench.ts";

let hasher: Hasher;
beforeAll(async () => {
  hasher = await createTestHasher();
});

/** The n-th write, with a value of the given size. */
function found(n: number, valueBytes = 20): FoundRecord {
  const record = recordOf(hasher, n, `${n} `.padEnd(valueBytes, "x"));
  const encodedBytes = encodeHead(record).length + encodeBody(record).length;
  const dot = record.context[0];
  return {
    state: "record",
    record,
    minted: n % 2 === 0 || dot === undefined ? null : { ...dot },
    sequence: n,
    encodedBytes,
    digest: n % 3 === 0 ? null : { w0: n, w1: -n, w2: 1, w3: 0 },
  };
}

function add(cache: RecordCache, id: string, one: FoundRecord): void {
  cache.add(id, one, { head: encodeHead(one.record), body: encodeBody(one.record) });
}

describe("records kept as bytes", () => {
  test("a frequently written key evicts no others, and corrupts no neighbour", () => {
    const records = new EncodedRecords(100_000);
    for (let n = 1; n <= 3; n++) records.set(`1/k${n}`, found(n, 60));
    for (let n = 4; n < 2_000; n++) {
      const next = found(n, n < 100 ? 40 + n : 20);
      records.set("1/k2", next);
      expect(records.get("1/k2")).toEqual(next);
    }
    expect([records.get("1/k1"), records.get("1/k3")]).toEqual([found(1, 60), found(3, 60)]);
  });

  test("come back as they were", () => {
    const records = new EncodedRecords(100_000);
    for (let n = 1; n <= 50; n++) records.set(`1/k${n}`, found(n, n * 10));
    for (let n = 1; n <= 50; n++) expect(records.get(`1/k${n}`)).toEqual(found(n, n * 10));
    expect(records.get("1/other")).toBeUndefined();
  });

  test("keep their values when the memory they were read from has gone", () => {
    const records = new EncodedRecords(10_000);
    records.set("1/k", found(1));
    const read = records.get("1/k");
    for (let n = 2; n < 500; n++) records.set(`1/k${n}`, found(n));
    expect(records.get("1/k")).toBeUndefined();
    expect(read).toEqual(found(1));
  });

  test("stay within their bytes, and the newest are there", () => {
    const records = new EncodedRecords(20_000);
    for (let n = 1; n <= 2_000; n++) {
      records.set(`1/k${n % 700}`, found(n, 1 + ((n * 37) % 900)));
      expect(records.bytes).toBeLessThanOrEqual(20_000);
      expect(records.get(`1/k${n % 700}`)?.sequence).toBe(n);
    }
    records.clear();
    expect([records.size, records.bytes]).toEqual([0, 0]);
  });

  test("a record that has become too large evicts its old copy", () => {
    const records = new EncodedRecords(20_000);
    records.set("1/k", found(1));
    records.set("1/k", found(2, 10_000));
    expect(records.get("1/k")).toBeUndefined();
  });
});

describe("the cache of records", () => {
  test("never gives an older record than the last that was set, nor one that was deleted", () => {
    const cache = new RecordCache(30_000);
    const newest = new Map<string, number>();
    for (let n = 1; n <= 5_000; n++) {
      const id = `1/k${(n * n) % 211}`;
      const other = `1/k${(n * 7) % 211}`;
      if (n % 13 === 0) {
        cache.delete(id);
        newest.delete(id);
      } else {
        add(cache, id, found(n));
        newest.set(id, n);
      }
      const sequence = (n % 2 === 0 ? cache.get(other) : cache.peek(other))?.sequence;
      if (sequence !== undefined) expect(sequence).toBe(newest.get(other) as number);
      expect(cache.bytes).toBeLessThanOrEqual(30_000);
    }
  });

  test("forgets a record that names a file together with what the key had before", () => {
    const cache = new RecordCache(30_000);
    add(cache, "1/k", found(1));
    for (let n = 2; n <= 30; n++) add(cache, `1/k${n}`, found(n));
    const { record, ...rest } = found(31);
    const value = { name: "f".repeat(24), node: null };
    const siblings = record.siblings.map((sibling) => ({ ...sibling, value, valueBytes: 2 ** 22 }));
    add(cache, "1/k", { ...rest, encodedBytes: 2 ** 22, record: { ...record, siblings } });
    cache.deleteNaming(value.name);
    expect(cache.get("1/k")).toBeUndefined();
    expect(cache.get("1/k2")?.sequence).toBe(2);
  });

  test("keeps decoded what is read, and not what is only read to be replaced", () => {
    const cache = new RecordCache(1_000_000);
    for (let n = 1; n <= 100; n++) {
      cache.get(`1/k${n % 10}`);
      add(cache, `1/k${n % 10}`, found(n));
    }
    expect(cache.size).toBe(10);
  });

  test("keeps a record decoded from its fourth get on, however often it was only peeked at", () => {
    const cache = new RecordCache(1_000_000);
    for (let n = 1; n <= 2; n++) add(cache, `1/k${n}`, found(n));
    const inTurn = (how: "get" | "peek"): FoundRecord | undefined => {
      const one = cache[how]("1/k1");
      cache[how]("1/k2");
      return one;
    };
    for (let n = 1; n <= 10; n++) inTurn("peek");
    const got = Array.from({ length: 6 }, () => inTurn("get"));
    expect(got.map((one) => one === got.at(-1))).toEqual([false, false, false, true, true, true]);
  });

  test("a record that is peeked at does not take the place of one that has just become hot", () => {
    const cache = new RecordCache(1_000_000);
    for (let n = 1; n <= 2; n++) add(cache, `1/k${n}`, found(n));
    for (let n = 1; n <= 4; n++) cache.get("1/k1");
    const peeked = cache.peek("1/k2");
    cache.get("1/k1");
    expect(cache.peek("1/k2")).not.toBe(peeked as FoundRecord);
  });

  test("admits every read while it has space, and then one in eight", () => {
    const cache = new RecordCache(200_000);
    const kept = (from: number, to: number): number => {
      const numbers = Array.from({ length: to - from }, (_, i) => from + i);
      for (const n of numbers) {
        const one = found(n);
        cache.offer(`1/k${n}`, one, { head: encodeHead(one.record), body: encodeBody(one.record) });
        // A write that follows looks at it again.
        expect(cache.peek(`1/k${n}`)).toBe(one);
      }
      return numbers.filter((n) => cache.peek(`1/k${n}`) !== undefined).length;
    };
    expect(kept(1, 81)).toBe(80);
    kept(100, 2_000);
    expect(kept(2_000, 2_080)).toBe(10);
  });

  test("when full, copies long values instead of evicting decoded ones, and its copies stay intact", () => {
    const cache = new RecordCache(1_000_000);
    const [first, later] = [found(1, 40_000), found(20, 40_000)];
    add(cache, "1/first", first);
    for (let n = 2; n < 22; n++) add(cache, `1/k${n}`, n === 20 ? later : found(n, 40_000));
    const copy = cache.peek("1/k20");
    for (let n = 22; n < 60; n++) add(cache, `1/k${n}`, found(n, 40_000));
    expect(cache.peek("1/first")).toBe(first);
    expect(cache.peek("1/k20")).toBeUndefined();
    expect(copy).not.toBe(later);
    expect(copy).toEqual(later);
  });

  test("keeps several times as many as it has decoded", () => {
    const cache = new RecordCache(1_000_000);
    for (let n = 1; n <= 1_500; n++) add(cache, `1/k${n}`, found(n, 100));
    for (let n = 1; n <= 1_500; n++) expect(cache.peek(`1/k${n}`)?.sequence).toBe(n);
  });
});
