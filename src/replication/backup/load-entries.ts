/** Loads a stream of backup entries, many at a time, in bounded memory. */

import { ADMINISTRATION } from "../../core/access/fair-shares.ts";
import { isBytes } from "../../core/base/bytes.ts";
import { FormatError } from "../../core/base/errors.ts";
import { parseNamespaceId } from "../../core/base/ids.ts";
import { type Key, makeKey } from "../../core/base/key.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  BACKUP_LINE_BYTES_MAX,
  BACKUP_LOAD_BYTES_AT_ONCE,
  BACKUP_LOAD_KEYS_AT_ONCE,
  BACKUP_LOAD_TIMEOUT_MS,
  LARGE_VALUE_BYTES,
  PIECE_BYTES,
  REVISION_RESTORED_MAX,
} from "../../core/base/limits.ts";
import {
  type BackupEntry,
  type BackupSibling,
  decodeBackupEntry,
  valueBytesOfEntry,
} from "../../core/records/backup-entry.ts";
import type { LargeValue } from "../../core/records/version.ts";
import type { ByteStream } from "../../env/byte-stream.ts";
import type { TakenValue } from "../../storage/contract/large-values.ts";
import type { AtomicKeys } from "../atomic/atomic-keys.ts";
import type { SliceScheduler } from "../bulk/slice-scheduler.ts";
import { recordRuns } from "../put/write-record.ts";
import type { Replication } from "../replica/context.ts";
import type { Failure } from "../replica/requests.ts";
import { stillOwns } from "../routing/still-owns.ts";
import { type EntryPath, type EntryToLoad, loadEntry } from "./load-entry.ts";

type LoadPath = EntryPath & { readonly atomic: AtomicKeys };

/** After a failure, any of the entries may have been loaded. */
export type LoadOutcome = { readonly status: "ok"; readonly entries: number } | Failure;

/** @throws FormatError for a malformed entry, DiskFullError, and whatever the stream throws. */
export async function loadEntries(
  path: LoadPath,
  slices: SliceScheduler,
  restoreId: string,
  stream: ByteStream,
): Promise<LoadOutcome> {
  const { r } = path;
  let entries = 0;
  for (;;) {
    const files: TakenValue[] = [];
    try {
      const group = await readGroup(r, restoreId, stream, files);
      if (group.length === 0) return { status: "ok", entries };
      // Another node may have created the namespace a moment ago.
      const isKnown = ({ key }: EntryToLoad) => r.membership.layout()?.namespaceById(key.namespace);
      if (!group.every(isKnown)) await r.refreshLayout();
      const failure = await loadGroup(path, slices, group);
      if (failure !== null) return failure;
      entries += group.length;
    } finally {
      for (const file of files) file.release();
    }
  }
}

/** Returns the first failure, after which no further entry starts. */
async function loadGroup(
  path: LoadPath,
  slices: SliceScheduler,
  group: readonly EntryToLoad[],
): Promise<Failure | null> {
  const { r, atomic } = path;
  const runs = recordRuns(r);
  let failure: Failure | null = null;
  await r.store.readAhead.rows(group, "write", ({ key }) => (stillOwns(r, key) ? key : null));
  await slices.run({
    caller: ADMINISTRATION,
    count: group.length,
    timeoutMs: BACKUP_LOAD_TIMEOUT_MS,
    bytesOf: (index) => valueBytesOfEntry((group[index] as EntryToLoad).entry),
    start: async (index) => {
      if (failure !== null) return;
      const given = group[index] as EntryToLoad;
      const isAtomic = r.membership.layout()?.namespaceById(given.key.namespace)?.kind === "atomic";
      const load = () => (isAtomic ? loadAtomic(atomic, given) : loadEntry(path, runs, given));
      const failed = await r.scheduler.run("restore", load, "entry");
      failure ??= failed;
    },
    skip: () => {
      failure ??= { status: "overloaded" };
    },
  });
  return failure;
}

/** The entries that are in memory together. Large values go to files, which are added to `files`. */
async function readGroup(
  r: Replication,
  restoreId: string,
  stream: ByteStream,
  files: TakenValue[],
): Promise<EntryToLoad[]> {
  const group: EntryToLoad[] = [];
  let bytes = 0;
  while (group.length < BACKUP_LOAD_KEYS_AT_ONCE && bytes < BACKUP_LOAD_BYTES_AT_ONCE) {
    const line = await stream.line(BACKUP_LINE_BYTES_MAX);
    if (line === null) break;
    const entry = decodeBackupEntry(line);
    const key = makeKey(r.env.hasher, parseNamespaceId(entry.namespace), entry.key);
    const values: (Uint8Array | LargeValue)[] = [];
    for (const sibling of entry.siblings) {
      const isLarge = sibling.valueBytes > LARGE_VALUE_BYTES;
      const read = isLarge
        ? await readLarge(r, key, sibling, stream)
        : await stream.copy(sibling.valueBytes);
      if (!isBytes(read)) files.push(read);
      checkHash(r, entry, sibling, read);
      values.push(isBytes(read) ? read : read.value);
    }
    group.push({ restoreId, key, entry, values });
    bytes += line.length + valueBytesOfEntry(entry);
  }
  return group;
}

async function readLarge(
  r: Replication,
  key: Key,
  { valueBytes }: BackupSibling,
  stream: ByteStream,
): Promise<TakenValue> {
  const writer = r.store.values.begin(key, "transfer-values");
  try {
    for await (const part of stream.parts(valueBytes, PIECE_BYTES)) await writer.write(part);
    return await writer.end();
  } catch (error) {
    writer.abandon();
    throw error;
  }
}

/** The hash is the one that the value got when it was first put, so it covers the whole way since. */
function checkHash(
  r: Replication,
  { key }: BackupEntry,
  { deleted, valueHash }: BackupSibling,
  read: Uint8Array | TakenValue,
): void {
  if (deleted) return;
  const { hi, lo } = isBytes(read) ? r.env.hasher.hash64(read) : read.valueHash;
  if (hi === valueHash.hi && lo === valueHash.lo) return;
  throw new FormatError(`A value of the key ${JSON.stringify(key)} does not match its hash`);
}

/**
 * An atomic key takes a round like any write, so it needs no dots of its own.
 * Null once the key has the entry's value or a later one. @throws FormatError if no atomic key can hold the entry.
 */
function loadAtomic(
  atomic: AtomicKeys,
  { key, entry, values }: EntryToLoad,
): Promise<Failure | null> {
  const [sibling, ...others] = entry.siblings;
  const [value] = values;
  const fits = isBytes(value) && value.length <= ATOMIC_VALUE_BYTES_MAX;
  if (
    sibling?.deleted !== false ||
    others.length > 0 ||
    !fits ||
    sibling.stamp > REVISION_RESTORED_MAX
  ) {
    throw new FormatError(
      `Cannot load the key ${JSON.stringify(entry.key)} into an atomic namespace: want one value of at most ${ATOMIC_VALUE_BYTES_MAX} bytes, with a stamp of at most ${REVISION_RESTORED_MAX}`,
    );
  }
  const { contentType, metadata, expiresAtMs, stamp: revision } = sibling;
  const change = { op: "restore", value, contentType, metadata, expiresAtMs, revision } as const;
  return atomic.restore(key, change, BACKUP_LOAD_TIMEOUT_MS);
}
