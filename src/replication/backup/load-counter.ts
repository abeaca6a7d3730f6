/** A counter in a cluster backup is its sum, as a get shows it. Loading it adds that total, and can be repeated. */
import { isBytes, utf8Decode } from "../../core/base/bytes.ts";
import { FormatError } from "../../core/base/errors.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { ActorId } from "../../core/base/ids.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import type { BackupEntry } from "../../core/records/backup-entry.ts";
import { covers } from "../../core/records/context.ts";
import { shareOf, withEmptyValues, withReversals } from "../../core/records/counter.ts";
import { mergeRecords } from "../../core/records/record.ts";
import type { CausalRecord, LargeValue } from "../../core/records/version.ts";

/** A sum of safe integers, which may itself be larger. */
const TOTAL = /^(?:0|-?[1-9]\d{0,29})$/;
/** The epochs of nodes begin at 1. */
const RESTORE_EPOCH = 0;

export interface CounterToLoad {
  readonly hasher: Hasher;
  readonly namespace: NamespaceEntry;
  /** Derived from the restore's id and the entry. */
  readonly actor: ActorId;
  readonly entry: BackupEntry;
  readonly values: readonly (Uint8Array | LargeValue)[];
}

/**
 * The total becomes a share of its own, beside those of clients' adds. The share of another restore is reversed, and a
 * repeated load finds its own and adds nothing. @throws FormatError if the entry is no such counter.
 */
export function loadedCounter(
  { hasher, namespace, actor, entry, values }: CounterToLoad,
  present: CausalRecord,
  nowMs: number,
): CausalRecord {
  const [sibling, ...others] = entry.siblings;
  const [value] = values;
  const isAscii = isBytes(value) && value.every((byte) => byte < 0x80);
  const text = isAscii ? utf8Decode(value) : "";
  const { windowSeconds = 0, name } = namespace;
  const { stamp = 0, expiresAtMs = 0 } = sibling ?? {};
  const endsWindow = expiresAtMs > 0 && expiresAtMs % (windowSeconds * 1000) === 0;
  if (others.length > 0 || !TOTAL.test(text) || !endsWindow) {
    throw new FormatError(
      `Cannot load the key ${JSON.stringify(entry.key)} into ${name}: want a counter with a window of ${windowSeconds} s`,
    );
  }
  const dot = { actor, epoch: RESTORE_EPOCH, counter: 1 };
  if (covers(present.context, dot)) return withEmptyValues(present);
  const share = shareOf(hasher, dot, stamp, { total: BigInt(text), expiresAtMs });
  // A total of an ended window says nothing about the present one.
  const before =
    expiresAtMs > nowMs
      ? withReversals(present, nowMs, (one) => one.dot.epoch === RESTORE_EPOCH)
      : withEmptyValues(present);
  return mergeRecords(before, { context: [dot], siblings: [share] });
}
