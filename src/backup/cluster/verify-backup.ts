/** Checks a cluster backup against its checksums and its manifest, and describes it. */

import { counted } from "../../core/base/counted.ts";
import { FormatError } from "../../core/base/errors.ts";
import { ruleText } from "../../core/layout/namespace-partition-key.ts";
import { type BackupEntry, valueBytesOfEntry } from "../../core/records/backup-entry.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { humanBytes, isoTime, table, terminalName } from "../../program/text/output.ts";
import { placementText } from "../../program/text/placement.ts";
import { startProgress } from "../../program/text/progress.ts";
import {
  BACKUP_VERSION,
  hasFile,
  MANIFEST,
  MANIFEST_FILE,
  type Manifest,
  nextEntry,
  RECORDS_FILE,
  RecordsReader,
  STATE_FILE,
  type StoredTokens,
  SUMS_FILE,
  sumOfText,
  TOKENS,
  TOKENS_FILE,
  totalsOf,
} from "./backup-files.ts";
import type { Session } from "./backup-session.ts";

const PROGRESS_EVERY_KEYS = 256;

/** The backup cannot be used. */
export class DamagedBackupError extends CliError {}

/** A cluster backup or a restore point, as a restore reads it. */
export interface Backup {
  /** Its numbers of keys and bytes may be 0. `check` returns the true ones. */
  readonly manifest: Manifest;
  readonly tokens: StoredTokens;
  /** Identifies the records in a journal. */
  readonly subject: string;
  /** The default for a restore into this cluster. */
  journalPath(cluster: string): string;
  /** Reads every record, and shows it to `visit`. @throws CliError */
  check(
    session: Pick<Session, "isQuiet" | "isStopped">,
    visit?: (entry: BackupEntry) => void,
  ): Promise<Manifest>;
  openRecords(): Promise<RecordsReader>;
  close(): Promise<void>;
}

/** Checks all but the records. @throws CliError */
export async function openBackup(platform: Platform, directory: string): Promise<Backup> {
  const sums = await platform.files.readLossyText(`${directory}/${SUMS_FILE}`);
  if (sums === undefined && (await hasFile(platform, directory, STATE_FILE))) {
    throw new DamagedBackupError(
      `${directory} is an unfinished backup: run its \`gyre backup --cluster\` again to complete it`,
    );
  }
  if (sums === undefined) throw damaged(directory, `${SUMS_FILE} is missing`);
  const sumOf = (name: string): string =>
    new RegExp(`^([0-9a-f]{64})  ${name}\\r?$`, "m").exec(sums)?.[1] ?? "";
  const read = async (name: string): Promise<unknown> => {
    const text = await platform.files.readLossyText(`${directory}/${name}`);
    if (text === undefined) throw damaged(directory, `${name} is missing`);
    if (sumOfText(platform, text) !== sumOf(name)) throw notMatching(directory, name);
    return JSON.parse(text);
  };
  const manifest = MANIFEST.safeParse(await read(MANIFEST_FILE));
  const tokens = TOKENS.safeParse(await read(TOKENS_FILE));
  if (!manifest.success || !tokens.success) {
    throw new CliError(
      `${directory} is not a cluster backup of format 1 to ${BACKUP_VERSION}: use the version of Gyre that made it`,
    );
  }
  const recordsSum = sumOf(RECORDS_FILE);
  return {
    manifest: manifest.data,
    ...tokens.data,
    subject: recordsSum,
    journalPath: (cluster) => `${directory}/restore-${cluster.slice(0, 8)}.journal`,
    check: async (session, visit) => {
      await checkRecords({ ...session, platform }, directory, manifest.data, recordsSum, visit);
      return manifest.data;
    },
    openRecords: () => RecordsReader.open(platform, directory),
    close: () => Promise.resolve(),
  };
}

async function checkRecords(
  { platform, isQuiet, isStopped }: Pick<Session, "platform" | "isQuiet" | "isStopped">,
  directory: string,
  manifest: Manifest,
  recordsSum: string,
  visit?: (entry: BackupEntry) => void,
): Promise<void> {
  if (!(await hasFile(platform, directory, RECORDS_FILE))) {
    throw damaged(directory, `${RECORDS_FILE} is missing`);
  }
  const sum = platform.sha256();
  const reader = await RecordsReader.open(platform, directory, sum);
  const progress = startProgress(platform, "verify", reader.sizeBytes, isQuiet);
  const keysOf = new Map<number, number>();
  let keys = 0;
  let at = 0;
  try {
    for (
      let next = await nextEntry(reader.stream);
      next !== null;
      next = await nextEntry(reader.stream)
    ) {
      if (isStopped()) throw new CliError("Stopped while checking the backup. Nothing was changed");
      const { entry, line } = next;
      visit?.(entry);
      await reader.stream.skip(valueBytesOfEntry(entry));
      at += line.length + valueBytesOfEntry(entry);
      keysOf.set(entry.namespace, (keysOf.get(entry.namespace) ?? 0) + 1);
      if (++keys % PROGRESS_EVERY_KEYS === 0) progress.update(at, counted(keys, "key"));
    }
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    throw damaged(directory, `${RECORDS_FILE} is unreadable from byte ${at} on (${error.message})`);
  } finally {
    await reader.close();
    await progress.end(counted(keys, "key"));
  }
  if (sum.hex() !== recordsSum) throw notMatching(directory, RECORDS_FILE);
  for (const { namespace, keys: want } of manifest.namespaces) {
    const found = keysOf.get(namespace.id) ?? 0;
    if (found !== want)
      throw damaged(directory, `${namespace.name} has ${found} of its ${counted(want, "key")}`);
  }
}

function notMatching(directory: string, name: string): CliError {
  return damaged(directory, `${name} does not match its checksum in ${SUMS_FILE}`);
}

function damaged(directory: string, fault: string): CliError {
  return new DamagedBackupError(
    `The backup ${directory} is damaged: ${fault}. Use another copy of it`,
  );
}

export function summaryOf(path: string, manifest: Manifest): object {
  const { cluster, startedAtMs, finishedAtMs, tokens, gaps } = manifest;
  const namespaces = manifest.namespaces.map(({ namespace, ...totals }) => ({
    name: namespace.name,
    ...(namespace.partitionKey && { partitionKey: namespace.partitionKey }),
    ...(namespace.transactions && { transactions: true }),
    ...totals,
  }));
  return {
    path,
    cluster,
    startedAtMs,
    finishedAtMs,
    ...totalsOf(manifest.namespaces),
    namespaces,
    tokens,
    gaps,
  };
}

export function describeBackup(title: string, manifest: Manifest): string {
  const { keys, bytes } = totalsOf(manifest.namespaces);
  const rows = manifest.namespaces.map(({ namespace, ...totals }) => [
    terminalName(namespace.name),
    terminalName(placementText(namespace.placement)),
    String(totals.keys),
    humanBytes(totals.bytes),
  ]);
  const rules = manifest.namespaces.map(({ namespace: { name, partitionKey } }) =>
    partitionKey === undefined
      ? ""
      : `${terminalName(`Partition key of ${name}: ${ruleText(partitionKey)}.`)}\n`,
  );
  const began = isoTime(manifest.startedAtMs);
  return (
    `${title}: ${counted(keys, "key")}, ${humanBytes(bytes)} of values, ${counted(manifest.tokens, "access token")}\n` +
    table(["NAMESPACE", "COPIES", "KEYS", "VALUES"], rows) +
    rules.join("") +
    (describeGaps(manifest) ||
      `It holds every write that was acknowledged at quorum before ${began}.\n`)
  );
}

/** "" for none. */
export function describeGaps({
  gaps,
  startedAtMs,
}: Pick<Manifest, "gaps" | "startedAtMs">): string {
  if (gaps.length === 0) return "";
  const lines = gaps.map((gap) => `  ${terminalName(gap)}\n`).join("");
  return `The backup began at ${isoTime(startedAtMs)}, and has gaps:\n${lines}`;
}
