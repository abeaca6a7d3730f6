/** A node's gossip entry, and the order in which newer entries supersede older ones. */
import {
  type NodeId,
  parseNodeId,
  parseRegionId,
  parseZoneId,
  type RegionId,
  type ZoneId,
} from "../../core/base/ids.ts";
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
import { coded } from "../peers/wire/wire-struct.ts";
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
  /**
   * Asks to join, but not to be added automatically. It leaves `wantsToJoin` false, because a voter of 0.2.0 would
   * add it.
   */
  readonly joinsOnOrder: boolean;
  /** With `joinsOnOrder`: the operator's name for the member whose place it takes, or "". */
  readonly replaces: string;
}

/** Only the member itself creates its entries. Other nodes relay them unchanged. */
export interface MemberEntry extends Liveliness, Abilities {
  readonly id: NodeId;
  /** Client-facing ("" when it serves no clients) and peer-facing base addresses. */
  readonly url: string;
  readonly peerUrl: string;
  readonly region: RegionId;
  readonly zone: ZoneId;
  readonly role: "storage" | "gateway";
  readonly weight: number;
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

/** Positive if `a` is newer. */
export function compareLiveliness(a: Liveliness, b: Liveliness): number {
  if (a.incarnation !== b.incarnation) return a.incarnation - b.incarnation;
  if (a.nonce !== b.nonce) return a.nonce - b.nonce;
  return a.counter - b.counter;
}

const WANTS_TO_JOIN = 1;
const LEAVING = 2;
const CLOCK_IS_OFF = 4;
/** Every version since 0.1.0 refuses unknown flags, so append a field instead of adding one. */
const FLAGS_MAX = 7;
const TAKES_PIECES = 1;
const KNOWS_TOKENS = 2;
const IS_OPEN_ANYWAY = 4;
const KNOWS_REBALANCE = 8;
const JOINS_ON_ORDER = 16;
const KNOWS_KINDS = 32;
const KNOWS_PARTITION_KEYS = 64;
const KNOWS_LIMITS = 128;
const TAKES_SLICES = 256;
const EVICTS_TOKENS = 512;
/** Fields that a later version adds at the end are ignored. */
const ENTRY_FIELDS_MAX = 32;

const COUNT_MAX = Number.MAX_SAFE_INTEGER;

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
    (entry.wantsToJoin ? WANTS_TO_JOIN : 0) +
      (entry.leaving ? LEAVING : 0) +
      (entry.clockIsOff ? CLOCK_IS_OFF : 0),
    entry.hints.count,
    entry.hints.bytes,
    (entry.takesPieces ? TAKES_PIECES : 0) +
      (entry.knowsTokens ? KNOWS_TOKENS : 0) +
      (entry.isOpenAnyway ? IS_OPEN_ANYWAY : 0) +
      (entry.knowsRebalance ? KNOWS_REBALANCE : 0) +
      (entry.joinsOnOrder ? JOINS_ON_ORDER : 0) +
      (entry.knowsKinds ? KNOWS_KINDS : 0) +
      (entry.knowsPartitionKeys ? KNOWS_PARTITION_KEYS : 0) +
      (entry.knowsLimits ? KNOWS_LIMITS : 0) +
      (entry.takesSlices ? TAKES_SLICES : 0) +
      (entry.evictsTokens ? EVICTS_TOKENS : 0),
    ...(entry.replaces === "" && entry.report === undefined ? [] : [entry.replaces]),
    ...(entry.report === undefined ? [] : [memberReport.write(entry.report)]),
  ];
}

/** `entry` with the newest parts of the two reports. REQUIRES: both entries are of one process. */
export function withNewestReport(entry: MemberEntry, { report }: MemberEntry): MemberEntry {
  if (report === undefined) return entry;
  const newest = entry.report === undefined ? report : newestReport(entry.report, report);
  return newest === entry.report ? entry : { ...entry, report: newest };
}

/**
 * Adds the abilities that `other` reports for the same process: version 0.1.0 drops them when it relays an
 * entry, and a process never loses an ability. Returns `entry` itself if nothing is added.
 */
export function withAbilities(entry: MemberEntry, other: Abilities): MemberEntry {
  const takesPieces = entry.takesPieces || other.takesPieces;
  const knowsTokens = entry.knowsTokens || other.knowsTokens;
  const isOpenAnyway = entry.isOpenAnyway || other.isOpenAnyway;
  const knowsRebalance = entry.knowsRebalance || other.knowsRebalance;
  const knowsKinds = entry.knowsKinds || other.knowsKinds;
  const knowsPartitionKeys = entry.knowsPartitionKeys || other.knowsPartitionKeys;
  const knowsLimits = entry.knowsLimits || other.knowsLimits;
  const takesSlices = entry.takesSlices || other.takesSlices;
  const evictsTokens = entry.evictsTokens || other.evictsTokens;
  const joinsOnOrder = entry.joinsOnOrder || other.joinsOnOrder;
  const replaces = entry.replaces || other.replaces;
  const isSame =
    takesPieces === entry.takesPieces &&
    knowsTokens === entry.knowsTokens &&
    isOpenAnyway === entry.isOpenAnyway &&
    knowsRebalance === entry.knowsRebalance &&
    knowsKinds === entry.knowsKinds &&
    knowsPartitionKeys === entry.knowsPartitionKeys &&
    knowsLimits === entry.knowsLimits &&
    takesSlices === entry.takesSlices &&
    evictsTokens === entry.evictsTokens &&
    joinsOnOrder === entry.joinsOnOrder &&
    replaces === entry.replaces;
  if (isSame) return entry;
  return {
    ...entry,
    takesPieces,
    knowsTokens,
    isOpenAnyway,
    knowsRebalance,
    knowsKinds,
    knowsPartitionKeys,
    knowsLimits,
    takesSlices,
    evictsTokens,
    joinsOnOrder,
    replaces,
  };
}

export const memberEntry = coded(encodeEntry, decodeEntry);

/** @throws BadMessageError */
export function decodeEntry(value: WireValue | undefined): MemberEntry {
  const fields = asFields(value, "member", ENTRY_FIELDS_MAX);
  const flags = readInt(fields, 12, "member.flags", 0, FLAGS_MAX);
  const abilities = fields.length > 15 ? readInt(fields, 15, "member.abilities", 0, COUNT_MAX) : 0;
  return {
    id: readNodeId(fields, 0, "member.id"),
    ...readLiveliness(fields, 1),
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
    wantsToJoin: (flags & WANTS_TO_JOIN) !== 0,
    leaving: (flags & LEAVING) !== 0,
    clockIsOff: (flags & CLOCK_IS_OFF) !== 0,
    takesPieces: (abilities & TAKES_PIECES) !== 0,
    knowsRebalance: (abilities & KNOWS_REBALANCE) !== 0,
    knowsKinds: (abilities & KNOWS_KINDS) !== 0,
    knowsPartitionKeys: (abilities & KNOWS_PARTITION_KEYS) !== 0,
    knowsLimits: (abilities & KNOWS_LIMITS) !== 0,
    takesSlices: (abilities & TAKES_SLICES) !== 0,
    evictsTokens: (abilities & EVICTS_TOKENS) !== 0,
    knowsTokens: (abilities & KNOWS_TOKENS) !== 0,
    isOpenAnyway: (abilities & IS_OPEN_ANYWAY) !== 0,
    joinsOnOrder: (abilities & JOINS_ON_ORDER) !== 0,
    replaces:
      fields.length > 16 ? readString(fields, 16, "member.replaces", ADDRESS_CHARACTERS_MAX) : "",
    ...(fields.length > 17 && { report: memberReport.read(fields, 17, "member.report") }),
  };
}

/** Reads three fields, starting at `at`. @throws BadMessageError */
function readLiveliness(fields: WireFields, at: number): Liveliness {
  return {
    incarnation: readInt(fields, at, "incarnation", 0, COUNT_MAX),
    nonce: readInt(fields, at + 1, "nonce", 0, NONCE_MAX),
    counter: readInt(fields, at + 2, "counter", 0, COUNT_MAX),
  };
}

/** @throws BadMessageError */
export function readNodeId(fields: WireFields, index: number, name: string): NodeId {
  return readParsed<NodeId>(fields, index, name, 32, parseNodeId);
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
