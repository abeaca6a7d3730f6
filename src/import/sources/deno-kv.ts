/** Reads the SQLite file of Deno KV, as `Deno.openKv(path)` writes it. */
import { bytesToHex, utf8Encode } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { SqliteError, type SqlRow } from "../../env/sqlite.ts";
import { sleep } from "../../env/worker.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { SqliteSnapshot } from "../../program/platform/source-access.ts";
import { viewOf } from "./byte-cursor.ts";
import { decodeDenoKey } from "./deno-key.ts";
import { WRANGLER_STATE } from "./foreign-folders.ts";
import type { ReadContext, SourceEntry, StoreSource } from "./source.ts";
import { v8ToJson } from "./v8-json.ts";

/** A value has at most 64 KiB. */
const PAGE_ROWS = 250;
const ENCODING = { v8: 1, u64: 2, bytes: 3 } as const;
const TEXT = "text/plain; charset=utf-8";

/** @throws CliError unless the file is a database of Deno KV. */
export async function openDenoKv(platform: Platform, path: string): Promise<StoreSource> {
  let snapshot: SqliteSnapshot | undefined;
  try {
    snapshot = await platform.sources.openSqlite(path);
    const { database, close } = snapshot;
    if (database.prepare("SELECT 1 AS n FROM sqlite_master WHERE name = '_mf_entries'").get())
      throw new CliError(`Cannot read ${path}: it is part of ${WRANGLER_STATE}`);
    const countOf = (table: string) =>
      Number(database.prepare(`SELECT count(*) AS n FROM ${table}`).get()?.["n"]);
    // Some drivers bind an empty blob as null.
    const page = database.prepare(
      `SELECT k, v, v_encoding, CAST(expiration_ms AS REAL) AS expires FROM kv
       WHERE k > coalesce(?, x'') ORDER BY k LIMIT ${PAGE_ROWS}`,
    );
    const queued = countOf("queue") + countOf("queue_running");
    const keyCount = countOf("kv");
    async function* entries(context: ReadContext): AsyncGenerator<SourceEntry, void, void> {
      if (queued > 0)
        context.notes.leaveOut(
          `the queue is left out: it has ${counted(queued, "message")}`,
          "queue",
        );
      let left = keyCount;
      try {
        for (
          let rows = page.all(null);
          rows.length > 0 && left >= 0;
          rows = page.all(rows.at(-1)?.["k"] ?? null)
        ) {
          left -= rows.length;
          yield* rows.flatMap((row) => entryOf(row, context) ?? []);
          // SQLite is synchronous, so a dry run would never notice a signal.
          await sleep(platform.clock, 0);
        }
        if (left !== 0)
          throw new SqliteError("disordered", "it is damaged, its keys are out of order");
      } catch (error) {
        throw explained(error, path);
      }
    }
    return { name: path, keyCount, entries, close };
  } catch (error) {
    await snapshot?.close();
    throw explained(error, path);
  }
}

function explained(cause: unknown, path: string): unknown {
  if (!(cause instanceof SqliteError)) return cause;
  return new CliError(`Cannot read ${path} as a database of Deno KV: ${cause.message}`, { cause });
}

function entryOf(
  { k, v, v_encoding: encoding, expires }: SqlRow,
  context: ReadContext,
): SourceEntry | null {
  let key = k instanceof Uint8Array ? `0x${bytesToHex(k)}` : String(k);
  try {
    if (!(k instanceof Uint8Array && v instanceof Uint8Array))
      throw new TypeError("damaged: its key or value is not a blob");
    key = decodeDenoKey(k);
    const { conversions = [], ...value } = decodeValue(v, Number(encoding));
    for (const conversion of conversions) context.notes.convert(conversion, key, "conversions");
    // Only now, so that a resumed import reports the losses of the whole copy.
    if (context.skips(key)) return null;
    if (/(?:^|\/)~/.test(key))
      context.notes.convert("key part that is not a string to ~ notation", key, null);
    if (key.includes("%"))
      context.notes.convert("/, % or ~ in a key part to percent-encoding", key, null);
    return { key, ...value, expiresMs: Number(expires) < 0 ? undefined : Number(expires) };
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return { key, fault: error.message };
  }
}

/** @throws TypeError */
function decodeValue(
  bytes: Uint8Array,
  encoding: number,
): { value: Uint8Array; contentType?: string; conversions?: Iterable<string> } {
  if (encoding === ENCODING.bytes) return { value: bytes };
  if (encoding === ENCODING.u64 && bytes.length === 8) {
    const value = utf8Encode(String(viewOf(bytes).getBigUint64(0, true)));
    return { value, contentType: TEXT, conversions: ["KvU64 to decimal text"] };
  }
  if (encoding !== ENCODING.v8)
    throw new TypeError(`damaged: the value does not fit its encoding ${encoding}`);
  const { json, conversions } = v8ToJson(bytes);
  if (!json.startsWith('"'))
    return { value: utf8Encode(json), contentType: "application/json", conversions };
  const text = JSON.parse(json) as string;
  if (!text.isWellFormed())
    throw new TypeError("the value contains a lone surrogate, which has no UTF-8 form");
  return { value: utf8Encode(text), contentType: TEXT, conversions };
}
