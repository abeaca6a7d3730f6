/** The keys of a chain's increments, each with the newest one that has it. They may be millions, so this is a file. */
import { utf8Encode } from "../../core/base/bytes.ts";
import type { BackupEntry } from "../../core/records/backup-entry.ts";
import type { SqliteDatabase, SqliteStatement } from "../../env/sqlite.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { SECRET } from "../cluster/backup-files.ts";

/**
 * The journal keeps each changed page in memory until the commit. In a large file, nearly every key of a small
 * increment changes a page of its own, so this bounds the journal to about 8 MiB.
 */
const TRANSACTION_KEYS_MAX = 2_000;

/**
 * Each run builds the file anew, so it need not survive a crash. Nobody else reads it, and without the exclusive mode
 * each lookup would spend most of its time on locking it.
 */
const SCHEMA = `PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF;
  PRAGMA cache_size = -2048;
  CREATE TABLE seen (namespace INTEGER, key BLOB, age INTEGER, PRIMARY KEY (namespace, key)) WITHOUT ROWID`;

/** Every method throws a CliError that names the file. */
export class SeenKeys {
  readonly #database: SqliteDatabase;
  readonly #insert: SqliteStatement;
  readonly #select: SqliteStatement;
  readonly #path: string;
  readonly #removeFile: () => Promise<void>;

  /** Replaces the file. */
  static async open(platform: Platform, path: string): Promise<SeenKeys> {
    await platform.files.writeText(path, "", SECRET).catch((cause: Error) => {
      throw new CliError(`${cause.message}. Choose a path for the journal with --resume FILE`, {
        cause,
      });
    });
    const { driver } = await platform.openDataWorld();
    const removeFile = () => platform.files.remove(path);
    let database: SqliteDatabase | undefined;
    try {
      database = driver.open(path);
      return new SeenKeys(database, path, removeFile);
    } catch (cause) {
      database?.close();
      await removeFile();
      throw unusable(path, cause);
    }
  }

  constructor(database: SqliteDatabase, path: string, removeFile: () => Promise<void>) {
    database.exec(SCHEMA);
    this.#database = database;
    this.#insert = database.prepare("INSERT OR IGNORE INTO seen VALUES (?, ?, ?)");
    this.#select = database.prepare("SELECT age FROM seen WHERE namespace = ? AND key = ?");
    this.#path = path;
    this.#removeFile = removeFile;
  }

  /** A key keeps the age with which it was first added. */
  add(entries: readonly { readonly entry: BackupEntry }[], age: number): void {
    try {
      for (let at = 0; at < entries.length; at += TRANSACTION_KEYS_MAX) {
        this.#database.exec("BEGIN");
        for (const { entry } of entries.slice(at, at + TRANSACTION_KEYS_MAX)) {
          this.#insert.run(entry.namespace, utf8Encode(entry.key), age);
        }
        this.#database.exec("COMMIT");
      }
    } catch (cause) {
      throw unusable(this.#path, cause);
    }
  }

  ageOf({ namespace, key }: BackupEntry): number | undefined {
    try {
      return this.#select.get(namespace, utf8Encode(key))?.["age"] as number | undefined;
    } catch (cause) {
      throw unusable(this.#path, cause);
    }
  }

  async remove(): Promise<void> {
    this.#database.close();
    await this.#removeFile();
  }
}

/** SQLite names no file, so its error alone would read like one of the cluster's disks. */
function unusable(path: string, cause: unknown): CliError {
  return new CliError(
    `Cannot keep the names of the changed keys in ${path} on this machine: ${(cause as Error).message}. ` +
      "Free space there, or put the journal on another disk with --resume FILE",
    { cause },
  );
}
