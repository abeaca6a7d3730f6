/**
 * Checks every key after a restore, so that the summary reports what the cluster holds, not what was sent. A key that
 * its owners do not prove by stamp and hash is read back.
 */
import { bytesToHex, equalBytes } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { valueBytesOfEntry } from "../../core/records/backup-entry.ts";
import { CliError } from "../../program/platform/errors.ts";
import { terminalName } from "../../program/text/output.ts";
import { startProgress } from "../../program/text/progress.ts";
import type { Totals } from "../cluster/backup-files.ts";
import type { Session } from "../cluster/backup-session.ts";
import type { Backup } from "../cluster/verify-backup.ts";
import {
  type Batch,
  type Destinations,
  type Item,
  idOf,
  isFull,
  loadItems,
  readBatch,
  unprovenOf,
} from "./restore-batches.ts";
import { readValues } from "./restore-reads.ts";
import { numberIn } from "./restore-sequences.ts";
import type { RestoreServers } from "./restore-servers.ts";

/** A value this close to its expiry is not looked for: by the cluster's clock it may have expired. */
const EXPIRY_MARGIN_MS = 60_000;

export interface Checked {
  /** Keys that the cluster does not hold. */
  missing: number;
  /** Keys with another value in place of the backup's, or with a sequence that began again. */
  changed: number;
  /** Restored keys that also have a value from a client. */
  withSiblings: number;
  /** Keys of an earlier run that were gone, and have been loaded again. */
  reloaded: number;
  /** Keys whose values have all expired since the backup. They are loaded, but no read finds them. */
  expired: number;
  /** The missing and the changed keys, by the name of their namespace. */
  readonly notRestored: Map<string, Totals>;
}

export interface CheckOptions {
  readonly servers: RestoreServers;
  readonly destinations: Destinations;
  /** Within one run, a key is missing only if a client has deleted or taken it since. That is not undone. */
  readonly reloadsMissing: boolean;
  /** By `idOf`: sequences that a client had begun again before they were loaded. */
  readonly restarted: ReadonlySet<string>;
}

interface Finding {
  readonly item: Item;
  readonly status: "missing" | "changed" | "withSiblings" | "kept";
  readonly note: string;
}

/** Names on stderr each key that is not as in the backup. */
export async function checkRestored(
  session: Session,
  backup: Backup,
  options: CheckOptions,
): Promise<Checked> {
  const { platform } = session;
  const reader = await backup.openRecords();
  const progress = startProgress(platform, "check", reader.sizeBytes, session.isQuiet);
  const notRestored = new Map<string, Totals>();
  const checked: Checked = {
    missing: 0,
    changed: 0,
    withSiblings: 0,
    reloaded: 0,
    expired: 0,
    notRestored,
  };
  const reading: { readonly batch: Batch; readonly done: Promise<Finding[]> }[] = [];
  const done = { keys: 0, bytes: 0 };
  const finishOldest = async (): Promise<void> => {
    const oldest = reading.shift() as (typeof reading)[number];
    for (const finding of await oldest.done) await report(session, checked, finding);
    const nowMs = platform.clock.wallMs();
    checked.expired += oldest.batch.items.filter((item) => hasExpired(item, nowMs)).length;
    done.keys += oldest.batch.items.length;
    done.bytes += oldest.batch.readBytes;
    progress.update(done.bytes, counted(done.keys, "key"));
  };
  try {
    for (;;) {
      const batch = await readBatch(reader.stream, options.destinations);
      if (batch.readBytes === 0) break;
      if (session.isStopped()) {
        throw new CliError("Stopped while reading the keys back; run the same command to resume");
      }
      const findings = checkBatch(session, batch.items, options, checked);
      // After a failure the later batches are abandoned.
      findings.catch(() => undefined);
      reading.push({ batch, done: findings });
      while (isFull(reading)) await finishOldest();
    }
    while (reading.length > 0) await finishOldest();
  } finally {
    await reader.close();
    await progress.end(counted(done.keys, "key"));
  }
  return checked;
}

async function checkBatch(
  session: Session,
  items: readonly Item[],
  options: CheckOptions,
  checked: Checked,
): Promise<Finding[]> {
  const { servers } = options;
  const findings = await compareItems(session, await unprovenOf(servers, items), options);
  const missing = findings.filter(({ status }) => status === "missing").map(({ item }) => item);
  if (!options.reloadsMissing || missing.length === 0) return findings;
  // Under the journal's id the values would get their old dots, which the deletes have covered.
  await loadItems(session, servers, bytesToHex(session.platform.random.bytes(16)), missing);
  checked.reloaded += missing.length;
  const others = findings.filter(({ status }) => status !== "missing");
  return [...others, ...(await compareItems(session, missing, options))];
}

async function compareItems(
  session: Session,
  items: readonly Item[],
  { restarted }: CheckOptions,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const [into, group] of Map.groupBy(items, (item) => item.into)) {
    const keys = group.map(({ entry }) => entry.key);
    const found = await readValues(session, into.name, keys);
    const nowMs = session.platform.clock.wallMs();
    for (const item of group) {
      const present = found.get(item.entry.key) ?? [];
      const finding = compare(item, present, restarted.has(idOf(item)), nowMs);
      if (finding !== null) findings.push({ item, ...finding });
    }
  }
  return findings;
}

/** Null if the key is as in the backup. */
function compare(
  { into, entry, values }: Item,
  present: readonly Uint8Array[],
  isRestarted: boolean,
  nowMs: number,
): Omit<Finding, "item"> | null {
  const wanted = entry.siblings.flatMap(({ deleted, expiresAtMs }, index) => {
    const isExpiring = expiresAtMs !== 0 && expiresAtMs <= nowMs + EXPIRY_MARGIN_MS;
    return deleted || isExpiring ? [] : [values[index] as Uint8Array];
  });
  if (wanted.length === 0) return null;
  if (present.length === 0) return { status: "missing", note: "the cluster does not hold it" };
  const was = numberIn(wanted[0]);
  const is = numberIn(present[0]);
  const hasNumbers = into.kind !== undefined && was !== null && is !== null;
  const numbers = hasNumbers ? `. The backup has ${was}, and the key now ${is}` : "";
  if (into.onlyMissing) {
    // Another value is expected here. Only a lower number is worth a line: a sequence may have begun again.
    const note = `its number is lower than it was${numbers}`;
    return hasNumbers && is < was ? { status: "kept", note } : null;
  }
  if (isRestarted) {
    const note = `a client wrote it first, so numbers may have been handed out twice${numbers}`;
    return { status: "changed", note };
  }
  if (!wanted.every((value) => includes(present, value))) {
    return { status: "changed", note: `a client has written it meanwhile${numbers}` };
  }
  if (present.every((value) => includes(values, value))) return null;
  return { status: "withSiblings", note: "a client has written a sibling, which a get may prefer" };
}

function hasExpired({ entry }: Item, nowMs: number): boolean {
  return entry.siblings.every(
    ({ deleted, expiresAtMs }) => deleted || (expiresAtMs !== 0 && expiresAtMs <= nowMs),
  );
}

function includes(values: readonly Uint8Array[], value: Uint8Array): boolean {
  return values.some((one) => equalBytes(one, value));
}

async function report(
  { platform }: Session,
  checked: Checked,
  { item: { into, entry }, status, note }: Finding,
): Promise<void> {
  const key = `${terminalName(JSON.stringify(entry.key))} in ${into.name}`;
  if (status === "kept") return await platform.stderr.write(`kept ${key}: ${note}\n`);
  checked[status] += 1;
  const isRestored = status === "withSiblings";
  if (!isRestored) {
    const { keys = 0, bytes = 0 } = checked.notRestored.get(into.name) ?? {};
    checked.notRestored.set(into.name, { keys: keys + 1, bytes: bytes + valueBytesOfEntry(entry) });
  }
  await platform.stderr.write(`${isRestored ? "restored" : "not restored"} ${key}: ${note}\n`);
}
