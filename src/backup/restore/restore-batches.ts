/** Cuts the records of a backup into batches, and loads one into the cluster. */
import { joinBytes } from "../../core/base/bytes.ts";
import {
  type BackupEntry,
  encodeBackupEntry,
  valueBytesOfEntry,
} from "../../core/records/backup-entry.ts";
import type { ByteStream } from "../../env/byte-stream.ts";
import { type Namespace, nextEntry } from "../cluster/backup-files.ts";
import { BACKUP_PATH, REQUESTS_AT_ONCE, type Session } from "../cluster/backup-session.ts";

/** The limit of a batch of gets. */
const BATCH_KEYS = 1000;
const BATCH_BYTES = 2 * 1024 * 1024;

/** A namespace of the cluster that is being restored into. */
export interface Destination extends Pick<Namespace, "id" | "name"> {
  readonly kind: Namespace["kind"];
  /** Keys that do not begin with it are skipped. */
  readonly prefix: string;
}
/** By the id of the backup's namespace. Entries of other namespaces are skipped. */
export type Destinations = ReadonlyMap<number, Destination>;

export interface Item {
  readonly into: Destination;
  readonly entry: BackupEntry;
  /** One for each sibling. */
  readonly values: readonly Uint8Array[];
}

export interface Batch {
  readonly items: readonly Item[];
  /** The bytes of the file that it covers, skipped entries included. 0 at the end. */
  readonly readBytes: number;
}

export async function readBatch(stream: ByteStream, destinations: Destinations): Promise<Batch> {
  const items: Item[] = [];
  let readBytes = 0;
  while (items.length < BATCH_KEYS && readBytes < BATCH_BYTES) {
    const next = await nextEntry(stream);
    if (next === null) break;
    const { entry, line } = next;
    const into = destinations.get(entry.namespace);
    readBytes += line.length + valueBytesOfEntry(entry);
    if (into === undefined || !entry.key.startsWith(into.prefix)) {
      await stream.skip(valueBytesOfEntry(entry));
      continue;
    }
    const values: Uint8Array[] = [];
    for (const { valueBytes } of entry.siblings) values.push(await stream.copy(valueBytes));
    items.push({ into, entry, values });
  }
  return { items, readBytes };
}

/** Bounds the requests in flight, and their memory. */
export function isFull(inFlight: readonly { readonly batch: Batch }[]): boolean {
  const bytes = inFlight.reduce((sum, { batch }) => sum + batch.readBytes, 0);
  return inFlight.length >= REQUESTS_AT_ONCE || bytes > REQUESTS_AT_ONCE * BATCH_BYTES;
}

/** Loading an item again under the same `restoreId` changes nothing. */
export async function loadItems(
  session: Session,
  restoreId: string,
  items: readonly Item[],
): Promise<void> {
  if (items.length === 0) return;
  const parts = items.flatMap(({ into, entry, values }) => [
    encodeBackupEntry({ ...entry, namespace: into.id }),
    ...values,
  ]);
  const body = joinBytes(parts) as Uint8Array<ArrayBuffer>;
  const target = `${BACKUP_PATH}/records?restore=${restoreId}`;
  const headers = { "content-type": "application/octet-stream" };
  await session.retry(() =>
    session.client.send({ method: "POST", target, headers, body, repeatable: true, accept: [200] }),
  );
}

/** Names a key in the journal. */
export function idOf({ into, entry }: Item): string {
  return `${into.id}/${entry.key}`;
}
