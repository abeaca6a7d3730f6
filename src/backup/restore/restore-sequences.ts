/**
 * An add that reaches an atomic key before the restore does starts from 0, and a node keeps that newer value. Such a
 * sequence is raised to the backup's number, so that it stops handing out numbers that were used before.
 */
import { GyreError } from "../../client/contract/errors.ts";
import { byteString } from "../../core/base/bytes.ts";
import type { Session } from "../cluster/backup-session.ts";
import { type Batch, type Item, idOf } from "./restore-batches.ts";
import type { RestoreJournal } from "./restore-journal.ts";
import { readValues } from "./restore-reads.ts";

/** The content type of a key that an add has created. */
const CREATED_BY_ADD = "text/plain";
/** The digits of 2^53-1. */
const NUMBER_BYTES_MAX = 16;

/** Call it just before the batch is loaded. `offset` is the batch's position in the records. */
export async function raiseSequences(
  session: Session,
  journal: RestoreJournal,
  { items, readBytes }: Batch,
  offset: number,
): Promise<void> {
  const { state } = journal;
  // Once a key may have been loaded, a lower number can be the restored one after a subtraction.
  if (state.sentBytes === undefined || offset < state.sentBytes) return;
  const nowMs = session.platform.clock.wallMs();
  const sequences = items.filter((item) => isSequence(item, nowMs));
  if (sequences.length === 0) return;
  const early: Item[] = [];
  for (const [into, group] of Map.groupBy(sequences, (item) => item.into)) {
    const keys = group.map(({ entry }) => entry.key);
    const found = await readValues(session, into.name, keys);
    early.push(...group.filter(({ entry }) => numberIn(found.get(entry.key)?.[0]) !== null));
  }
  if (early.length > 0) {
    state.restarted = [...new Set([...(state.restarted ?? []), ...early.map(idOf)])];
    await journal.save();
  }
  for (const item of early) await session.retry(() => raise(session, item));
  state.sentBytes = offset + readBytes;
  await journal.save();
}

function isSequence({ into, entry, values }: Item, nowMs: number): boolean {
  const isLive = entry.siblings.every(
    ({ expiresAtMs }) => expiresAtMs === 0 || expiresAtMs > nowMs,
  );
  // Where keys are kept, a lower number may be newer than the backup's, as that of a stock is.
  return into.kind === "atomic" && !into.onlyMissing && isLive && numberIn(values[0]) !== null;
}

/** Null unless the value is a positive safe integer. */
export function numberIn(value: Uint8Array | undefined): number | null {
  if (value === undefined || value.length > NUMBER_BYTES_MAX) return null;
  const text = byteString(value);
  return /^[1-9]\d*$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : null;
}

/** An add, because a conditional put could starve on a busy key. Repeating it finds nothing left to add. */
async function raise({ client }: Session, { into, entry, values }: Item): Promise<void> {
  const options = { namespace: into.name };
  const got = await client.get(entry.key, options);
  if (got.status !== "found") return;
  const { bytes, contentType, metadata } = got.value;
  if (contentType !== CREATED_BY_ADD || metadata !== undefined) return;
  const present = numberIn(bytes);
  const wanted = numberIn(values[0]);
  if (present === null || wanted === null || present >= wanted) return;
  await client.add(entry.key, wanted - present, options).catch((error: unknown) => {
    // The quota of a namespace that existed before must not end the restore. The summary names the key.
    if (!(error instanceof GyreError && error.code === "quota_exceeded")) throw error;
  });
}
