import { expect, test } from "bun:test";
import { loadAddressBook, saveAddressBook } from "../../../../src/cluster/members/address-book.ts";
import {
  decodeEntry,
  encodeEntry,
  type MemberEntry,
} from "../../../../src/cluster/members/member-entry.ts";
import { MemberList, type MemberListHooks } from "../../../../src/cluster/members/member-list.ts";
import type { MemberReport } from "../../../../src/cluster/members/member-report.ts";
import { parseMachineId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { FailureDetector } from "../../../../src/core/layout/failure-detector.ts";
import type { Env } from "../../../../src/env/env.ts";
import type { MetaStore } from "../../../../src/env/meta-store.ts";
import { entryOf } from "../../../support/member-entries.ts";

const NODE = entryOf({}).id;

function listOf(changes: Partial<MemberListHooks> = {}): MemberList {
  const nothing = (): void => undefined;
  const hooks = { onSelf: nothing, onAddress: nothing, onNewProcess: nothing, isKept: () => true };
  return new MemberList(parseNodeId("a".repeat(32)), new FailureDetector(), {
    ...hooks,
    ...changes,
  });
}

test("an entry has the feature bits that 0.8.0 reads, beside those of its process", () => {
  const bitsOf = (changes: Partial<MemberEntry>) => {
    const entry = entryOf({ hasPlatform: false, ...changes });
    expect(decodeEntry(encodeEntry(entry))).toEqual(entry);
    return encodeEntry(entry)[15];
  };
  const features = 2 ** 18 - 1 - 4 - 16 - 32_768;
  const changes = [{}, { isOpenAnyway: true }, { joinsOnOrder: true }, { hasPlatform: true }];
  expect(changes.map(bitsOf)).toEqual([0, 4, 16, 32_768].map((bit) => features + bit));
});

test("an entry of the oldest address books, which ends before those bits, is read", () => {
  const stored = encodeEntry(entryOf({})).slice(0, 15);
  expect(decodeEntry(stored)).toEqual(entryOf({ hasPlatform: false }));
});

test("a supervised member's place on its machine survives the wire", () => {
  // A member that leaves after `--cores` was lowered.
  const place = { machine: parseMachineId("a"), stripe: 3, cores: 2, ownUrl: "http://a:7470" };
  expect(decodeEntry(encodeEntry(entryOf(place)))).toEqual(entryOf(place));
});

test("a label travels with or without a report", () => {
  const machine = parseMachineId("db1.example");
  const reported = entryOf({ machine, report: { ...reportOf(1), backupMs: 0 } });
  expect(decodeEntry(encodeEntry(reported))).toEqual(reported);
  expect(decodeEntry(encodeEntry(entryOf({ machine })))).toEqual(entryOf({ machine }));
});

function reportOf(sequence: number): MemberReport {
  return { sequence, disk: { fsyncMs: 300.5, peersFsyncMs: null, isSlow: true } };
}

test("a report may have fields of a later version", () => {
  const fields = encodeEntry(entryOf({ report: reportOf(1) }));
  const later = [
    ...fields.slice(0, -1),
    [
      1,
      [300.5, null, true, 1024],
      5,
      ["9.9.9", 8, 4, [7, true, false, 1], true, false, [6, true, 1], true, null, "embedded", 2, 1],
      [1, true, [[NODE], 9, [], [NODE], 1], [true, 3, false, "EIO", 1], 1],
      [4, 900, 1],
      [2, true, 1],
      1,
    ],
  ];
  const peerTls = { expiresAtMs: 7, allowsPlain: true, isReloadRefused: false };
  const process = { version: "9.9.9", diskBytes: 8, freeBytes: 4, peerTls, isRebuilding: true };
  const serving = {
    sequence: 1,
    isReady: true,
    links: { cut: [NODE], cutCount: 9, unconfirmed: [], dropsLarge: [NODE] },
    space: { isFull: true, freeInodesPercent: 3, isOutOfInodes: false, fault: "EIO" },
  };
  expect(decodeEntry(later)).toEqual(
    entryOf({
      report: {
        ...reportOf(1),
        backupMs: 5,
        process: {
          ...process,
          hasClients: false,
          https: { expiresAtMs: 6, isReloadRefused: true },
          isReapingBehind: true,
          outdated: null,
          checkpointObstacle: "embedded",
          stalledIntents: 2,
        },
        serving,
        scheduledBackup: { atMs: 4, intervalMs: 900 },
        reads: { window: 2, isReadBound: true },
      },
    }),
  );
});

test("the report of a process outlasts an entry from an address book, and ends with the process", () => {
  const members = listOf();
  const sequenceAfter = (entry: MemberEntry) => {
    members.merge(entry, 0);
    return members.get(NODE)?.entry.report?.sequence;
  };
  expect(sequenceAfter(entryOf({ counter: 2 }))).toBeUndefined();
  expect(sequenceAfter(entryOf({ counter: 1, report: reportOf(1) }))).toBe(1);
  expect(sequenceAfter(entryOf({ counter: 3 }))).toBe(1);
  expect(sequenceAfter(entryOf({ counter: 4, report: reportOf(4) }))).toBe(4);
  expect(sequenceAfter(entryOf({ counter: 3, report: reportOf(3) }))).toBe(4);
  expect(sequenceAfter(entryOf({ incarnation: 2 }))).toBeUndefined();
  expect(sequenceAfter(entryOf({ counter: 5, report: reportOf(5) }))).toBeUndefined();
});

test("reports each restart of a member once, but not its first process", () => {
  let started = 0;
  const members = listOf({ onNewProcess: () => started++ });
  members.merge(entryOf({}), 0);
  members.merge(entryOf({ counter: 2 }), 1);
  expect(started).toBe(0);
  members.merge(entryOf({ incarnation: 2, nonce: 9 }), 2);
  members.merge(entryOf({ incarnation: 2, nonce: 9, counter: 2 }), 3);
  members.merge(entryOf({ counter: 3 }), 4);
  expect(started).toBe(1);
});

// A founder that restarted just after the others were admitted knew no address, and failed writes for seconds.
test("the address book has a joining node only if the layout has admitted it", () => {
  const env = { clock: { monotonicMs: () => 0 } } as Env;
  const isRemembered = (isKept: boolean): boolean => {
    const meta = new Map<string, Uint8Array>() as unknown as MetaStore;
    const [before, after] = [listOf({ isKept: () => isKept }), listOf()];
    before.merge(entryOf({ wantsToJoin: true }), 0);
    saveAddressBook(env, meta, before);
    loadAddressBook(env, meta, after);
    return after.get(NODE) !== undefined;
  };
  expect([true, false].map(isRemembered)).toEqual([true, false]);
});

test("the address book is saved again when a node has joined", () => {
  let told = 0;
  const members = listOf({ onAddress: () => told++ });
  members.merge(entryOf({ wantsToJoin: true }), 0);
  members.merge(entryOf({ wantsToJoin: true, counter: 2 }), 1);
  expect(told).toBe(1);
  members.merge(entryOf({ counter: 3 }), 2);
  expect(told).toBe(2);
});
