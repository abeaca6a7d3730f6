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
import { type MemberReport, memberReport } from "./member-report.ts";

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

/** Only the member itself creates its entries. Other nodes relay them unchanged. */
export interface MemberEntry extends Liveliness, LayoutMember {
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
  /** Accepts requests without a token, even in a closed cluster. */
  readonly isOpenAnyway: boolean;
  /** Has something to tell in the message `platform`. */
  readonly hasPlatform: boolean;
  /** Asks to join, but not to be added automatically. `wantsToJoin` is then false. */
  readonly joinsOnOrder: boolean;
  /** With `joinsOnOrder`: the operator's name for the member whose place it takes, or "". */
  readonly replaces: string;
  /** Absent from an entry of the address book. */
  readonly report?: MemberReport;
}

/** Only a supervised member declares a stripe. The layout gives one to the others. */
export type PlaceOnMachine = Pick<MemberEntry, "machine" | "stripe" | "cores" | "ownUrl">;

/** Positive if `a` is newer. */
export function compareLiveliness(a: Liveliness, b: Liveliness): number {
  if (a.incarnation !== b.incarnation) return a.incarnation - b.incarnation;
  if (a.nonce !== b.nonce) return a.nonce - b.nonce;
  return a.counter - b.counter;
}

/** The bits of an entry's field `flags`. A node refuses any other. */
const FLAGS = { wantsToJoin: 1, leaving: 2, clockIsOff: 4 };
const FLAGS_MAX = 7;
/** The bits of its field `abilities` that tell of the process. A node ignores any other. */
const STATES = { isOpenAnyway: 1 << 2, joinsOnOrder: 1 << 4, hasPlatform: 1 << 15 };
/**
 * The other 15 of the lowest 18 bits each announced a feature. 0.8.0 still reads them: without them it would refuse
 * joins and features, and send large values whole.
 */
const FEATURE_BITS = 0b11_0111_1111_1110_1011;
/** Fields that a later version adds at the end are ignored. */
const ENTRY_FIELDS_MAX = 32;

const COUNT_MAX = Number.MAX_SAFE_INTEGER;

type Bits<Name extends string> = Readonly<Record<Name, number>>;

function toBits<Name extends string>(
  bits: Bits<Name>,
  flags: Record<NoInfer<Name>, boolean>,
): number {
  let set = 0;
  for (const name in bits) if (flags[name]) set |= bits[name];
  return set;
}

function fromBits<Name extends string>(bits: Bits<Name>, set: number): Record<Name, boolean> {
  const flags = {} as Record<Name, boolean>;
  for (const name in bits) flags[name] = (set & bits[name]) !== 0;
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
    FEATURE_BITS | toBits(STATES, entry),
    ...encodeTail(entry),
  ];
}

/** Holds the place of a missing report before a label, where the wire takes no nil. */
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
  // NO_REPORT has no `backupMs`.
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

export const memberEntry = coded(encodeEntry, decodeEntry);

/**
 * An entry may end after its first 15 fields. Stored address books have such entries, and a node that is too old sends
 * them, and must be told so. @throws BadMessageError
 */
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
    ...fromBits(STATES, abilities),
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
