import { expect, test } from "bun:test";
import {
  decodeEntry,
  encodeEntry,
  type MemberEntry,
} from "../../../../src/cluster/members/member-entry.ts";
import { MemberList, type MemberListHooks } from "../../../../src/cluster/members/member-list.ts";
import type { MemberReport } from "../../../../src/cluster/members/member-report.ts";
import { parseMachineId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { FailureDetector } from "../../../../src/core/layout/failure-detector.ts";
import { entryOf } from "../../../support/member-entries.ts";

const NODE = entryOf({}).id;
/** Fields that nodes of 0.1.0 write. */
const RELEASED_FIELDS = 15;

/** As a node of 0.1.0 passes it on. */
function passedOn(entry: MemberEntry): MemberEntry {
  return decodeEntry(encodeEntry(entry).slice(0, RELEASED_FIELDS));
}

function listOf(changes: Partial<MemberListHooks> = {}): MemberList {
  const nothing = (): void => undefined;
  const hooks = { onSelf: nothing, onAddress: nothing, onNewProcess: nothing, isKept: () => true };
  return new MemberList(parseNodeId("a".repeat(32)), new FailureDetector(), {
    ...hooks,
    ...changes,
  });
}

test("an entry says whether its node takes pieces; a released node's does not", () => {
  expect(decodeEntry(encodeEntry(entryOf({})))).toEqual(entryOf({}));
  expect(passedOn(entryOf({}))).toEqual(
    entryOf({
      takesPieces: false,
      knowsTokens: false,
      knowsRebalance: false,
      knowsKinds: false,
      knowsPartitionKeys: false,
      knowsLimits: false,
      takesSlices: false,
      skipsNewRows: false,
      knowsWindows: false,
      knowsMachines: false,
      knowsStripes: false,
      knowsTransactions: false,
      hasPlatform: false,
      takesFoldedWrites: false,
      takesHeartbeats: false,
      evictsTokens: false,
    }),
  );
});

test("the ability to take pieces survives relaying by a released node", () => {
  const members = listOf();
  members.merge(entryOf({}), 0);
  expect(members.merge(passedOn(entryOf({ counter: 2 })), 1)).toBe(true);
  expect(members.get(NODE)?.entry).toEqual(entryOf({ counter: 2 }));
});

test("a supervised member's place on its machine survives the wire, and relaying by a released node", () => {
  // A member that leaves after `--cores` was lowered.
  const place = { machine: parseMachineId("a"), stripe: 3, cores: 2, ownUrl: "http://a:7470" };
  const members = listOf();
  members.merge(decodeEntry(encodeEntry(entryOf(place))), 0);
  members.merge(passedOn(entryOf({ ...place, counter: 2 })), 1);
  expect(members.get(NODE)?.entry).toEqual(entryOf({ ...place, counter: 2 }));
});

test("that a process takes pieces is learned from an older entry too", () => {
  const members = listOf();
  members.merge(passedOn(entryOf({ counter: 3 })), 0);
  expect(members.get(NODE)?.entry.takesPieces).toBe(false);
  expect(members.merge(entryOf({ counter: 2 }), 1)).toBe(false);
  expect(members.get(NODE)?.entry).toEqual(entryOf({ counter: 3 }));
});

test("a node that goes back to the released program takes no pieces from then on", () => {
  const members = listOf();
  members.merge(entryOf({}), 0);
  members.merge(passedOn(entryOf({ incarnation: 2, nonce: 9 })), 1);
  expect(members.get(NODE)?.entry.takesPieces).toBe(false);
});

test("a label survives relaying by an older node, and travels with or without a report", () => {
  const machine = parseMachineId("db1.example");
  const reported = entryOf({ machine, report: { ...reportOf(1), backupMs: 0 } });
  expect(decodeEntry(encodeEntry(reported))).toEqual(reported);
  expect(decodeEntry(encodeEntry(entryOf({ machine })))).toEqual(entryOf({ machine }));
  const members = listOf();
  members.merge(entryOf({ machine }), 0);
  members.merge(passedOn(entryOf({ machine, counter: 2 })), 1);
  expect(members.get(NODE)?.entry).toEqual(entryOf({ machine, counter: 2 }));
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

test("the latest verdict on reads survives reports that version 0.4.0 has relayed", () => {
  const members = listOf();
  const windowAfter = (sequence: number, window?: number) => {
    const reads = window === undefined ? undefined : { window, isReadBound: true };
    members.merge(entryOf({ counter: sequence, report: { ...reportOf(sequence), reads } }), 0);
    return members.get(NODE)?.entry.report?.reads?.window;
  };
  expect([windowAfter(1, 1), windowAfter(3), windowAfter(2, 2), windowAfter(1, 1)]).toEqual([
    1, 1, 2, 2,
  ]);
});

test("the links of a process survive a newer report that version 0.3.0 has relayed", () => {
  const members = listOf();
  const sequencesAfter = (sequence: number, hasLinks: boolean) => {
    const links = { cut: [], cutCount: 0, unconfirmed: [] };
    const serving = hasLinks ? { sequence, isReady: true, links } : undefined;
    members.merge(entryOf({ counter: sequence, report: { ...reportOf(sequence), serving } }), 0);
    const report = members.get(NODE)?.entry.report;
    return [report?.sequence, report?.serving?.sequence];
  };
  expect(sequencesAfter(2, true)).toEqual([2, 2]);
  expect(sequencesAfter(4, false)).toEqual([4, 2]);
  expect(sequencesAfter(3, true)).toEqual([4, 3]);
  expect(sequencesAfter(1, true)).toEqual([4, 3]);
});

test("the newest report of a process is kept, in whichever entry it arrives", () => {
  const members = listOf();
  const sequenceAfter = (entry: MemberEntry) => {
    members.merge(entry, 0);
    return members.get(NODE)?.entry.report?.sequence;
  };
  expect(sequenceAfter(entryOf({ counter: 1, report: reportOf(1) }))).toBe(1);
  expect(sequenceAfter(passedOn(entryOf({ counter: 3, report: reportOf(3) })))).toBe(1);
  expect(sequenceAfter(entryOf({ counter: 2, report: reportOf(2) }))).toBe(2);
  expect(sequenceAfter(entryOf({ counter: 4, report: reportOf(1) }))).toBe(2);
  expect(sequenceAfter(passedOn(entryOf({ incarnation: 2 })))).toBeUndefined();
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

test("the address book is saved again when a node has joined", () => {
  let told = 0;
  const members = listOf({ onAddress: () => told++ });
  members.merge(entryOf({ wantsToJoin: true }), 0);
  members.merge(entryOf({ wantsToJoin: true, counter: 2 }), 1);
  expect(told).toBe(1);
  members.merge(entryOf({ counter: 3 }), 2);
  expect(told).toBe(2);
});
