/**
 * Makes sure that a node can use the database that a restore has copied. A backup is a copy of pages, of which only the
 * rows were read back. So it has all rows, and also any damage that the node's file had elsewhere.
 */
import { SqliteError } from "../../env/sqlite.ts";
import { structureFault } from "../repair/rebuild.ts";
import { pragmaNumber, SCHEMA_VERSION } from "../tables/schema.ts";
import { failure } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { replaceWithCopy } from "./database-repair.ts";
import { HEADER_BYTES, hasUnknownVersions } from "./file-header.ts";
import { reading } from "./reading.ts";

type Parts = Pick<DataDirectoryOptions, "files" | "driver" | "hasher">;

/**
 * Returns the fault that it has repaired, or null if there was none. REQUIRES: `file` is a copy that may be lost, and
 * has no log. @throws DataDirectoryError
 */
export function repairIfDamaged(parts: Parts, file: string): string | null {
  const fault = findFault(parts, file);
  if (fault === null) return null;
  try {
    replaceWithCopy(parts, file);
    return fault;
  } catch (error) {
    const remedy =
      error instanceof SqliteError && error.kind === "full"
        ? "The repair needs space for a second copy of the database."
        : "Check this disk and try again, before you turn to an older backup.";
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
