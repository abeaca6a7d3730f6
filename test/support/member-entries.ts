/** Gossip entries for tests. */
import type { MemberEntry } from "../../src/cluster/members/member-entry.ts";
import { parseNodeId, parseRegionId, parseZoneId } from "../../src/core/base/ids.ts";

/** An entry without a report. */
export function entryOf(changes: Partial<MemberEntry>): MemberEntry {
  return {
    id: parseNodeId("b".repeat(32)),
    incarnation: 1,
    nonce: 1,
    counter: 1,
    url: "http://10.0.0.2:7070",
    peerUrl: "http://10.0.0.2:7071",
    region: parseRegionId("eu"),
    zone: parseZoneId("a"),
    role: "storage",
    weight: 1,
    keys: 0,
    bytes: 0,
    hints: { count: 0, bytes: 0 },
    joinsOnOrder: false,
    replaces: "",
    wantsToJoin: false,
    leaving: false,
    clockIsOff: false,
    isOpenAnyway: false,
    hasPlatform: true,
    ...changes,
  };
}

/** The entry of an idle member in one of its gossip rounds, with all parts of a report. */
export function idleEntry(counter: number, changes: Partial<MemberEntry> = {}): MemberEntry {
  const sequence = counter - 1;
  const links = { cut: [], cutCount: 0, unconfirmed: [] };
  const report = {
    sequence,
    disk: { fsyncMs: null, peersFsyncMs: null, isSlow: false },
    backupMs: 0,
    process: {
      version: "1.0.0",
      diskBytes: 2 ** 40,
      freeBytes: 2 ** 39 - 4_096 * counter,
      peerTls: null,
      isRebuilding: false,
    },
    serving: { sequence, isReady: true, links },
    scheduledBackup: null,
    reads: { window: 1 + Math.floor(counter / 120), isReadBound: false },
  };
  return entryOf({ counter, report, ...changes });
}
