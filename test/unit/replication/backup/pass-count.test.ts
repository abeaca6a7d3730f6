import { expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { BACKUP_PAGE_ROWS } from "../../../../src/core/base/limits.ts";
import { BEFORE_ALL } from "../../../../src/replication/backup/backup-messages.ts";
import { PassCount } from "../../../../src/replication/backup/pass-count.ts";

const NO_BYTES = new Uint8Array(0);

function row(key: string) {
  const place = { namespace: 1, keyBytes: utf8Encode(key), position: 0 };
  return { ...place, sequence: 1, state: "record", head: NO_BYTES } as const;
}

/** Each letter is a key. A final `.` is the end of the table. */
function scan(keys: string) {
  const rows = [...keys.replace(".", "")].map(row);
  return { rows, next: keys.endsWith(".") ? null : (rows.at(-1) ?? null) };
}

/** The first page had `a` and `b`, and the second is open. */
function afterFirstPage(): PassCount {
  const count = new PassCount();
  count.addScan(BEFORE_ALL, scan("ab"), 0);
  count.beginPage(row("b"));
  return count;
}

test.each([
  ["cdeg.", false],
  ["cdg.", true],
])("a row that is created in a repeated page makes up for no hidden one: %s", (again, fails) => {
  const count = afterFirstPage();
  count.addScan(row("b"), scan("ce"), 5);
  count.changed(row("d"), 1);
  count.beginPage(row("b"));
  count.addScan(row("b"), scan(again), 6);
  expect(count.hasFailed).toBe(fails);
});

test("a page that was cut keeps the rows and the writes up to its end", () => {
  const count = afterFirstPage();
  count.addScan(row("b"), scan("cegi"), 0);
  for (const key of "dh") count.changed(row(key), 1);
  for (const key of "ag") count.changed(row(key), -1);
  count.beginPage(row("e"));
  expect(count).toMatchObject({ rows: 4, through: row("e") });
});

test.each([
  ["d", 4, "d"],
  ["f", 4, "d"],
  ["h", 8, "h"],
])("a page that ends at %s takes skipped rows back in whole spans", (end, rows, through) => {
  const count = afterFirstPage();
  count.addSkipped(row("b"), scan("cd"), 0);
  count.addSkipped(row("d"), scan("egh"), 0);
  count.addScan(row("h"), scan("i"), 0);
  count.changed(row("f"), 1);
  count.beginPage(row(end));
  expect(count).toMatchObject({ rows, through: row(through) });
});

test("a flood of writes costs the count of the open page, and no more", () => {
  const count = afterFirstPage();
  count.addScan(row("b"), scan("cz"), 0);
  for (let i = 0; i < 5 * BACKUP_PAGE_ROWS; i++) count.changed(row(`d${i}`), 1);
  count.beginPage(row("c"));
  expect(count).toMatchObject({ rows: 2, through: row("b") });
});

test("a cursor before the open page counts from nothing", () => {
  const count = afterFirstPage();
  count.beginPage(row("a"));
  expect(count).toMatchObject({ rows: 0, through: BEFORE_ALL });
});
