/**
 * Makes sure that a node can use the database that a restore has copied. A backup is a copy of pages, of which only the
 * rows were read back. So it has all rows, and also any damage that the node's file had elsewhere.
 */
import { SqliteError } from "../../env/sqlite.ts";
import { copyRows, structureFault } from "../repair/rebuild.ts";
import { pragmaNumber, SCHEMA_VERSION } from "../tables/schema.ts";
import { failure } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { HEADER_BYTES, hasUnknownVersions } from "./file-header.ts";
import { reading, readingAsync } from "./reading.ts";
import { verifyDatabase } from "./verify-database.ts";

type Parts = Pick<DataDirectoryOptions, "files" | "driver" | "hasher">;

/**
 * Returns the fault that it has repaired, or null if there was none. REQUIRES: `file` is a copy that may be lost, and
 * has no log. @throws DataDirectoryError
 */
export async function repairIfDamaged(parts: Parts, file: string): Promise<string | null> {
  const fault = findFault(parts, file);
  if (fault === null) return null;
  const { files } = parts;
  const rebuilt = `${file}.rebuilt`;
  try {
    rebuild(parts, file, rebuilt);
    await verifyRows(parts, rebuilt);
    await files.syncAsync(rebuilt);
    files.rename(rebuilt, file);
    return fault;
  } catch (error) {
    files.remove(rebuilt);
    const remedy =
      error instanceof SqliteError && error.kind === "full"
        ? "The repair needs space for a second copy of the database."
        : "Check this disk, or use another backup.";
    throw failure(`repair the backup's database (${fault})`, remedy, error);
  }
}

/** A failed read may pass for a fault here. That only costs time, since the repair verifies its result. */
function findFault(parts: Parts, file: string): string | null {
  if (hasUnknownVersions(parts.files.readPart(file, 0, HEADER_BYTES))) {
    return "its header is damaged";
  }
  try {
    return reading(parts, file, (database) =>
      // The open that follows refuses a newer format, and says why.
      pragmaNumber(database, "user_version") > SCHEMA_VERSION ? null : structureFault(database),
    );
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    return error.message;
  }
}

function rebuild({ driver }: Parts, from: string, to: string): void {
  const database = driver.open(to);
  try {
    copyRows(database, from);
  } finally {
    database.close();
  }
}

/** Compares the rows with their checksums and their counters. @throws Error at the first fault. */
async function verifyRows(parts: Parts, file: string): Promise<void> {
  await readingAsync(parts, file, (database) =>
    verifyDatabase({
      database,
      hasher: parts.hasher,
      onFinding: ({ kind, where, what }) => {
        if (kind === "damage") throw new Error(`${where}: ${what}`);
      },
      onProgress: () => Promise.resolve(),
      // The manifest has vouched for the files of large values.
      valueFault: () => Promise.resolve(null),
      structure: false,
    }),
  );
}
