/** Cuts the records of a backup into batches, and sends one to the cluster, to be loaded or checked. */
import type { HttpRequest } from "../../client/client.ts";
import { jsonOf } from "../../client/transport/failures.ts";
import { joinBytes } from "../../core/base/bytes.ts";
import {
  type BackupEntry,
  encodeBackupEntry,
  onlySmallValueOf,
  valueBytesOfEntry,
} from "../../core/records/backup-entry.ts";
import type { ByteStream } from "../../env/byte-stream.ts";
import type { Api } from "../../http/openapi/api.ts";
import { type Namespace, nextEntry } from "../cluster/backup-files.ts";
import { BACKUP_PATH, REQUESTS_AT_ONCE, type Session } from "../cluster/backup-session.ts";
import type { RestoreServers } from "./restore-servers.ts";

/** The limit of a batch of gets. */
const BATCH_KEYS = 1000;
const BATCH_BYTES = 2 * 1024 * 1024;

/** A namespace of the cluster that is being restored into. */
export interface Destination extends Pick<Namespace, "id" | "name"> {
  readonly kind: Namespace["kind"];
  /** Keys that do not begin with it are skipped. */
  readonly prefix: string;
  /** Keys that have a value are skipped too. */
  readonly onlyMissing: boolean;
}
/** By the id of the backup's namespace. Entries of other namespaces are skipped. */
export type Destinations = ReadonlyMap<number, Destination>;

export interface Item {
  readonly into: Destination;
  readonly entry: BackupEntry;
  /** The entry as the backup has it. */
  readonly line: Uint8Array;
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
    items.push({ into, entry, line, values });
  }
  return { items, readBytes };
}

/** Bounds the requests in flight, and their memory. */
export function isFull(inFlight: readonly { readonly batch: Batch }[]): boolean {
  const bytes = inFlight.reduce((sum, { batch }) => sum + batch.readBytes, 0);
  return inFlight.length >= REQUESTS_AT_ONCE || bytes > REQUESTS_AT_ONCE * BATCH_BYTES;
}

/** Loading an item again under the same `restoreId` changes nothing, through whichever node. */
export async function loadItems(
  session: Session,
  servers: RestoreServers,
  restoreId: string,
  items: readonly Item[],
): Promise<void> {
  if (items.length === 0) return;
  const parts = items.flatMap((item) => [lineOf(item), ...item.values]);
  const request = postOf(`records?restore=${restoreId}`, parts);
  // Sequences are read and raised through the session's address just before, so their keys go the same way.
  const takesTurns = session.urls.length > 1 && items.every(isPlain);
  if (takesTurns && (await servers.attempt(request)) !== null) return;
  await session.retry(() => session.client.send(request));
}

/** The items whose owners have not proven by stamp and hash that they hold them. */
export async function unprovenOf(
  servers: RestoreServers,
  items: readonly Item[],
): Promise<readonly Item[]> {
  const asked = items.filter((item) => isPlain(item) && onlySmallValueOf(item.entry) !== null);
  if (asked.length === 0) return items;
  const response = await servers.attempt(postOf("check", asked.map(lineOf)));
  if (response === null) return items;
  const { entries, unproven }: Partial<Api<"CheckedEntries">> = jsonOf(response);
  if (entries !== asked.length || !Array.isArray(unproven)) return items;
  const doubted = new Set(unproven);
  const proven = new Set(asked.filter((_, at) => !doubted.has(at)));
  return items.filter((item) => !proven.has(item));
}

function isPlain({ into }: Item): boolean {
  return into.kind === undefined;
}

/** The entry's line, with the id that its namespace has in the cluster. */
function lineOf({ into, entry, line }: Item): Uint8Array {
  return into.id === entry.namespace ? line : encodeBackupEntry({ ...entry, namespace: into.id });
}

function postOf(path: string, parts: readonly Uint8Array[]): HttpRequest {
  return {
    method: "POST",
    target: `${BACKUP_PATH}/${path}`,
    headers: { "content-type": "application/octet-stream" },
    body: joinBytes(parts) as Uint8Array<ArrayBuffer>,
    repeatable: true,
    accept: [200],
  };
}

/** Names a key in the journal. */
export function idOf({ into, entry }: Item): string {
  return `${into.id}/${entry.key}`;
}
