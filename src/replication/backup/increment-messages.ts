/** The peer messages of an incremental backup (docs/internals/protocol/data-messages.md). */
import {
  boolean,
  bytes,
  count,
  exactBytes,
  flat,
  int,
  list,
  mapped,
  noFields,
  nullable,
  optional,
  struct,
  text,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { bytesToHex, hexToBytes } from "../../core/base/bytes.ts";
import { BACKUP_PAGE_BYTES, BACKUP_PAGE_ROWS, MEMBERS_MAX } from "../../core/base/limits.ts";
import type { MemberPosition } from "../../core/records/backup-entry.ts";
import { dataMessage } from "../messages/declaration.ts";
import {
  type Completeness,
  type KeyName,
  PAGE_CHECKS,
  ROW_KEY_BYTES_MAX,
  shardNames,
  WINDOW_RESPONSE,
  type WindowRequest,
} from "./backup-messages.ts";
import { startEpochs } from "./new-rows.ts";

export interface PositionResponse extends MemberPosition {
  readonly graceMs: number;
  /** The actor id, in hex, which differs for each start. */
  readonly start: string;
  /** That actor has taken no higher epoch yet. */
  readonly epoch: number;
}

export interface ChangedKeysRequest
  extends Pick<WindowRequest, "layoutVersion" | "owned" | "start"> {
  /** Null, or a position that this database has not had, asks for every row. Hints are always named. */
  readonly since: MemberPosition | null;
  /** Exclusive. */
  readonly after: KeyName;
  /** Inclusive; null for all keys. */
  readonly until: KeyName | null;
  readonly rowsMax: number;
}

export interface ChangedKeys extends Completeness {
  /** In any order. Some may repeat, or lie after `end`. */
  readonly names: readonly KeyName[];
  /** The response is complete up to and including this key. Null if it reaches `until`. */
  readonly end: KeyName | null;
}

export interface KeyRowsRequest
  extends Pick<WindowRequest, "layoutVersion" | "owned" | "bytesMax" | "senders"> {
  /** In key order. */
  readonly names: readonly KeyName[];
}

const NAME = { namespace: count, keyBytes: bytes(ROW_KEY_BYTES_MAX) };
const name = struct<KeyName>(NAME);
const hexId = mapped(exactBytes(16), bytesToHex, hexToBytes);
const PLACE = { database: hexId, sequence: count };

export const POSITION = dataMessage({
  id: 83,
  name: "position",
  onDiskFull: "nothing-stored",
  // A position holds under any layout.
  layout: "in-handler",
  showsRows: true,
  request: noFields,
  response: wireStruct<PositionResponse>({
    ...PLACE,
    graceMs: count,
    start: hexId,
    epoch: count,
  }),
});

export const CHANGED_KEYS = dataMessage({
  id: 84,
  name: "changedKeys",
  ...PAGE_CHECKS,
  request: wireStruct<ChangedKeysRequest>({
    layoutVersion: int(1),
    owned: boolean,
    since: nullable(struct<MemberPosition>(PLACE)),
    after: name,
    until: nullable(name),
    rowsMax: int(1, BACKUP_PAGE_ROWS),
    start: optional(startEpochs),
  }),
  response: wireStruct<ChangedKeys>({
    names: flat<KeyName>(NAME, Number.MAX_SAFE_INTEGER),
    end: nullable(name),
    rebuilding: boolean,
    lacking: shardNames,
  }),
});

export const KEY_ROWS = dataMessage({
  id: 85,
  name: "keyRows",
  ...PAGE_CHECKS,
  request: wireStruct<KeyRowsRequest>({
    layoutVersion: int(1),
    owned: boolean,
    names: flat<KeyName>(NAME, BACKUP_PAGE_ROWS),
    bytesMax: int(1, BACKUP_PAGE_BYTES),
    senders: list(text(128), MEMBERS_MAX),
  }),
  response: WINDOW_RESPONSE,
});
