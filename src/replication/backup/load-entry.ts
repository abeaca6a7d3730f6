/**
 * Writes one key of a cluster backup to its owners. The dots are derived from the restore's id and the entry, so
 * loading an entry again changes nothing, and two different values never share a dot.
 */
import { concatBytes, utf8Encode } from "../../core/base/bytes.ts";
import { actorIdFromBytes } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { BACKUP_LOAD_TIMEOUT_MS, STAMP_MAX } from "../../core/base/limits.ts";
import { type BackupEntry, encodeBackupEntry } from "../../core/records/backup-entry.ts";
import { highestOf, mergeContexts } from "../../core/records/context.ts";
import { EMPTY_RECORD, liveSiblings, newestStamp } from "../../core/records/record.ts";
import { encodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord, LargeValue, Sibling } from "../../core/records/version.ts";
import type { Reader } from "../get/reader.ts";
import { diskFull } from "../put/put-outcomes.ts";
import { spread } from "../put/spread.ts";
import type { Replication } from "../replica/context.ts";
import type { Failure } from "../replica/requests.ts";
import { type PutPlan, putPlanOf } from "../routing/plan.ts";

const STRICT_QUORUM = { consistency: { level: "quorum" }, sloppy: false } as const;

export interface EntryToLoad {
  /** Chosen at random for each restore, and kept when it resumes. */
  readonly restoreId: string;
  readonly key: Key;
  readonly entry: BackupEntry;
  /** One for each sibling, checked against its hash. The caller holds the large ones. */
  readonly values: readonly (Uint8Array | LargeValue)[];
}

/** Null once a majority of the key's owners has the entry. */
export async function loadEntry(
  r: Replication,
  reader: Reader,
  given: EntryToLoad,
): Promise<Failure | null> {
  const { key } = given;
  const namespace = r.membership.layout()?.namespaceById(key.namespace);
  if (namespace === undefined) return { status: "namespace-not-found" };
  const timeoutMs = BACKUP_LOAD_TIMEOUT_MS;
  const deadlineMs = r.env.clock.monotonicMs() + timeoutMs;
  const get = { key, namespace, conflict: "siblings", session: null, timeoutMs } as const;
  const found = await reader.get({ ...get, ...STRICT_QUORUM }, () => false);
  if (found.status !== "ok") return found;
  const record = recordOf(r, given, found.record ?? EMPTY_RECORD);
  const planNow = (): PutPlan | Failure =>
    r.membership.refusesWrites()
      ? { status: "not-formed" }
      : putPlanOf(r, { key, ...STRICT_QUORUM });
  const plan = planNow();
  if ("status" in plan) return plan;
  r.underWay.keep(record, deadlineMs);
  const head = encodeHead(record);
  if (plan.route.owners.all.includes(r.self)) {
    try {
      await r.store.whenDurable(r.replica.merge(key, record, head).sequence);
    } catch (error) {
      return diskFull(r.self, error);
    }
  }
  const written = { record, head, sibling: record.siblings[0] as Sibling };
  const spreading = { keptFor: null, deadlineMs, durable: null };
  const { isWon, acks, needed } = await spread(r, key, written, plan, planNow, spreading);
  return isWon ? null : { status: "quorum-not-reached", acks, needed, indeterminate: true };
}

/**
 * The siblings keep their stamps, in epoch 0. If the key was deleted here, they replace its tombstones, and must be
 * newer than those: the epoch is then their new time in ms, from which a repeated load makes the same record. A live
 * value is never replaced. It becomes a sibling.
 */
function recordOf(
  r: Replication,
  { restoreId, entry, values }: EntryToLoad,
  present: CausalRecord,
): CausalRecord {
  const { hasher } = r.env;
  const seed = concatBytes(utf8Encode(`restore ${restoreId} `), encodeBackupEntry(entry));
  const actor = actorIdFromBytes(hasher.hash128(seed));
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
      ...sibling,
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
