/** Tells the check of a restore what an owner holds under many keys (docs/internals/protocol/data-messages.md). */
import {
  bytes,
  checked,
  int,
  list,
  single,
  text,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { isBytes } from "../../core/base/bytes.ts";
import { parseNamespaceId } from "../../core/base/ids.ts";
import { type Key, makeKey } from "../../core/base/key.ts";
import { checkKeyText } from "../../core/base/key-rules.ts";
import { BACKUP_LOAD_KEYS_AT_ONCE, KEY_BYTES_MAX } from "../../core/base/limits.ts";
import type { BackupSibling } from "../../core/records/backup-entry.ts";
import { isLive } from "../../core/records/record.ts";
import { valuesIntact } from "../../core/records/record-codec.ts";
import type { Sibling } from "../../core/records/version.ts";
import { dataMessage } from "../messages/declaration.ts";
import type { Needs } from "../replica/context.ts";
import { sideRowsIfHints } from "../replica/hint-rows.ts";
import { stillOwns } from "../routing/still-owns.ts";
import { PAGE_CHECKS } from "./backup-messages.ts";

/** A stamp as a float64, and a value's hash. */
export const STATE_BYTES = 16;
const HASH_AT = 8;
/** In place of the stamp, for a key of which the owner proves nothing. */
const NO_STAMP = -1;

interface StatesRequest {
  readonly layoutVersion: number;
  readonly namespace: number;
  readonly keys: readonly string[];
}

const keyText = checked(text(KEY_BYTES_MAX), (key) => checkKeyText(key) === null, "a key");

export const KEY_STATES = dataMessage({
  id: 111,
  name: "keyStates",
  ...PAGE_CHECKS,
  request: wireStruct<StatesRequest>({
    layoutVersion: int(1),
    namespace: int(1, 0xffff_ffff),
    keys: list(keyText, BACKUP_LOAD_KEYS_AT_ONCE),
  }),
  response: single("states", bytes(STATE_BYTES * BACKUP_LOAD_KEYS_AT_ONCE)),
});

export type StatesDeps = Needs<"clock" | "env" | "may" | "membership" | "rebuild"> &
  Needs<"scheduler" | "self" | "store">;

export function serveStates(r: StatesDeps, request: StatesRequest): Promise<Uint8Array> {
  const namespace = parseNamespaceId(request.namespace);
  const keys = request.keys.map((key) => makeKey(r.env.hasher, namespace, key));
  return readStates(r, keys);
}

/** One state for each key. The caller checks afterwards that the layout is still the same. @throws SqliteError */
export async function readStates(r: StatesDeps, keys: readonly Key[]): Promise<Uint8Array> {
  const states = new Uint8Array(STATE_BYTES * keys.length);
  const view = new DataView(states.buffer);
  await r.store.readAhead.rows(keys, "read", (key) => key);
  await r.scheduler.inSlices("restore", keys, (slice, from) => {
    const nowMs = r.clock.nowForExpiryMs();
    for (const [index, key] of slice.entries()) {
      const at = STATE_BYTES * (from + index);
      const sibling = onlyValueOf(r, key, nowMs);
      view.setFloat64(at, sibling?.stamp ?? NO_STAMP);
      view.setUint32(at + HASH_AT, sibling?.valueHash.hi ?? 0);
      view.setUint32(at + HASH_AT + 4, sibling?.valueHash.lo ?? 0);
    }
  });
  return states;
}

/** Whether the state at `index` is that of this sibling. A client can choose a value's hash, but not its stamp. */
export function isStateOf(states: DataView, index: number, sibling: BackupSibling): boolean {
  const at = STATE_BYTES * index;
  return (
    states.getFloat64(at) === sibling.stamp &&
    states.getUint32(at + HASH_AT) === sibling.valueHash.hi &&
    states.getUint32(at + HASH_AT + 4) === sibling.valueHash.lo
  );
}

/** Null unless this node would respond to a read with exactly one small value, and count towards its quorum. */
function onlyValueOf(r: StatesDeps, key: Key, nowMs: number): Sibling | null {
  const { may, store } = r;
  const counts = may.showRows && may.showAsAll && may.countForAllShards && may.countForRow(key);
  if (!counts || !stillOwns(r, key) || sideRowsIfHints(store, key).length > 0) return null;
  const stored = store.peek(key);
  if (stored.state === "unknown") r.rebuild.noteUnreadable(key);
  if (stored.state !== "record" || !store.isDurable(stored.sequence)) return null;
  const [sibling, second] = stored.record.siblings;
  if (sibling === undefined || second !== undefined || !isLive(sibling, nowMs)) return null;
  // The file of a large value is verified only as it is read.
  if (!isBytes(sibling.value)) return null;
  // The store verifies a row that it reads from disk, but not one from its cache.
  return valuesIntact(r.env.hasher, stored.record) ? sibling : null;
}
