/**
 * Repairs the parts of `large_body` that no checksum covers. Rewriting the row would not help: it reads as intact with
 * a corrupt `bytes`, and a body with a corrupt type can outlive it.
 */
import { FormatError } from "../../core/base/errors.ts";
import { valueBytesOf } from "../../core/records/large-value.ts";
import { decodeHead, decodeRecord } from "../../core/records/record-codec.ts";
import type { SqliteDatabase, SqlRow } from "../../env/sqlite.ts";
import { bytesOf, unpackHead } from "../tables/row-bytes.ts";

const ROWS_AT_ONCE = 1000;
const PRIMARY_KEYS = { record: ["namespace", "key"], aside: ["namespace", "key", "shelf"] };

/** The caller must recount usage. REQUIRES: the structure is sound. @throws SqliteError */
export function repairLargeBodies(database: SqliteDatabase): void {
  // One bit turns a BLOB into a TEXT with the same bytes.
  database.exec("UPDATE large_body SET body = CAST(body AS BLOB) WHERE typeof(body) = 'text'");
  const body = database.prepare("SELECT body FROM large_body WHERE sequence = ?");
  const update = database.prepare("UPDATE large_body SET bytes = ? WHERE sequence = ?");
  for (const row of rowsWithLargeBodies(database)) {
    const { head } = unpackHead(row["head"]);
    const sequence = row["sequence"] ?? null;
    try {
      const bytes = decodeHead(head).siblings.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
      if (row["counted"] === bytes) continue;
      const record = decodeRecord(head, bytesOf(body.get(sequence)?.["body"]));
      update.run(valueBytesOf(record) ?? null, sequence);
    } catch (error) {
      // The row itself is damaged, and will be replaced.
      if (!(error instanceof FormatError)) throw error;
    }
  }
}

/** Reads no bodies. `counted` is cast because damage may have changed its type. */
function* rowsWithLargeBodies(database: SqliteDatabase): Generator<SqlRow> {
  for (const [table, keys] of Object.entries(PRIMARY_KEYS)) {
    const names = keys.join(", ");
    const select = (after: string): string =>
      `SELECT ${names}, sequence, head, CAST(ifnull(large.bytes, length(large.body)) AS REAL) AS counted
       FROM ${table} AS row CROSS JOIN large_body AS large USING (sequence, place)
       WHERE length(row.body) = 0 ${after} ORDER BY ${names} LIMIT ${ROWS_AT_ONCE}`;
    const next = database.prepare(select(`AND (${names}) > (${keys.map(() => "?").join(", ")})`));
    let rows = database.prepare(select("")).all();
    while (rows.length > 0) {
      yield* rows;
      const last = rows[ROWS_AT_ONCE - 1];
      rows = last === undefined ? [] : next.all(...keys.map((key) => last[key] ?? null));
    }
  }
}
