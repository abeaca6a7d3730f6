/** A node's gossip entry, and the order in which newer entries supersede older ones. */
import { parseMachineId, parseRegionId, parseZoneId } from "../../core/base/ids.ts";
import { MEMBERS_MAX } from "../../core/base/limits.ts";
import type { LayoutMember } from "../../core/layout/layout.ts";
import { WEIGHT_MAX, WEIGHT_MIN } from "../../core/layout/layout-checks.ts";
import type { WireFields, WireValue } from "../peers/wire/peer-channel.ts";
import { NONCE_MAX } from "../peers/wire/probe-message.ts";
import {
  asFields,
  badField,
  readInt,
  readNumber,
  readParsed,
  readString,
} from "../peers/wire/wire-read.ts";
import { coded, nodeId } from "../peers/wire/wire-struct.ts";
import { ADDRESS_CHARACTERS_MAX } from "./cluster-limits.ts";
import { type MemberReport, memberReport, newestReport } from "./member-report.ts";

/**
 * A heartbeat, ordered by incarnation (a durable boot counter), then nonce (random at each start, so that two processes
 * with one id differ), then counter (incremented every round).
 */
export interface Liveliness {
  readonly incarnation: number;
  readonly nonce: number;
  readonly counter: number;
}

export interface HintLoad {
  readonly count: number;
  readonly bytes: number;
}

/** Fields that stay the same for a process. An older node drops those that it does not know when it relays an entry. */
export interface Abilities {
  /** Transfers large values in pieces. */
  readonly takesPieces: boolean;
  /** Supports access tokens and their peer messages. */
  readonly knowsTokens: boolean;
  /** Accepts requests without a token, even in a closed cluster. */
  readonly isOpenAnyway: boolean;
  /** Supports layouts with a rebalance. */
  readonly knowsRebalance: boolean;
  /** Supports atomic and counters namespaces. */
  readonly knowsKinds: boolean;
  /** Supports namespaces with a partition key. */
  readonly knowsPartitionKeys: boolean;
  /** Supports the limits of namespaces, and the right `backup`. */
  readonly knowsLimits: boolean;
  /** Takes the writes of several puts, and any reads of several gets, in one message. */
  readonly takesSlices: boolean;
  /** Deletes long-expired access tokens above the limit. */
  readonly evictsTokens: boolean;
  /** Reads the cursors of backups that leave out the rows created since they began. */
  readonly skipsNewRows: boolean;
  /** Supports adds to sliding windows. */
  readonly knowsWindows: boolean;
  /** Supports machine labels. Without this, the entry's label is unknown, because older nodes drop both. */
  readonly knowsMachines: boolean;
  /** Places partitions by stripe, and supports the members of a supervisor. */
  readonly knowsStripes: boolean;
  /** Supports namespaces with transactions. */
  readonly knowsTransactions: boolean;
  /** Has something to tell in the message `platform`. */
  readonly hasPlatform: boolean;
  /** Knows the message `foldedWrite`. */
  readonly takesFoldedWrites: boolean;
  /** Reads gossip in which heartbeats take the place of entries. */
  readonly takesHeartbeats: boolean;
  /**
   * Asks to join, but not to be added automatically. It leaves `wantsToJoin` false, because a voter of 0.2.0 would
   * add it.
   */
  readonly joinsOnOrder: boolean;
  /** With `joinsOnOrder`: the operator's name for the member whose place it takes, or "". */
  readonly replaces: string;
}

/** Only the member itself creates its entries. Other nodes relay them unchanged. */
export interface MemberEntry extends Liveliness, Abilities, LayoutMember {
  /** Client-facing ("" when it serves no clients) and peer-facing base addresses. */
  readonly url: string;
  readonly peerUrl: string;
  /** The client address of a supervised member alone. Its `url` leads to any member of its machine. */
  readonly ownUrl?: string | undefined;
  /** Load: rows and bytes held. */
  readonly keys: number;
  readonly bytes: number;
  /** Load: hinted writes held for unavailable members. */
  readonly hints: HintLoad;
  /** Not in its known layout, and asking to join. */
  readonly wantsToJoin: boolean;
  /** Shutting down gracefully: peers may route around it at once. */
  readonly leaving: boolean;
  /** Its clock is far from its peers': puts should go to other owners first. */
  readonly clockIsOff: boolean;
  /** Older nodes send none, and drop it when they relay an entry. */
  readonly report?: MemberReport;
}

/** Only a supervised member declares a stripe. The layout gives one to the others. Older nodes drop all of these. */
export type PlaceOnMachine = Pick<MemberEntry, "machine" | "stripe" | "cores" | "ownUrl">;

/** Positive if `a` is newer. */
export function compareLiveliness(a: Liveliness, b: Liveliness): number {
  if (a.incarnation !== b.incarnation) return a.incarnation - b.incarnation;
  if (a.nonce !== b.nonce) return a.nonce - b.nonce;
  return a.counter - b.counter;
}

/** Every version since 0.1.0 refuses unknown flags, so append a field instead of adding one. */
const FLAGS = ["wantsToJoin", "leaving", "clockIsOff"] as const;
const FLAGS_MAX = 7;
/** In the order of their bits: only ever append one. */
const ABILITIES = [
  "takesPieces",
  "knowsTokens",
  "isOpenAnyway",
  "knowsRebalance",
  "joinsOnOrder",
  "knowsKinds",
  "knowsPartitionKeys",
  "knowsLimits",
  "takesSlices",
  "evictsTokens",
  "skipsNewRows",
  "knowsWindows",
  "knowsMachines",
  "knowsStripes",
  "knowsTransactions",
  "hasPlatform",
  "takesFoldedWrites",
  "takesHeartbeats",
] as const;
/** Fields that a later version adds at the end are ignored. */
const ENTRY_FIELDS_MAX = 32;

const COUNT_MAX = Number.MAX_SAFE_INTEGER;

/** The first name has the lowest bit. */
function toBits<Name extends string>(names: readonly Name[], flags: Record<Name, boolean>): number {
  return names.reduce((bits, name, at) => (flags[name] ? bits | (1 << at) : bits), 0);
}

function fromBits<Name extends string>(names: readonly Name[], bits: number) {
  const flags = {} as Record<Name, boolean>;
  for (const [at, name] of names.entries()) flags[name] = (bits & (1 << at)) !== 0;
  return flags;
}

export function encodeEntry(entry: MemberEntry): WireFields {
  return [
    entry.id,
    entry.incarnation,
    entry.nonce,
    entry.counter,
    entry.url,
    entry.peerUrl,
    entry.region,
    entry.zone,
    entry.role === "gateway" ? 1 : 0,
    entry.weight,
    entry.keys,
    entry.bytes,
    toBits(FLAGS, entry),
    entry.hints.count,
    entry.hints.bytes,
    toBits(ABILITIES, entry),
    ...encodeTail(entry),
  ];
}

/** Holds the place of a missing report before a label. Version 0.5.0 would refuse a nil there. */
const NO_REPORT: MemberReport = {
  sequence: 0,
  disk: { fsyncMs: null, peersFsyncMs: null, isSlow: false },
};

/** The optional fields, up to the last one that has a value. */
function encodeTail(entry: MemberEntry): WireFields {
  const { replaces, report, machine, stripe = 0, cores, ownUrl = "" } = entry;
  if (machine !== undefined) {
    const supervised = cores === undefined ? [] : [stripe, cores, ownUrl];
    return [replaces, memberReport.write(report ?? NO_REPORT), machine, ...supervised];
  }
  if (report !== undefined) return [replaces, memberReport.write(report)];
  return replaces === "" ? [] : [replaces];
}

function decodeTail(fields: WireFields): Pick<MemberEntry, "report"> & PlaceOnMachine {
  if (fields.length <= 17) return {};
  const report = memberReport.read(fields, 17, "member.report");
  if (fields.length === 18) return { report };
  const place = decodePlace(fields);
  // Every version that sends a label also reports `backupMs`.
  return report.backupMs === undefined ? place : { report, ...place };
}

function decodePlace(fields: WireFields): PlaceOnMachine {
  const machine = readParsed(fields, 18, "member.machine", 63, parseMachineId);
  if (fields.length === 19) return { machine };
  const cores = readInt(fields, 20, "member.cores", 1, MEMBERS_MAX);
  // After `--cores` was lowered, the members that leave have stripes beyond it.
  const stripe = readInt(fields, 19, "member.stripe", 0, MEMBERS_MAX - 1);
  if (fields[21] === "") return { machine, stripe, cores };
  return { machine, stripe, cores, ownUrl: readAddress(fields, 21, "member.ownUrl") };
}

/** `entry` with the newest parts of the two reports. REQUIRES: both entries are of one process. */
export function withNewestReport(entry: MemberEntry, { report }: MemberEntry): MemberEntry {
  if (report === undefined) return entry;
  const newest = entry.report === undefined ? report : newestReport(entry.report, report);
  return newest === entry.report ? entry : { ...entry, report: newest };
}

/**
 * Adds the abilities and the place on a machine that `other` reports for the same process: an older node drops them
 * when it relays an entry, and a process never loses them. Returns `entry` itself if nothing is added.
 */
export function withAbilities(entry: MemberEntry, other: Abilities & PlaceOnMachine): MemberEntry {
  const own = toBits(ABILITIES, entry);
  const all = own | toBits(ABILITIES, other);
  const replaces = entry.replaces || other.replaces;
  if (all === own && replaces === entry.replaces) return entry;
  const { machine, stripe, cores, ownUrl } = entry.machine === undefined ? other : entry;
  return {
    ...entry,
    ...fromBits(ABILITIES, all),
    replaces,
    ...(machine !== undefined && { machine }),
    ...(cores !== undefined && { stripe, cores }),
    ...(ownUrl !== undefined && { ownUrl }),
  };
}

export const memberEntry = coded(encodeEntry, decodeEntry);

/** @throws BadMessageError */
export function decodeEntry(value: WireValue | undefined): MemberEntry {
  const fields = asFields(value, "member", ENTRY_FIELDS_MAX);
  const flags = readInt(fields, 12, "member.flags", 0, FLAGS_MAX);
  const abilities = fields.length > 15 ? readInt(fields, 15, "member.abilities", 0, COUNT_MAX) : 0;
  return {
    id: nodeId.read(fields, 0, "member.id"),
    incarnation: readInt(fields, 1, "incarnation", 0, COUNT_MAX),
    nonce: readInt(fields, 2, "nonce", 0, NONCE_MAX),
    counter: readInt(fields, 3, "counter", 0, COUNT_MAX),
    url: fields[4] === "" ? "" : readAddress(fields, 4, "member.url"),
    peerUrl: readAddress(fields, 5, "member.peerUrl"),
    region: readParsed(fields, 6, "member.region", 63, parseRegionId),
    zone: readParsed(fields, 7, "member.zone", 63, parseZoneId),
    role: readInt(fields, 8, "member.role", 0, 1) === 1 ? "gateway" : "storage",
    weight: readNumber(fields, 9, "member.weight", WEIGHT_MIN, WEIGHT_MAX),
    keys: readInt(fields, 10, "member.keys", 0, COUNT_MAX),
    bytes: readInt(fields, 11, "member.bytes", 0, COUNT_MAX),
    hints: {
      count: readInt(fields, 13, "member.hintCount", 0, COUNT_MAX),
      bytes: readInt(fields, 14, "member.hintBytes", 0, COUNT_MAX),
    },
    ...fromBits(FLAGS, flags),
    ...fromBits(ABILITIES, abilities),
    replaces:
      fields.length > 16 ? readString(fields, 16, "member.replaces", ADDRESS_CHARACTERS_MAX) : "",
    ...decodeTail(fields),
  };
}

/** Scheme, host and perhaps port or path; no credentials, query, fragment, spaces or control characters. */
const ADDRESS = /^https?:\/\/[A-Za-z0-9.\-_~[\]:%]+(?:\/[A-Za-z0-9.\-_~/%]*)?$/;

export function isAddress(text: string): boolean {
  return text.length <= ADDRESS_CHARACTERS_MAX && ADDRESS.test(text);
}

function readAddress(fields: WireFields, index: number, name: string): string {
  const text = readString(fields, index, name, ADDRESS_CHARACTERS_MAX);
  if (!isAddress(text)) throw badField(name, "an http:// or https:// address");
  return text;
}
