/**
 * One key of a cluster backup (docs/internals/backup-format.md): a line of JSON, followed by its siblings' values.
 * An entry has no vector clock. A restore makes a new one, so no dot of the old cluster can meet a dot of the new one.
 */
import { hex32, utf8Decode, utf8Length, utf8Write } from "../base/bytes.ts";
import { FormatError } from "../base/errors.ts";
import { checkContentType, checkKeyText, checkMetadataText } from "../base/key-rules.ts";
import {
  EXPIRES_AT_MAX_MS,
  LARGE_VALUE_BYTES,
  STAMP_MAX,
  VALUE_BYTES_MAX,
} from "../base/limits.ts";
import { bodyBytes } from "../base/slab.ts";
import type { Sibling } from "./version.ts";

export type BackupSibling = Pick<
  Sibling,
  "stamp" | "deleted" | "valueBytes" | "valueHash" | "contentType" | "metadata" | "expiresAtMs"
>;

export interface BackupEntry {
  /** The id of the key's namespace. */
  readonly namespace: number;
  readonly key: string;
  /** In the order of their dots, which breaks ties between equal stamps. Never empty. */
  readonly siblings: readonly BackupSibling[];
}

/** Why a part of the cluster's data may be missing from a backup. */
export interface BackupGap {
  /** The nodes that may hold what is missing, each with what is wrong with it, and the label of its machine. */
  readonly nodes: readonly {
    readonly id: string;
    readonly problem: string;
    readonly machine?: string;
  }[];
  /** Set if these nodes are on too few machines for a gap, but a quorum of earlier writes may have shared a machine. */
  readonly countsNodes?: true;
  /** The placement policy whose namespaces are affected. */
  readonly policy: string;
  /** Set if only this key is affected. */
  readonly key?: string;
}

/** The line that precedes the entries in a page of `GET /v1/cluster/backup/records`. */
export interface BackupPageHead {
  readonly entries: number;
  /** Null on the last page. */
  readonly cursor: string | null;
  /** The share that has been read, from 0 to 1. */
  readonly progress: number;
  readonly gaps: readonly BackupGap[];
  /** The members that have not shown all they hold, even if they are too few for a gap. */
  readonly incomplete: readonly string[];
}

/** The cursor that begins a full backup in key order. All its cursors begin so. */
export const KEY_ORDER_START = "k";

/** The page that voids all earlier ones. Its cursor is the start of the ring. */
export const STARTING_OVER = {
  status: "ok",
  entries: [],
  cursor: `0.0..${2 ** 44}`,
  progress: 0,
  gaps: [],
  incomplete: [],
} as const;

/** A point in the history of one member's database. */
export interface MemberPosition {
  /** In hex. */
  readonly database: string;
  readonly sequence: number;
}

/** By the id of each storage member; null if unknown. */
export type MemberPositions = Readonly<Record<string, MemberPosition | null>>;

/** The response of `GET /v1/cluster/backup/positions`. */
export interface BackupPositions {
  readonly members: MemberPositions;
  /** An id for the running process of each member that responded. */
  readonly starts: readonly string[];
  /** Always empty. The commands of 0.8.0 read it. */
  readonly tooOld: readonly string[];
  /** The positions were taken between these times, by the cluster's clock. */
  readonly fromMs: number;
  readonly toMs: number;
  /** The shortest `--grace-ms` of the members that responded. */
  readonly graceMs: number;
  /** No write is acknowledged later than this after its first copy was stored. */
  readonly writeLifeMs: number;
  /** The number of forced layouts so far. */
  readonly forced: number;
}

const NO_HASH = { hi: 0, lo: 0 };
const HASH = /^[0-9a-f]{16}$/;
const SIBLING_FIELDS = ["stamp", "deleted", "bytes", "hash", "type", "metadata", "expires"];

/** The entry's line, with its line feed. */
export function encodeBackupEntry({ namespace, key, siblings }: BackupEntry): Uint8Array {
  const line = `${JSON.stringify({ namespace, key, siblings: siblings.map(siblingJson) })}\n`;
  const bytes = bodyBytes.take(utf8Length(line));
  utf8Write(bytes, 0, line);
  return bytes;
}

function siblingJson(sibling: BackupSibling): object {
  const { stamp, valueBytes, valueHash, contentType, metadata, expiresAtMs } = sibling;
  if (sibling.deleted) return { stamp, deleted: true };
  return {
    stamp,
    bytes: valueBytes,
    hash: hex32(valueHash.hi) + hex32(valueHash.lo),
    type: contentType || undefined,
    metadata: metadata || undefined,
    expires: expiresAtMs || undefined,
  };
}

/** A tombstone stands in for a sibling that is deleted or has expired: it may still hide an older value. */
export function backupTombstone(stamp: number): BackupSibling {
  const empty = { valueBytes: 0, valueHash: NO_HASH, contentType: "", metadata: "" };
  return { stamp, deleted: true, ...empty, expiresAtMs: 0 };
}

/** In an increment, an entry without a live sibling says that the key is gone. */
export function isDeletion({ siblings }: BackupEntry): boolean {
  return siblings.every(({ deleted }) => deleted);
}

/** Null if the entry has several siblings, a tombstone or a large value. */
export function onlySmallValueOf({ siblings: [first, second] }: BackupEntry): BackupSibling | null {
  if (first === undefined || second !== undefined) return null;
  return first.deleted || first.valueBytes > LARGE_VALUE_BYTES ? null : first;
}

/** The bytes that follow the entry's line. */
export function valueBytesOfEntry({ siblings }: BackupEntry): number {
  return siblings.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
}

/** Accepts only what a node could have stored. @throws FormatError */
export function decodeBackupEntry(line: Uint8Array): BackupEntry {
  let json: unknown;
  try {
    json = JSON.parse(utf8Decode(line));
  } catch (cause) {
    throw new FormatError("Cannot read an entry: want a line of JSON in UTF-8", { cause });
  }
  const { namespace, key, siblings } = fieldsOf(json, ["namespace", "key", "siblings"]);
  if (!Array.isArray(siblings) || siblings.length === 0) throw fault("siblings", "a list");
  return {
    namespace: integer("namespace", namespace, 0xffff_ffff, 1),
    key: text("key", key, checkKeyText),
    siblings: siblings.map(readSibling),
  };
}

function readSibling(json: unknown): BackupSibling {
  const { stamp, deleted, bytes, hash, type, metadata, expires } = fieldsOf(json, SIBLING_FIELDS);
  if (deleted === true) return backupTombstone(integer("stamp", stamp, STAMP_MAX));
  if (typeof hash !== "string" || !HASH.test(hash)) throw fault("hash", "16 hex digits");
  return {
    stamp: integer("stamp", stamp, STAMP_MAX),
    deleted: false,
    valueBytes: integer("bytes", bytes, VALUE_BYTES_MAX),
    valueHash: {
      hi: Number.parseInt(hash.slice(0, 8), 16),
      lo: Number.parseInt(hash.slice(8), 16),
    },
    contentType: type === undefined ? "" : text("type", type, checkContentType),
    metadata: metadata === undefined ? "" : text("metadata", metadata, checkMetadataText),
    expiresAtMs: integer("expires", expires ?? 0, EXPIRES_AT_MAX_MS),
  };
}

/** An unknown field is an error, because a later version may put something there that must not be dropped. */
function fieldsOf(json: unknown, names: readonly string[]): Readonly<Record<string, unknown>> {
  const isObject = typeof json === "object" && json !== null;
  if (isObject && Object.keys(json).every((name) => names.includes(name))) {
    return json as Record<string, unknown>;
  }
  throw new FormatError(
    `Cannot read an entry: want an object with no fields but ${names.join(", ")}`,
  );
}

function integer(name: string, value: unknown, most: number, least = 0): number {
  const isInteger = typeof value === "number" && Number.isSafeInteger(value);
  if (isInteger && value >= least && value <= most) return value;
  throw fault(name, `a whole number from ${least} to ${most}`);
}

function text(name: string, value: unknown, check: (text: string) => string | null): string {
  if (typeof value !== "string" || !value.isWellFormed()) throw fault(name, "text");
  const reason = check(value);
  if (reason !== null) throw new FormatError(`Cannot read an entry: ${reason}`);
  return value;
}

function fault(name: string, want: string): FormatError {
  return new FormatError(`Cannot read "${name}" of an entry: want ${want}`);
}
