import { expect, test } from "bun:test";
import { LastBackup } from "../../../../src/cluster/members/last-backup.ts";
import type { Member } from "../../../../src/cluster/members/member-list.ts";
import { MemoryMeta } from "../../../support/cluster-world.ts";

const NOW_MS = 1_767_225_600_000;

function node(stored = new MemoryMeta(), nowMs = NOW_MS) {
  return { stored, last: new LastBackup(stored, () => nowMs) };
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
  const ahead = node(undefined, NOW_MS + 3_600_000);
  ahead.last.record(60_000);
  const { last } = node(ahead.stored);
  last.adopt(peers(NOW_MS + 3_600_000));
  expect(last.atMs).toBe(null);
  last.adopt(peers(NOW_MS - 1));
  expect([last.atMs, last.intervalMs]).toEqual([NOW_MS - 1, null]);
});

const MINUTE_MS = 60_000;

test.each([
  [undefined, 0, 26 * 3_600],
  [15 * MINUTE_MS, 900, 2_700],
  [1_440 * MINUTE_MS, 86_400, 26 * 3_600],
  [7 * 1_440 * MINUTE_MS, 604_800, 170 * 3_600],
])(
  "an interval of %s ms decides the allowed age, also after a restart",
  (intervalMs, intervalSeconds, ageMaxSeconds) => {
    const { stored, last } = node();
    last.record(intervalMs);
    expect(
      node(stored)
        .last.collect()
        .map(({ value }) => value),
    ).toEqual([NOW_MS / 1000, intervalSeconds, ageMaxSeconds]);
    // The stored time has a fixed length.
    expect(stored.get("last-backup")?.length).toBe(8);
  },
);

test("a backup without an interval ends that of a schedule only once that is overdue", () => {
  const { stored, last } = node();
  last.record(15 * MINUTE_MS);
  const intervalAfter = (minutes: number) => {
    const later = node(stored, NOW_MS + minutes * MINUTE_MS).last;
    const before = later.intervalMs;
    later.record();
    return [before, later.intervalMs];
  };
  expect(intervalAfter(45)).toEqual([900_000, 900_000]);
  expect(intervalAfter(46)).toEqual([900_000, null]);
});

test("the latest interval is adopted in any order, even after a report with only its time", () => {
  const reports = [
    { backupMs: NOW_MS },
    { backupMs: NOW_MS - 1, scheduledBackup: { atMs: NOW_MS - 1, intervalMs: 1_000 } },
    { backupMs: NOW_MS, scheduledBackup: { atMs: NOW_MS, intervalMs: 3_000 } },
    { backupMs: NOW_MS, scheduledBackup: { atMs: NOW_MS, intervalMs: 2_000 } },
  ];
  for (const order of [reports, reports.toReversed()]) {
    const { stored, last } = node();
    for (const report of order) last.adopt([{ entry: { report } } as Member]);
    expect(node(stored).last.intervalMs).toBe(2_000);
  }
});
