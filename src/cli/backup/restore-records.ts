/** Sends the records of a backup to a cluster, several requests at a time. */
import { concatBytes } from "../../core/base/bytes.ts";
import { encodeBackupEntry, valueBytesOfEntry } from "../../core/records/backup-entry.ts";
import type { ByteStream } from "../../env/byte-stream.ts";
import { CliError } from "../kit/errors.ts";
import { counted } from "../kit/output.ts";
import { startProgress } from "../kit/progress.ts";
import { nextEntry, RecordsReader } from "./backup-files.ts";
import { BACKUP_PATH, CHECKPOINT_INTERVAL_MS, type Session } from "./backup-session.ts";
import type { RestoreJournal } from "./restore-journal.ts";

const BATCH_KEYS = 1024;
const BATCH_BYTES = 2 * 1024 * 1024;
const BATCHES_AT_ONCE = 4;

interface Batch {
  readonly body: Uint8Array<ArrayBuffer>;
  readonly keys: number;
  /** The bytes of the file that it covers, skipped entries included. */
  readonly readBytes: number;
}

/** `ids` maps the backup's namespaces to the target's. Entries of others are skipped. */
export async function loadRecords(
  session: Session,
  directory: string,
  ids: ReadonlyMap<number, number>,
  journal: RestoreJournal,
): Promise<void> {
  const { platform } = session;
  const { state } = journal;
  const reader = await RecordsReader.open(platform, directory);
  const progress = startProgress(platform, "restore", reader.sizeBytes, session.isQuiet);
  const sending: { readonly batch: Batch; readonly done: Promise<void> }[] = [];
  let checkpointMs = 0;
  const finishOldest = async (): Promise<void> => {
    const { batch, done } = sending.shift() as (typeof sending)[number];
    await done;
    state.bytes += batch.readBytes;
    state.keys += batch.keys;
    progress.update(state.bytes, counted(state.keys, "key"));
    if (platform.clock.monotonicMs() < checkpointMs) return;
    await journal.save();
    checkpointMs = platform.clock.monotonicMs() + CHECKPOINT_INTERVAL_MS;
  };
  const isFull = (): boolean =>
    sending.length >= BATCHES_AT_ONCE ||
    sending.reduce((sum, { batch }) => sum + batch.body.length, 0) > BATCHES_AT_ONCE * BATCH_BYTES;
  try {
    await reader.stream.skip(state.bytes);
    while (!session.isStopped()) {
      const batch = await readBatch(reader.stream, ids);
      if (batch.readBytes === 0) break;
      const done = send(session, state.id, batch);
      // After a failure the later batches are abandoned.
      done.catch(() => undefined);
      sending.push({ batch, done });
      while (isFull()) await finishOldest();
    }
    while (sending.length > 0) await finishOldest();
  } finally {
    await reader.close();
    await progress.end(counted(state.keys, "key"));
    await journal.save();
  }
  if (state.bytes === reader.sizeBytes) return;
  throw new CliError(`Stopped after ${counted(state.keys, "key")}; run the same command to resume`);
}

async function readBatch(stream: ByteStream, ids: ReadonlyMap<number, number>): Promise<Batch> {
  const parts: Uint8Array[] = [];
  let keys = 0;
  let readBytes = 0;
  while (keys < BATCH_KEYS && readBytes < BATCH_BYTES) {
    const next = await nextEntry(stream);
    if (next === null) break;
    const { entry, line } = next;
    const namespace = ids.get(entry.namespace);
    const valueBytes = valueBytesOfEntry(entry);
    readBytes += line.length + valueBytes;
    if (namespace === undefined) {
      await stream.skip(valueBytes);
      continue;
    }
    parts.push(encodeBackupEntry({ ...entry, namespace }));
    for await (const part of stream.parts(valueBytes)) parts.push(part);
    keys++;
  }
  return { body: concatBytes(...parts) as Uint8Array<ArrayBuffer>, keys, readBytes };
}

async function send(session: Session, restoreId: string, { body, keys }: Batch): Promise<void> {
  if (keys === 0) return;
  const target = `${BACKUP_PATH}/records?restore=${restoreId}`;
  const headers = { "content-type": "application/octet-stream" };
  await session.retry(() =>
    session.client.send({ method: "POST", target, headers, body, repeatable: true, accept: [200] }),
  );
}
