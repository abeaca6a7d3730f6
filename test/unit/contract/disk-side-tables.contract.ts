import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { compareBytes, equalBytes, utf8Decode, utf8Encode } from "../../../src/core/base/bytes.ts";
import type { DiskRow, PositionCursor, SideRow } from "../../../src/env/disk.ts";
import type { DiskFixture, OpenDisk } from "./disk.contract.ts";

/** The Disk port's contract for ring positions and side tables. */
export function diskSideTablesContract(name: string, makeFixture: () => DiskFixture): void {
  describe(`ring positions and side tables: ${name}`, () => {
    let fixture: DiskFixture;
    let disk: OpenDisk;

    beforeEach(() => {
      fixture = makeFixture();
      disk = fixture.open();
    });
    afterEach(() => {
      fixture.crash();
      fixture.remove();
    });

    function commit(act: () => void): void {
      disk.begin();
      act();
      disk.commit();
    }
    function positions(from: number, to: number, after: PositionCursor | null = null, limit = 100) {
      return disk.scanPositions({ from, to, after, limit }).map(nameOf);
    }
    function sideTable(text: string, after: PositionCursor | null = null, limit = 100): string[] {
      return disk.scanSideTable(text, after, limit).map(nameOf);
    }

    test("rows come in ring order (position, namespace, key), whatever the insertion order", () => {
      const rows = [
        row({ position: 7, namespace: 2, key: "a" }),
        row({ position: 7, namespace: 1, key: "b" }),
        row({ position: 7, namespace: 1, key: "a\u{1f600}" }),
        row({ position: 7, namespace: 1, key: "a\uff5e" }),
        row({ position: 2 ** 52 - 1, key: "last" }),
        row({ position: 0, key: "first" }),
        row({ position: 2 ** 51, namespace: 2 ** 32 - 1, key: "middle" }),
      ];
      commit(() => rows.forEach((each) => void disk.put(each)));
      const sorted = [
        "0/1/first",
        "7/1/a\uff5e",
        "7/1/a\u{1f600}",
        "7/1/b",
        "7/2/a",
        "2251799813685248/4294967295/middle",
        "4503599627370495/1/last",
      ];
      expect(positions(0, 2 ** 52)).toEqual(sorted);
      expect(positions(7, 8)).toEqual(sorted.slice(1, 5));
      expect(positions(0, 7)).toEqual(sorted.slice(0, 1));
      expect(positions(8, 7)).toEqual([]);
      const pages: string[] = [];
      let after: PositionCursor | null = null;
      for (;;) {
        const page = disk.scanPositions({ from: 0, to: 2 ** 52, after, limit: 2 });
        pages.push(...page.map(nameOf));
        const last = page.at(-1);
        if (last === undefined) break;
        after = { position: last.position, namespace: last.namespace, keyBytes: last.key };
      }
      expect(pages).toEqual(sorted);
      const before = { position: 0, namespace: 1, keyBytes: utf8Encode("zzz") };
      expect(positions(7, 8, before, 1)).toEqual(["7/1/a\uff5e"]);
    });

    test("the next namespace with a row is found across any gap between ids", () => {
      const ids = [2, 2 ** 30 + 122, 0xffff_fffe];
      commit(() => {
        for (const namespace of ids) disk.put({ ...row({ position: 7, key: "k" }), namespace });
      });
      expect([0, ...ids].map((id) => disk.namespaceAfter(id))).toEqual([...ids, null]);
    });

    test("a masked scan returns the rows of the chosen partitions in key order, with their bodies", () => {
      const quarter = 2 ** 50;
      const edges = [4 * quarter - 1, 2 * quarter, 2 * quarter - 1, quarter, quarter - 1, 0];
      const rows = edges.map((position, at) => row({ position, key: `k${at}` }));
      commit(() => {
        for (const one of rows) disk.put(one);
      });
      const range = { namespace: 1, start: new Uint8Array(0), end: null, limit: 9 };
      const scan = (fields: object): unknown =>
        disk.scanMasked({ ...range, mask: Uint8Array.of(0, 1, 0, 1), ...fields });
      expect(scan({})).toEqual([rows[0], rows[2], rows[3]]);
      expect(scan({ limit: 2 })).toEqual([rows[0], rows[2]]);
      expect(scan({ start: utf8Encode("k2"), end: utf8Encode("k3") })).toEqual([rows[2]]);
    });

    // SQLite does not promise the order in which group_concat packs them.
    test("long scans return rows in key order, whatever order they were stored in", () => {
      const rows = Array.from({ length: 600 }, (_, at) =>
        row({ position: (at * 7_919) % 601, key: `k${1_000 + at}` }),
      );
      commit(() => {
        for (const one of rows.toSorted((a, b) => a.position - b.position)) disk.put(one);
      });
      const range = { namespace: 1, start: new Uint8Array(0), end: null, limit: 500 };
      const first = rows.slice(0, 500);
      expect(disk.scanMasked({ ...range, mask: Uint8Array.of(1) })).toEqual(first);
      expect(disk.scan({ ...range, reverse: false })).toMatchObject(
        first.map(({ body: _, ...head }) => head),
      );
      for (const end of [null, utf8Encode("k1550")]) {
        const inRange = rows.slice(10, end === null ? undefined : 550);
        for (const reverse of [false, true]) {
          const scan = { ...range, start: utf8Encode("k1010"), end, reverse };
          const wanted = (reverse ? inRange.toReversed() : inRange).slice(0, 500);
          expect(disk.scan({ ...scan, withBodies: true })).toEqual(wanted);
          expect(disk.scan(scan)).toMatchObject(wanted.map(({ body: _, ...head }) => head));
        }
      }
    });

    test("long scans return every byte of short and long heads", () => {
      const rows = [1, 255, 4000, 4100, 70_000, 2].map((length, at) => ({
        ...row({ position: 2 ** 52 - 1 - at, key: `k${at}` }),
        head: Uint8Array.from({ length }, (_, i) => i),
      }));
      commit(() => {
        for (const one of rows) disk.put(one);
      });
      const range = { namespace: 1, start: new Uint8Array(0), end: null, limit: 100 };
      expect(disk.scanMasked({ ...range, mask: Uint8Array.of(1) })).toEqual(rows);
      expect(disk.scan({ ...range, reverse: false })).toMatchObject(
        rows.map(({ body: _, ...head }) => head),
      );
      expect(disk.scan({ ...range, namespace: 2, reverse: false })).toEqual([]);
    });

    test("a row found by its position has everything but the body", () => {
      const { body: _, ...head } = row({ position: 7, key: "k" });
      commit(() => disk.put(row({ position: 7, key: "k" })));
      expect(disk.scanPositions({ from: 7, to: 8, after: null, limit: 1 })).toEqual([head]);
    });

    test("an overwritten row appears once at its position, and a deleted one disappears", () => {
      commit(() => {
        for (let sequence = 1; sequence <= 3; sequence++) {
          disk.put(row({ position: 7, key: "k", sequence }));
        }
        disk.put(row({ position: 8, key: "gone", sequence: 4 }), null);
        disk.put(row({ position: 8, key: "gone", sequence: 5 }), 8);
        disk.delete(1, utf8Encode("gone"));
      });
      expect(positions(0, 100)).toEqual(["7/1/k"]);
      const [found] = disk.scanPositions({ from: 0, to: 100, after: null, limit: 1 });
      expect(found?.sequence).toBe(3);
      expect(disk.usage().rows).toBe(1);
    });

    test("an overwrite does not correct a wrong position: the caller deletes the row first", () => {
      commit(() => {
        disk.put(row({ position: 7, key: "k", sequence: 1 }));
        disk.put(row({ position: 9, key: "k", sequence: 2 }));
      });
      expect(positions(0, 100)).toEqual(["7/1/k"]);
      commit(() => {
        disk.delete(1, utf8Encode("k"));
        disk.put(row({ position: 9, key: "k", sequence: 3 }), null);
      });
      expect(positions(0, 100)).toEqual(["9/1/k"]);
      expect(disk.usage().rows).toBe(1);
    });

    test("a scan by position sees the open transaction, and a rollback undoes it", () => {
      commit(() => disk.put(row({ position: 1, key: "kept" })));
      disk.begin();
      disk.put(row({ position: 1, key: "new" }));
      disk.delete(1, utf8Encode("kept"));
      expect(positions(0, 2)).toEqual(["1/1/new"]);
      disk.rollback();
      expect(positions(0, 2)).toEqual(["1/1/kept"]);
    });

    test("a side row comes back as it was put, and a side table holds one for each key", () => {
      const rows = [
        side({ sideTable: "hint/a", key: "k", note: utf8Encode("w=2") }),
        side({ sideTable: "hint/b", key: "k", sequence: 2, minted: null, body: new Uint8Array(0) }),
        side({
          sideTable: "hint/b",
          key: "l",
          sequence: 3,
          position: 2 ** 52 - 1,
          body: new Uint8Array(100_000),
        }),
      ];
      commit(() => {
        disk.putSideRow(
          side({ sideTable: "hint/a", key: "k", sequence: 1, body: utf8Encode("old") }),
        );
        rows.forEach((each) => void disk.putSideRow(each));
      });
      fixture.crash();
      disk = fixture.open();
      expectAsides(disk.sideRowsOf(1, utf8Encode("k")), rows.slice(0, 2));
      expectAsides(disk.sideRowsOf(1, utf8Encode("l")), rows.slice(2));
      expect(disk.sideRowsOf(2, utf8Encode("k"))).toEqual([]);
      expectAsides(disk.sideRowsAfter(0, utf8Encode("z"), 2), rows.slice(0, 2));
      expectAsides(disk.sideRowsAfter(1, utf8Encode("k"), 10), rows.slice(2));
      expectAsides(disk.scanSideTable("hint/b", null, 10), rows.slice(1));
      expect([...disk.sideTableUsage()].sort()).toEqual([
        ["hint/a", { rows: 1, bytes: 11 }],
        ["hint/b", { rows: 2, bytes: 100_008 }],
      ]);
    });

    test("side rows appear in no scan, get or usage of the node's own rows", () => {
      commit(() => disk.putSideRow(side({ sideTable: "restored", key: "k", sequence: 9 })));
      expect(disk.get(1, utf8Encode("k"))).toBeUndefined();
      expect(positions(0, 2 ** 52)).toEqual([]);
      expect(disk.usage()).toEqual({ rows: 0, bytes: 0 });
      expect(disk.lastSequence()).toBe(9);
    });

    test("a side table is paged in ring order and never shows another table's rows", () => {
      commit(() => {
        for (let i = 20; i > 0; i--) {
          disk.putSideRow(
            side({ sideTable: "hint/a", position: i >> 1, key: `k${i}`, namespace: i & 1 }),
          );
          disk.putSideRow(side({ sideTable: "hint/ab", position: i, key: `k${i}` }));
        }
      });
      const all = sideTable("hint/a");
      expect(all.length).toBe(20);
      const pages: string[] = [];
      let after: PositionCursor | null = null;
      for (;;) {
        const page: SideRow[] = disk.scanSideTable("hint/a", after, 3);
        pages.push(...page.map(nameOf));
        const last = page.at(-1);
        if (last === undefined) break;
        after = { position: last.position, namespace: last.namespace, keyBytes: last.key };
      }
      expect(pages).toEqual(all);
      expect(sideTable("hint")).toEqual([]);
    });

    test("a rollback and a crash undo puts and deletes of side rows", () => {
      commit(() => disk.putSideRow(side({ sideTable: "hint/a", key: "kept", sequence: 1 })));
      const usage = [...disk.sideTableUsage()];
      const change = (): void => {
        disk.begin();
        disk.putSideRow(side({ sideTable: "hint/a", key: "lost", sequence: 2 }));
        disk.putSideRow(side({ sideTable: "hint/b", key: "lost", sequence: 3 }));
        disk.deleteSideRow("hint/a", 1, utf8Encode("kept"));
        disk.deleteSideRow("hint/a", 1, utf8Encode("never"));
      };
      change();
      expect(sideTable("hint/a")).toEqual(["5/1/lost"]);
      expect([...disk.sideTableUsage().keys()].sort()).toEqual(["hint/a", "hint/b"]);
      disk.rollback();
      expect(sideTable("hint/a")).toEqual(["5/1/kept"]);
      expect([...disk.sideTableUsage()]).toEqual(usage);
      expect(disk.lastSequence()).toBe(1);
      change();
      fixture.crash();
      disk = fixture.open();
      expect(sideTable("hint/a")).toEqual(["5/1/kept"]);
      expect([...disk.sideTableUsage()]).toEqual(usage);
      commit(() => disk.deleteSideRow("hint/a", 1, utf8Encode("kept")));
      expect([...disk.sideTableUsage()]).toEqual([]);
    });
  });
}

type Fields<Row> = Partial<Omit<Row, "key">> & { readonly key: string };

function row(fields: Fields<DiskRow>): DiskRow {
  return {
    namespace: 1,
    position: 5,
    sequence: 1,
    minted: { actor: "\u0001".repeat(16), epoch: 1, counter: 2 },
    headSum: new Uint8Array(8).fill(1),
    head: utf8Encode("head"),
    body: utf8Encode("body"),
    ...fields,
    key: utf8Encode(fields.key),
  };
}

function side(fields: Fields<SideRow> & { readonly sideTable: string }): SideRow {
  return { note: new Uint8Array(0), ...row(fields), ...fields, key: utf8Encode(fields.key) };
}

function nameOf(found: { position: number; namespace: number; key: Uint8Array }): string {
  return `${found.position}/${found.namespace}/${utf8Decode(found.key)}`;
}

/** The matchers walk a long array element by element, for seconds. */
function expectAsides(found: readonly SideRow[], wanted: readonly SideRow[]): void {
  const rest = (rows: readonly SideRow[]) => rows.map(({ body: _, ...each }) => each);
  expect(rest(found)).toEqual(rest(wanted));
  found.forEach((each, i) => {
    expect(equalBytes(each.body, wanted[i]?.body ?? new Uint8Array(1))).toBe(true);
    expect(compareBytes(each.key, wanted[i]?.key ?? new Uint8Array(0))).toBe(0);
  });
}
