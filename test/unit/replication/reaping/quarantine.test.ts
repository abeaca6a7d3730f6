import { expect, test } from "bun:test";
import { utf8Decode } from "../../../../src/core/base/bytes.ts";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { makeKey } from "../../../../src/core/base/key.ts";
import { LARGE_VALUE_BYTES, QUARANTINE_PAGE_BYTES } from "../../../../src/core/base/limits.ts";
import { Quarantine } from "../../../../src/replication/reaping/quarantine.ts";
import { QUARANTINE_SIDE_TABLE } from "../../../../src/storage/contract/side-tables.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { FakeStore } from "../../../support/fake-store.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { holding, keyIn, quarantine } from "../../../support/quarantined-rows.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

const hasher = await createTestHasher();

function quarantinePage(store: FakeStore, cursor: string | null) {
  return new Quarantine(store, hasher).page({ cursor, limit: 8, withValues: true });
}

function textOf(value: unknown): string {
  return value instanceof Uint8Array ? utf8Decode(value) : "a reader";
}

test("the quarantine is shown whole, page after page, values included", () => {
  const store = new FakeStore(new VirtualClock(), 1);
  const dot = dotOf(1, 1, 1);
  const record = { context: [dot], siblings: [siblingOf(dot)] };
  const keys = Array.from({ length: 20 }, (_, i) => `key ${i} ä`);
  for (const text of keys) {
    const key = makeKey(hasher, parseNamespaceId(7), text);
    store.setSideRow(QUARANTINE_SIDE_TABLE, key, record, null, new Uint8Array(0));
  }
  const seen: string[] = [];
  let cursor: string | null = null;
  let pages = 0;
  do {
    const page = quarantinePage(store, cursor);
    if (page === undefined) throw new Error("not a cursor");
    for (const row of page.rows) {
      expect(row.namespaceId).toBe(7);
      expect(row.siblings.map(({ value }) => textOf(value))).toEqual(["1/1/1"]);
      seen.push(row.key ?? "");
    }
    cursor = page.cursor;
    pages++;
  } while (cursor !== null);
  expect(seen.toSorted()).toEqual(keys.toSorted());
  expect(pages).toBeGreaterThan(2);
});

// Eight rows with two maximum-size values each exceed the longest string, which made the rest unreachable.
test("a page ends early when its values are large", () => {
  const store = new FakeStore(new VirtualClock(), 1);
  const value = new Uint8Array(QUARANTINE_PAGE_BYTES / 2);
  const dot = dotOf(1, 1, 1);
  const large = siblingOf(dot, { value, valueBytes: value.length });
  for (const text of ["a", "b", "c"]) {
    const key = makeKey(hasher, parseNamespaceId(7), text);
    const record = { context: [dot], siblings: [large] };
    store.setSideRow(QUARANTINE_SIDE_TABLE, key, record, null, new Uint8Array(0));
  }
  const first = quarantinePage(store, null);
  expect(first?.rows.length).toBe(2);
  const second = quarantinePage(store, first?.cursor ?? null);
  expect([second?.rows.length, second?.cursor]).toEqual([1, null]);
});

test("a malformed cursor is rejected", () => {
  const store = new FakeStore(new VirtualClock(), 1);
  for (const text of ["", "1", "1.1", "1.1.%", "-1.1.aw", "1.1.a.w"]) {
    expect(quarantinePage(store, text)).toBeUndefined();
  }
});

test("a large value is read when the page is written, not before", async () => {
  const store = new FakeStore(new VirtualClock(), 1);
  const bytes = new Uint8Array(LARGE_VALUE_BYTES + 1).fill(7);
  const { value, valueBytes, valueHash, release } = store.values.put(bytes);
  const dot = dotOf(1, 1, 1);
  const record = { context: [dot], siblings: [siblingOf(dot, { value, valueBytes, valueHash })] };
  const key = makeKey(hasher, parseNamespaceId(7), "k");
  store.setSideRow(QUARANTINE_SIDE_TABLE, key, record, null, new Uint8Array(0));
  release();
  const [sibling] = quarantinePage(store, null)?.rows[0]?.siblings ?? [];
  if (sibling?.value === undefined || sibling.value instanceof Uint8Array)
    throw new Error("no reader");
  expect(sibling.valueBytes).toBe(bytes.length);
  expect(await sibling.value.read(bytes.length - 2, 10)).toEqual(bytes.slice(-2));
  sibling.value.close();
  expect([...store.values.held.values()]).toEqual([0]);
});

test("a drop spares a row that has changed since it was listed, and a bad id drops nothing", async () => {
  const store = new FakeStore(new VirtualClock(), 1);
  const rows = new Quarantine(store, hasher);
  for (const text of ["a", "b"]) quarantine(store, keyIn(7, text), holding("v"));
  const ids = quarantinePage(store, null)?.rows.map(({ id }) => id) ?? [];
  quarantine(store, keyIn(7, "b"), holding("later"));
  expect(await rows.drop([...ids, "x"])).toBeUndefined();
  expect(await rows.drop(ids)).toBe(1);
  expect(quarantinePage(store, null)?.rows.map(({ key }) => key)).toEqual(["b"]);
});
