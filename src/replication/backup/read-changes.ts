/** Names this node's changed keys, and reads its rows of named keys, for an incremental backup. */
import type { MessageHandlers } from "../../cluster/peers/wire/peer-channel.ts";
import { keyAfter } from "../../core/base/bytes.ts";
import { actorIdToHex, type NodeId } from "../../core/base/ids.ts";
import { type Key, positionOf, RING_POSITIONS } from "../../core/base/key.ts";
import {
  BACKUP_SLICE_HINTS,
  BACKUP_SLICE_ROWS,
  CHANGES_SCAN_SLICE_ROWS,
  CHANGES_SCAN_SLICES_MAX,
  SHARD_RESPONSE_MS,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { recordBytes, withoutValues } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { PlacedRow } from "../../storage/contract/record-store.ts";
import { checkedLayout, type Guard } from "../messages/declaration.ts";
import { notReady } from "../messages/refusals.ts";
import { hintTarget, hintUsage, sideRowsIfHints } from "../replica/hint-rows.ts";
import { keyOf, noteUnreadable } from "../replica/rows.ts";
import {
  BACKUP_RUN,
  type Completeness,
  compareKeys,
  earlier,
  type KeyName,
  WINDOW,
  type WindowResponse,
  type WindowRow,
} from "./backup-messages.ts";
import {
  CHANGED_KEYS,
  type ChangedKeys,
  type ChangedKeysRequest,
  KEY_ROWS,
  type KeyRowsRequest,
  POSITION,
  type PositionResponse,
} from "./increment-messages.ts";
import { KEY_STATES, serveStates } from "./key-states.ts";
import { isNewRecord, isNewRow } from "./new-rows.ts";
import type { RunReader } from "./read-run.ts";
import {
  backupSlice,
  isRebuilding,
  lackingShards,
  readOwnersOf,
  readWindow,
  toSend,
  type WindowDeps,
} from "./read-window.ts";

const NO_BYTES = new Uint8Array(0);

/** What the scans of one response have found. */
interface Found {
  readonly names: KeyName[];
  /** A row was unreadable, so its key or its shard is unknown. */
  isDamaged: boolean;
}

export function backupHandlers(r: WindowDeps, runs: RunReader, guard: Guard): MessageHandlers {
  return [
    guard.serve(WINDOW, (request) => readWindow(r, checkedLayout(r), request)),
    guard.serve(BACKUP_RUN, (request) => runs(checkedLayout(r), request)),
    guard.serve(POSITION, () => readPosition(r)),
    guard.serve(CHANGED_KEYS, (request) => readChangedKeys(r, checkedLayout(r), request)),
    guard.serve(KEY_ROWS, (request) => readKeyRows(r, checkedLayout(r), request)),
    guard.serve(KEY_STATES, (request) => serveStates(r, request)),
  ];
}

export async function readPosition(r: WindowDeps): Promise<PositionResponse> {
  const { store, graceMs } = r;
  if (!r.may.showRows) throw notReady("the database may be an old copy");
  return await backupSlice(r, () => ({
    database: actorIdToHex(store.databaseId),
    sequence: store.lastSequence(),
    graceMs,
    start: actorIdToHex(store.actorId),
    epoch: store.takeEpoch(),
  }));
}

/** REQUIRES: `may.showRows`. The caller checks afterwards that the layout is still the same. @throws SqliteError */
export async function readChangedKeys(
  r: WindowDeps,
  layout: ActiveLayout,
  request: ChangedKeysRequest,
): Promise<ChangedKeys> {
  const before = completeness(r, layout, request.owned);
  // The sequence of a damaged row is lost with it.
  const names = r.rebuild.rows.map(({ key }) => nameOf(key));
  const found: Found = { names, isDamaged: false };
  // Hints come before rows, because handoff may turn a hint into a row of this node.
  const hintsEnd = request.owned ? null : await scanHints(r, request, found);
  const until = earlier(request.until, hintsEnd, compareKeys);
  const rowsEnd = await scanRows(r, layout, { ...request, until }, found);
  const rebuilding = before.rebuilding || found.isDamaged || isRebuilding(r);
  return { ...before, rebuilding, names, end: earlier(hintsEnd, rowsEnd, compareKeys) };
}

/** Call it before reading: a rebuild that ends meanwhile does not make the earlier slices complete. */
function completeness(r: WindowDeps, layout: ActiveLayout, owned: boolean): Completeness {
  const lacking = owned ? lackingShards(r, layout, 0, RING_POSITIONS) : [];
  return { rebuilding: isRebuilding(r), lacking };
}

function nameOf({ namespace, bytes }: Pick<Key, "namespace" | "bytes">): KeyName {
  return { namespace, keyBytes: bytes };
}

/**
 * How much of a response's room a scan has used. New rows take none while the scan has met no others, for as long as a
 * response may take: a few thousand for each round trip of the command would not catch up with the appends.
 */
function roomOf({ env: { clock } }: WindowDeps, rowsMax: number) {
  const endMs = clock.monotonicMs() + SHARD_RESPONSE_MS;
  let used = 0;
  return {
    isFull: (): boolean => used >= rowsMax,
    use: (rows: number, newRows: number): void => {
      const isFree = used === 0 && newRows === rows && clock.monotonicMs() <= endMs;
      if (!isFree) used += rows;
    },
  };
}

/** Returns the last key that it covers; null for all. */
async function scanHints(
  r: WindowDeps,
  { after, rowsMax, start }: ChangedKeysRequest,
  found: Found,
): Promise<KeyName | null> {
  if (hintUsage(r.store).count === 0) return null;
  let last = after;
  const room = roomOf(r, rowsMax);
  while (!room.isFull()) {
    const from = { namespace: last.namespace, bytes: last.keyBytes };
    const rows = await backupSlice(r, () => r.store.sideRowsAfter(from, BACKUP_SLICE_HINTS));
    let newRows = 0;
    for (const row of rows) {
      const { state, sideTable, key } = row;
      if (state !== "record") found.isDamaged = true;
      // A damaged key may be out of order, and must not turn the scan back.
      else last = nameOf(key);
      if (state !== "record" || hintTarget(sideTable) === null) continue;
      if (isNewRecord(r, start, row.record)) newRows++;
      else found.names.push(last);
    }
    room.use(rows.length, newRows);
    if (rows.length < BACKUP_SLICE_HINTS || found.isDamaged) return null;
  }
  return last;
}

/** Returns the last key that it covers; null for all up to `until`. */
async function scanRows(
  r: WindowDeps,
  layout: ActiveLayout,
  { owned, since, after, until, rowsMax, start: epochs }: ChangedKeysRequest,
  found: Found,
): Promise<KeyName | null> {
  const { store } = r;
  const isKnown =
    since?.database === actorIdToHex(store.databaseId) && since.sequence <= store.lastSequence();
  const afterSequence = isKnown ? since.sequence : 0;
  const room = roomOf(r, r.runRows ?? rowsMax);
  let slices = 0;
  let namespaces = 0;
  for (const { id: namespace } of layout.document.namespaces) {
    let start: Uint8Array | null = namespace > after.namespace ? NO_BYTES : null;
    if (namespace === after.namespace) start = keyAfter(after.keyBytes);
    const readAhead = store.readAhead.overlapping(namespace, null, CHANGES_SCAN_SLICE_ROWS);
    let seen = start;
    while (start !== null) {
      if (until !== null && compareKeys({ namespace, keyBytes: start }, until) > 0) return null;
      const from: KeyName = { namespace, keyBytes: start };
      // Even an empty namespace takes a turn. No key is empty, so this ends the page before the namespace.
      if (start === NO_BYTES && ++namespaces > CHANGES_SCAN_SLICES_MAX) return from;
      await readAhead(start, seen);
      const { rows, last, bound } = await backupSlice(r, () => slice(r, from, afterSequence));
      const old = rows.filter((row) => !isNewRow(r, epochs, row));
      for (const row of old) addRow(r, layout, owned, row, found);
      // The rows of the other pass count too, so that both passes end at about the same key.
      room.use(rows.length, rows.length - old.length);
      if (last === null) break;
      const end = { namespace, keyBytes: last };
      if (compareKeys(end, from) < 0) {
        found.isDamaged = true;
        return null;
      }
      slices += rows.length < BACKUP_SLICE_ROWS ? 1 : 0;
      if (room.isFull() || slices >= CHANGES_SCAN_SLICES_MAX) return end;
      start = keyAfter(last);
      seen = bound;
    }
  }
  return null;
}

interface Slice {
  readonly rows: readonly PlacedRow[];
  /** The last key that is covered, and the last that was looked at. Null at the end of the namespace. */
  readonly last: Uint8Array | null;
  readonly bound: Uint8Array | null;
}

/** SQLite passes over the unchanged rows. */
function slice(
  { store }: WindowDeps,
  { namespace, keyBytes: start }: KeyName,
  afterSequence: number,
): Slice {
  const range = { namespace, start, end: null, reverse: false };
  const [bound] = store.scanHeads({ ...range, skip: CHANGES_SCAN_SLICE_ROWS - 1, limit: 1 }).rows;
  const end = bound === undefined ? null : keyAfter(bound.keyBytes);
  const { rows } = store.scanHeads({ ...range, end, afterSequence, limit: BACKUP_SLICE_ROWS });
  const last = (rows[BACKUP_SLICE_ROWS - 1] ?? bound)?.keyBytes ?? null;
  return { rows, last, bound: bound?.keyBytes ?? null };
}

function addRow(
  r: WindowDeps,
  layout: ActiveLayout,
  owned: boolean,
  { namespace, keyBytes, position, state }: PlacedRow,
  found: Found,
): void {
  if (state !== "record") {
    found.isDamaged = true;
    noteUnreadable(r, { namespace, keyBytes });
  } else if (readOwnersOf(layout, { namespace, position })?.includes(r.self) === owned) {
    found.names.push({ namespace, keyBytes });
  }
}

/** REQUIRES and @throws as `readChangedKeys` */
export async function readKeyRows(
  r: WindowDeps,
  layout: ActiveLayout,
  request: KeyRowsRequest,
): Promise<WindowResponse> {
  const before = completeness(r, layout, request.owned);
  const rows: WindowRow[] = [];
  let end: WindowRow | null = null;
  let bytes = 0;
  for (let at = 0; at < request.names.length && end === null; at += BACKUP_SLICE_ROWS) {
    const names = request.names.slice(at, at + BACKUP_SLICE_ROWS);
    await r.store.readAhead.rows(names, "read", (name) => keyOf(r, name.namespace, name.keyBytes));
    const found = await backupSlice(r, () =>
      rowsOfKeys(r, layout, { ...request, names, bytesMax: request.bytesMax - bytes }),
    );
    rows.push(...found.rows);
    bytes += found.bytes;
    if (bytes >= request.bytesMax) end = rows.at(-1) ?? null;
  }
  const rebuilding = before.rebuilding || isRebuilding(r);
  return { ...before, rebuilding, rows, end, usedPercent: 0 };
}

/** Ends with the key that reaches `bytesMax`. */
function rowsOfKeys(
  r: WindowDeps,
  layout: ActiveLayout,
  request: KeyRowsRequest,
): { readonly rows: readonly WindowRow[]; readonly bytes: number } {
  const rows: WindowRow[] = [];
  let bytes = 0;
  for (const { namespace, keyBytes } of request.names) {
    const key = keyOf(r, namespace, keyBytes);
    if (key === null) continue;
    for (const record of recordsOf(r, layout, request, key)) {
      rows.push({ position: positionOf(key.hash), namespace, keyBytes, record });
      bytes += record === null ? 0 : recordBytes(record);
    }
    if (bytes >= request.bytesMax) break;
  }
  return { rows, bytes };
}

/** The key's hints and row, as far as they belong to this pass. Null stands for an unreadable one. */
function recordsOf(
  r: WindowDeps,
  layout: ActiveLayout,
  { owned, senders }: KeyRowsRequest,
  key: Key,
): (CausalRecord | null)[] {
  const records = (owned ? [] : sideRowsIfHints(r.store, key))
    .filter(({ sideTable }) => hintTarget(sideTable) !== null)
    .map((hint) => (hint.state === "record" ? toSend(r, hint.record) : null));
  const reads = readOwnersOf(layout, { namespace: key.namespace, position: positionOf(key.hash) });
  if (reads === null || reads.includes(r.self) !== owned) return records;
  const stored = r.store.peek(key);
  if (stored.state === "unknown") r.rebuild.noteUnreadable(key);
  if (stored.state === "unknown" || !r.may.countForRow(key)) return [...records, null];
  if (stored.state !== "record") return records;
  const sends = !owned || senders.find((node) => reads.includes(node as NodeId)) === r.self;
  return [...records, sends ? toSend(r, stored.record) : withoutValues(stored.record)];
}
