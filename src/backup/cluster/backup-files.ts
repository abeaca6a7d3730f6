/** The directory of a cluster backup (docs/internals/backup-format.md). */
import * as z from "zod";
import { BACKUP_LINE_BYTES_MAX } from "../../core/base/limits.ts";
import {
  type BackupEntry,
  decodeBackupEntry,
  valueBytesOfEntry,
} from "../../core/records/backup-entry.ts";
import { ByteStream } from "../../env/byte-stream.ts";
import type { Platform, Sha256 } from "../../program/platform/platform.ts";

export const MANIFEST_FILE = "cluster.json";
export const RECORDS_FILE = "records";
export const TOKENS_FILE = "tokens.json";
/** Written last, so it marks the backup as complete. */
export const SUMS_FILE = "SHA256SUMS";
export const STATE_FILE = "unfinished.json";
/** The files that SUMS_FILE covers, in its order. */
export const SUMMED_FILES = [MANIFEST_FILE, TOKENS_FILE, RECORDS_FILE] as const;

/** A gap may be a single key, so their list needs a bound. */
const GAPS_MAX = 100;
const MORE_GAPS = `More may be missing: only the first ${GAPS_MAX} gaps are listed`;

export const SECRET = { secret: true } as const;
/** Of the manifest. Version 2 added the kinds of namespaces, 3 partition keys, and 4 transactions. */
export const BACKUP_VERSION = 4;

const count = z.int().min(0);
const PLACEMENT = z.union([
  z.object({ n: z.int() }),
  z.object({ regions: z.record(z.string(), z.int()) }),
]);

/** Every further field is a setting, which is restored without being understood here. */
export const NAMESPACE = z.looseObject({
  name: z.string(),
  id: z.int(),
  policy: z.string(),
  placement: PLACEMENT,
  /** Absent for a plain namespace. */
  kind: z.enum(["atomic", "counters"]).exactOptional(),
  windowSeconds: z.int().exactOptional(),
  partitionKey: z.object({ delimiter: z.string(), depth: z.int() }).exactOptional(),
  transactions: z.literal(true).exactOptional(),
});
export type Namespace = z.infer<typeof NAMESPACE>;

export const TOTALS = z.object({ keys: count, bytes: count });
export type Totals = z.infer<typeof TOTALS>;

export const MANIFEST = z.object({
  gyre: z.literal("cluster backup"),
  version: z.int().min(1).max(BACKUP_VERSION),
  cluster: z.string(),
  startedAtMs: count,
  finishedAtMs: count,
  namespaces: z.array(z.object({ namespace: NAMESPACE, ...TOTALS.shape })),
  tokens: count,
  /** What may be missing, in sentences. Empty unless the operator has allowed gaps. */
  gaps: z.array(z.string()),
});
export type Manifest = z.infer<typeof MANIFEST>;

export const TOKENS = z.object({
  tokens: z.array(z.object({ id: z.string(), revoked: z.boolean(), body: z.string() })),
});
export type StoredTokens = Readonly<z.infer<typeof TOKENS>["tokens"]>;

export function withGaps(known: readonly string[], more: readonly string[]): string[] {
  const all = [...new Set([...known, ...more])];
  return all.length > GAPS_MAX ? [...all.slice(0, GAPS_MAX), MORE_GAPS] : all;
}

export function totalsOf(parts: readonly Totals[]): Totals {
  return parts.reduce(
    (all, { keys, bytes }) => ({ keys: all.keys + keys, bytes: all.bytes + bytes }),
    { keys: 0, bytes: 0 },
  );
}

export async function hasFile(
  platform: Platform,
  directory: string,
  name: string,
): Promise<boolean> {
  return (
    (await platform.files.sizeBytes(`${directory}/${name}`).catch(() => undefined)) !== undefined
  );
}

/** True also for one that is unfinished, or has lost some of its files. */
export async function isClusterBackup(platform: Platform, directory: string): Promise<boolean> {
  if (await hasFile(platform, directory, "gyre.db")) return false;
  for (const name of [MANIFEST_FILE, STATE_FILE, RECORDS_FILE]) {
    if (await hasFile(platform, directory, name)) return true;
  }
  return false;
}

export function sumOfText(platform: Platform, text: string): string {
  const sum = platform.sha256();
  sum.update(new TextEncoder().encode(text));
  return sum.hex();
}

interface ChunkReader {
  /** At the end there is no value. */
  read(): Promise<{ readonly value?: Uint8Array | undefined }>;
  cancel(): Promise<void>;
}

/** Reads the records of a backup in order. The caller consumes each entry's values from `stream`. */
export class RecordsReader {
  readonly stream: ByteStream;
  readonly sizeBytes: number;
  readonly #reader: ChunkReader;

  /** `sum` gets every byte that is read. */
  static async open(platform: Platform, directory: string, sum?: Sha256): Promise<RecordsReader> {
    const { sizeBytes, stream } = await platform.files.openRead(`${directory}/${RECORDS_FILE}`);
    return new RecordsReader(sizeBytes, stream.getReader(), sum);
  }

  constructor(sizeBytes: number, reader: ChunkReader, sum?: Sha256) {
    this.sizeBytes = sizeBytes;
    this.#reader = reader;
    this.stream = new ByteStream(async () => {
      const { value } = await reader.read();
      if (value === undefined) return null;
      sum?.update(value);
      return value;
    });
  }

  close(): Promise<void> {
    return this.#reader.cancel();
  }
}

/** The next entry and its line; null at the end. @throws FormatError */
export async function nextEntry(
  stream: ByteStream,
): Promise<{ readonly entry: BackupEntry; readonly line: Uint8Array } | null> {
  const line = await stream.line(BACKUP_LINE_BYTES_MAX);
  return line === null ? null : { entry: decodeBackupEntry(line), line };
}

export interface StoredEntry {
  readonly entry: BackupEntry;
  readonly valueBytes: number;
  /** The entry's line and its values. */
  readonly bytes: Uint8Array;
}

/** Cuts the bytes into entries, which are views of them. @throws FormatError */
export async function storedEntries(bytes: Uint8Array): Promise<StoredEntry[]> {
  const stream = ByteStream.of(bytes);
  const entries: StoredEntry[] = [];
  let at = 0;
  for (let next = await nextEntry(stream); next !== null; next = await nextEntry(stream)) {
    const valueBytes = valueBytesOfEntry(next.entry);
    await stream.skip(valueBytes);
    const end = at + next.line.length + valueBytes;
    entries.push({ entry: next.entry, valueBytes, bytes: bytes.subarray(at, end) });
    at = end;
  }
  return entries;
}
