import { expect, test } from "bun:test";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import { ReplicatedMap } from "../../../../src/cluster/replicated/replicated-map.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { MemoryMeta } from "../../../support/cluster-world.ts";

/** The greater count wins. */
type Row = readonly [key: string, count: number];

function open(meta = new MemoryMeta(), unreadable: string[] = []): ReplicatedMap<string, Row> {
  const map: ReplicatedMap<string, Row> = new ReplicatedMap<string, Row>(
    { env: { crypto: systemCrypto }, meta },
    {
      prefix: "counts/",
      keyOf: ([key]) => key,
      encode: (row) => [...row],
      decode: (stored) => stored as unknown as Row,
      onUnreadable: (name) => void unreadable.push(name),
      merge: (a, b) => (a[1] > b[1] ? a : b),
      addsTo: (row, other) => row[1] > other[1],
      summary: () => map.rows().map(String).sort(),
      digestBytes: 16,
    },
  );
  return map;
}

/** `a1` is the row `["a", 1]`. */
const rows = (...texts: string[]): Row[] =>
  texts.map((text) => [text.charAt(0), Number(text.slice(1))]);

test("only rows that add something are changes, also if a key is received twice", () => {
  const map = open();
  map.store(rows("a2", "b2"));
  const changes = map.changesFrom(rows("a1", "b4", "b3", "c1"));
  expect([...changes.values()]).toEqual(rows("b4", "c1"));
  expect(map.rows()).toEqual(rows("a2", "b2"));
});

test("a peer gets the rows of its part that it lacks, and those that it sent in an older state", () => {
  const map = open();
  map.store(rows("a2", "b2", "c2", "d2"));
  expect(map.newsFor(rows("a1", "b2"), (key) => key !== "d")).toEqual(rows("a2", "c2"));
});

test("the digest follows every change, and a restart keeps it", () => {
  const meta = new MemoryMeta();
  const map = open(meta);
  const empty = map.digest();
  map.store(rows("a1"));
  expect(map.digest()).not.toEqual(empty);
  expect(open(meta).digest()).toEqual(map.digest());
  map.delete(["a"]);
  expect([map.digest(), open(meta).digest()]).toEqual([empty, empty]);
});

test("an unreadable row is reported, and the others are loaded", () => {
  const meta = new MemoryMeta();
  open(meta).store(rows("a1", "b1"));
  meta.set("counts/a", Uint8Array.of(0xc1));
  const unreadable: string[] = [];
  expect([open(meta, unreadable).rows(), unreadable]).toEqual([rows("b1"), ["counts/a"]]);
});

test("a full disk changes nothing in memory", () => {
  const meta = new MemoryMeta();
  const map = open(meta);
  map.store(rows("a1"));
  const refuse = (): never => {
    throw new DiskFullError("no room");
  };
  Object.assign(meta, { setAll: refuse, delete: refuse });
  expect(() => map.store(rows("a2"))).toThrow(DiskFullError);
  expect(() => map.delete(["a"])).toThrow(DiskFullError);
  expect(map.rows()).toEqual(rows("a1"));
});
