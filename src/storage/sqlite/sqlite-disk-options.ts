import type { SyncedFile } from "../../env/files.ts";
import type { PagesOptions } from "../read-ahead/sqlite-pages.ts";
import type { MetaCheck } from "../repair/meta-damage.ts";
import type { LargeBodyCounter } from "../repair/sqlite-count.ts";
import type { RenewalParts } from "../space/database-renewal.ts";
import type { Reserve } from "../space/reserve.ts";
import type { Durability } from "../tables/schema.ts";

export interface SqliteDiskOptions extends MetaCheck {
  readonly durability: Durability;
  /** The members of the machine, among which SQLite's cache is divided. */
  readonly cores?: number | undefined;
  /** The file must already hold a database. An empty file then counts as damage. */
  readonly expectData?: boolean;
  /** The size of the log once the database is open. */
  readonly logBytes?: () => number;
  /** Opens the log of the current connection. Without this, SQLite syncs each commit itself. */
  readonly openLog?: () => SyncedFile | undefined;
  /** For tests: a checkpoint is due at this many pages of the log, and is never put off. */
  readonly checkpointPages?: number | undefined;
  readonly readAhead?: PagesOptions;
  /** Space reserved for deletes on a full disk. */
  readonly reserve?: Reserve;
  /** Without this, a file that cannot release free pages never shrinks. */
  readonly renewal?: RenewalParts;
  /** Called at open. The counter works until the disk closes. */
  readonly onLargeBodies?: (count: LargeBodyCounter) => void;
  /**
   * Called with a commit's number once it is as durable as `durability` promises. `isFull`: it was fsynced although
   * commits normally are not.
   */
  readonly onCommit?: (commit: number, isFull: boolean) => void;
  /** Called when `condemn` or a write finds the file's structure broken. The write still throws. */
  readonly onCorruption?: (reason: string) => void;
  /** Called when rows are out of order. Returns whether the next start can repair that. */
  readonly onDisorder?: (symptom: string) => boolean;
  /** As Disk.failed. */
  readonly onFailure?: (symptom: string) => void;
  /** Called for each damaged row. */
  readonly onSuspect?: () => void;
  /** If given, the open reorders the rows (key-order.ts). REQUIRES: `verify` is called afterwards. */
  readonly onOrdered?: (lost: number) => void;
  /** Called before the open reads a whole index or a large table. */
  readonly onLongStep?: ((step: "checking" | "repairing") => void) | undefined;
}
