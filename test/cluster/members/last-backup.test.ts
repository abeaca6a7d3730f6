import { expect, test } from "bun:test";
import { LastBackup } from "../../../src/cluster/members/last-backup.ts";
import type { Member } from "../../../src/cluster/members/member-list.ts";
import type { MetaStore } from "../../../src/env/meta-store.ts";

const NOW_MS = 1_767_225_600_000;

function node(stored = new Map<string, Uint8Array>(), nowMs = NOW_MS) {
  return { stored, last: new LastBackup(stored as unknown as MetaStore, () => nowMs) };
}

const peers = (...times: (number | undefined)[]) =>
  times.map((backupMs) => ({ entry: { report: { backupMs } } }) as Member);

test("the latest time of any peer is adopted, and survives a restart", () => {
  const { stored, last } = node();
  expect([last.atMs, last.collect()[0]?.value]).toEqual([null, 0]);
  last.adopt(peers(NOW_MS - 2_000, undefined, NOW_MS - 1_000));
  last.adopt(peers(NOW_MS - 3_000));
  expect(node(stored).last.collect()[0]?.value).toBe(NOW_MS / 1000 - 1);
});

test("a time from a clock that was ahead is not believed, and is replaced", () => {
  const ahead = node(new Map(), NOW_MS + 3_600_000);
  ahead.last.record();
  const { last } = node(ahead.stored);
  last.adopt(peers(NOW_MS + 3_600_000));
  expect(last.atMs).toBe(null);
  last.adopt(peers(NOW_MS - 1));
  expect(last.atMs).toBe(NOW_MS - 1);
});
