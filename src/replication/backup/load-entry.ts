/**
 * Writes one key of a cluster backup to its owners. The dots are derived from the restore's id and the entry, so
 * loading an entry again changes nothing, and two different values never share a dot.
 */
import { concatBytes, utf8Encode } from "../../core/base/bytes.ts";
import { type ActorId, actorIdFromBytes } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { BACKUP_LOAD_TIMEOUT_MS, STAMP_MAX } from "../../core/base/limits.ts";
import { type BackupEntry, encodeBackupEntry } from "../../core/records/backup-entry.ts";
import { highestOf, mergeContexts } from "../../core/records/context.ts";
import { counterTimeMs } from "../../core/records/counter-time.ts";
import { EMPTY_RECORD, liveSiblings, newestStamp } from "../../core/records/record.ts";
import type { CausalRecord, LargeValue, Sibling } from "../../core/records/version.ts";
import type { Reader } from "../get/reader.ts";
import type { SharedReads } from "../get/shared-reads.ts";
import { type RecordRuns, writeRecord } from "../put/write-record.ts";
import type { Replication } from "../replica/context.ts";
import type { Failure } from "../replica/requests.ts";
import { loadedCounter } from "./load-counter.ts";

const STRICT_QUORUM = { consistency: { level: "quorum" }, sloppy: false } as const;

export interface EntryToLoad {
  /** Chosen at random for each restore, and kept when it resumes. */
  readonly restoreId: string;
  readonly key: Key;
  readonly entry: BackupEntry;
  /** One for each sibling, checked against its hash. The caller holds the large ones. */
  readonly values: readonly (Uint8Array | LargeValue)[];
}

/** The part of a request path that loads an entry. */
export interface EntryPath {
  readonly r: Replication;
  readonly reader: Reader;
  readonly gets: Pick<SharedReads, "get">;
}

/** Null once a majority of the key's owners has the entry. */
export async function loadEntry(
  { r, gets, reader }: EntryPath,
  runs: RecordRuns,
  given: EntryToLoad,
): Promise<Failure | null> {
  const { key } = given;
  const namespace = r.membership.layout()?.namespaceById(key.namespace);
  if (namespace === undefined) return { status: "namespace-not-found" };
  const timeoutMs = BACKUP_LOAD_TIMEOUT_MS;
  const deadlineMs = r.env.clock.monotonicMs() + timeoutMs;
  const get = { key, namespace, conflict: "siblings", session: null, timeoutMs } as const;
  let found = await gets.get(Object.assign(get, STRICT_QUORUM));
  // Heads suffice, so a value that is lost must not stop the restore that replaces it.
  if (found.status !== "ok" && r.env.clock.monotonicMs() < deadlineMs)
    found = await reader.get({ ...get, ...STRICT_QUORUM }, () => false);
  if (found.status !== "ok") return found;
  const present = found.record ?? EMPTY_RECORD;
  const { hasher } = r.env;
  const record =
    namespace.kind === "counters"
      ? loadedCounter(
          { ...given, hasher, namespace, actor: actorOf(r, given) },
          present,
          counterTimeMs(r.clock, present, null),
        )
      : recordOf(r, given, present);
  const written = await writeRecord(r, { key, ...STRICT_QUORUM }, record, deadlineMs, runs);
  return written.status === "ok" ? null : written;
}

function actorOf({ env }: Replication, { restoreId, entry }: EntryToLoad): ActorId {
  const seed = concatBytes(utf8Encode(`restore ${restoreId} `), encodeBackupEntry(entry));
  return actorIdFromBytes(env.hasher.hash128(seed));
}

/**
 * The siblings keep their stamps, in epoch 0. If the key was deleted here, they replace its tombstones, and must be
 * newer than those: the epoch is then their new time in ms, from which a repeated load makes the same record. A live
 * value is never replaced. It becomes a sibling.
 */
function recordOf(r: Replication, given: EntryToLoad, present: CausalRecord): CausalRecord {
  const { hasher } = r.env;
  const { entry, values } = given;
  const actor = actorOf(r, given);
  const earlier = highestOf(present.context, actor);
  const isDeleted =
    earlier === null &&
    present.siblings.length > 0 &&
    liveSiblings(present, r.clock.nowForExpiryMs()).length === 0;
  const epoch = earlier?.epoch ?? (isDeleted ? Math.floor(newestStamp(present) / 1000) + 1 : 0);
  const stamps = entry.siblings.map(({ stamp }) => stamp).sort((a, b) => a - b);
  const siblings = entry.siblings.map((sibling, index): Sibling => {
    const renewed = Math.min(STAMP_MAX, epoch * 1000 + stamps.indexOf(sibling.stamp));
    const value = values[index] as Uint8Array | LargeValue;
    return {
      deleted: sibling.deleted,
      valueBytes: sibling.valueBytes,
      contentType: sibling.contentType,
      metadata: sibling.metadata,
      expiresAtMs: sibling.expiresAtMs,
      dot: { actor, epoch, counter: index + 1 },
      stamp: epoch === 0 ? sibling.stamp : renewed,
      value,
      valueHash: sibling.deleted ? hasher.hash64(value as Uint8Array) : sibling.valueHash,
      // The conflict policy `majority` never outvotes a sloppy sibling.
      writeQuorum: 1,
      sloppy: true,
      idempotencyKey: "",
      bodyDigest: "",
    };
  });
  const context = [{ actor, epoch, counter: siblings.length }];
  return { context: isDeleted ? mergeContexts(present.context, context) : context, siblings };
}
