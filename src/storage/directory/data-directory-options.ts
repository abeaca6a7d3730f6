import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Clock } from "../../env/clock.ts";
import type { DiskSpace, ReadAheadMode } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import type { Files } from "../../env/files.ts";
import type { Logger } from "../../env/logger.ts";
import type { Random } from "../../env/random.ts";
import type { SqliteDriver } from "../../env/sqlite.ts";
import type { SqliteDiskOptions } from "../sqlite/sqlite-disk-options.ts";
import type { Durability } from "../tables/schema.ts";
import type { BackupMeta, HoldingsReader } from "./manifest.ts";

export interface DataDirectoryOptions {
  readonly path: string;
  readonly files: Files;
  readonly driver: SqliteDriver;
  readonly random: Random;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly durability: Durability;
  /** The members of this node's machine, which share its memory and its disk. Defaults to 1. */
  readonly cores?: number | undefined;
  /** Defaults to `auto`. */
  readonly readAhead?: ReadAheadMode;
  /** As SqliteDiskOptions.checkpointPages. */
  readonly checkpointPages?: number | undefined;
  readonly hasher: Hasher;
  /** Called once if `path` no longer leads to the locked directory. File operations throw from then on. */
  readonly failStop?: Env["failStop"];
  /** Called before a step of the start that blocks while it reads the whole database. */
  readonly onLongStep?: (step: "checking" | "repairing") => void;
  /** Meta rows that are needed to interpret the records. The others may be dropped if damaged. */
  readonly vitalMeta?: readonly string[];
  /** Meta rows that assert that no promise was lost. They are removed when one may have been. */
  readonly trustMeta?: readonly string[];
  /** Describes a backup's data for its manifest. */
  readonly holdingsOf?: HoldingsReader;
  /** Whether some rows of a restored node exist on no other, by its meta rows. Without it they are taken to. */
  readonly isOnlyCopy?: (meta: BackupMeta, node: NodeId) => boolean;
  /** Where `backup` creates its directories. Defaults to `backups` in the data directory. */
  readonly backupDirectory?: string;
  /**
   * The disk's size and free space, or 0 if unknown. Called only once the directory exists. Without it, no space is
   * reserved for deletes on a full disk, and database files from the first releases never shrink.
   */
  readonly freeSpace?: () => DiskSpace;
  /** The same as of about a second ago, for periodic work: it never waits for a disk that hangs. */
  readonly recentSpace?: () => DiskSpace;
}

export interface DatabaseFileOptions extends DataDirectoryOptions {
  readonly space: Pick<SqliteDiskOptions, "reserve" | "renewal" | "onLargeBodies">;
}
