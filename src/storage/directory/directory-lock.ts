/** Ties a process to the directory that it has locked. A lock holds a file, but the path may later lead elsewhere. */
import { PATH_REPLACED } from "../../env/env.ts";
import { type Files, LockedError } from "../../env/files.ts";
import { CLOSING_SUFFIX, type SqliteDriver } from "../../env/sqlite.ts";
import type { ValueFiles } from "../../env/value-files.ts";
import { DataDirectoryError, DirectoryLostError, failure } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";

/** File access that throws DirectoryLostError once the path no longer leads to the locked directory. */
export type LockedAccess = Pick<DataDirectoryOptions, "files" | "driver">;

type Parts = Pick<DataDirectoryOptions, "path" | "files" | "driver" | "failStop">;

export class DirectoryLock {
  readonly access: LockedAccess;
  readonly #parts: Parts;
  readonly #lock: { release(): void };
  readonly #directoryId: string | undefined;
  readonly #lockId: string | undefined;
  /** The database that this process opened last. */
  #databaseId: string | undefined;
  /** The device of `values`, when that last existed. */
  #valuesDevice: string | undefined;
  #lost: DirectoryLostError | null = null;

  /**
   * `makeSpace` is called if the lock file cannot be created, and no other process uses the database.
   * @throws DataDirectoryError. Its cause is a LockedError if another process uses the directory.
   */
  constructor(parts: Parts, makeSpace?: () => void) {
    const { path, files } = parts;
    this.#parts = parts;
    try {
      this.#directoryId = files.idOf(path);
      this.#lock = takeLock(parts, makeSpace);
      this.#lockId = files.idOf(`${path}/lock`);
      this.#valuesDevice = this.#deviceOfValues();
    } catch (cause) {
      if (cause instanceof LockedError) throw inUseError(path, cause);
      const remedy = "Make it readable and writable for this user.";
      throw failure(`lock data directory ${path}`, remedy, cause);
    }
    const rename = (from: string, to: string): void => {
      this.check();
      files.rename(from, to);
      // A renewal replaces the database.
      if (to === `${path}/gyre.db`) this.#databaseId = files.idOf(to);
    };
    this.access = {
      files: { ...checkedFiles(files, this.check, () => this.#lost !== null), rename },
      driver: this.#checkedDriver(),
    };
  }

  /** Calls `failStop` if the path leads elsewhere, or ever did. @throws DirectoryLostError without `failStop`. */
  readonly check = (): void => {
    if (this.#lost !== null) throw this.#lost;
    const reason = this.#whatWasReplaced();
    if (reason === null) return;
    this.#lost = new DirectoryLostError(reason);
    this.#parts.failStop?.(reason, PATH_REPLACED);
    throw this.#lost;
  };

  /** Makes `access` throw from now on. After a fail-stop in an embedded node, the code that was under way goes on. */
  revoke(): void {
    this.#lost ??= new DirectoryLostError(`The node in ${this.#parts.path} has stopped`);
  }

  release(): void {
    this.#lock.release();
  }

  #whatWasReplaced(): string | null {
    const { path } = this.#parts;
    if (!this.#isInPlace()) {
      return (
        `${path} is no longer the data directory that this process locked: a disk was mounted or unmounted ` +
        "there, or it was moved, replaced or emptied. Put the right directory at that path, and start again"
      );
    }
    const device = this.#deviceOfValues();
    this.#valuesDevice ??= device;
    if (device === undefined || device === this.#valuesDevice) return null;
    return (
      `A disk was mounted or unmounted at ${path}/${VALUES_DIRECTORY}, which hides this node's large values. ` +
      "Undo that, and start again"
    );
  }

  /** Not its inode: the directory may be made anew, and some file systems renumber one that nobody holds open. */
  #deviceOfValues(): string | undefined {
    const { path, files } = this.#parts;
    return files.idOf(`${path}/${VALUES_DIRECTORY}`)?.split(":")[0];
  }

  #isInPlace(): boolean {
    const { path, files } = this.#parts;
    if (files.idOf(path) !== this.#directoryId) return false;
    if (files.idOf(`${path}/lock`) === this.#lockId) return true;
    // Someone has removed `lock`. SQLite's lock on the database still keeps other processes out.
    return this.#databaseId !== undefined && files.idOf(`${path}/gyre.db`) === this.#databaseId;
  }

  #checkedDriver(): SqliteDriver {
    const { path, files, driver } = this.#parts;
    return {
      name: driver.name,
      open: (file, options) => {
        this.check();
        const database = driver.open(file, options);
        try {
          // SQLite writes nothing before the first statement.
          this.check();
          if (file === `${path}/gyre.db`) this.#databaseId = files.idOf(file);
          return database;
        } catch (error) {
          database.close();
          throw error;
        }
      },
    };
  }
}

export function inUseError(path: string, cause: unknown): DataDirectoryError {
  return new DataDirectoryError(
    `Cannot open data directory ${path}: another process is using it. Stop that one, or choose another directory.`,
    { cause },
  );
}

function takeLock(parts: Parts, makeSpace?: () => void): { release(): void } {
  const { path, files } = parts;
  const refuseIfOpen = (): void => {
    const file = `${path}/gyre.db`;
    if (files.isDatabaseOpen(file)) throw new LockedError(`Another process has ${file} open`);
  };
  let lock: { release(): void } | undefined;
  try {
    lock = files.lock(`${path}/lock`);
    finishClosing(parts);
    // The lock file of a running node may have been removed.
    refuseIfOpen();
    return lock;
  } catch (error) {
    lock?.release();
    if (error instanceof LockedError || makeSpace === undefined) throw error;
    refuseIfOpen();
    makeSpace();
    return takeLock(parts);
  }
}

/** Gives a database its name back if a process died while it abandoned the connection. */
function finishClosing({ path, files }: Parts): void {
  for (const name of files.list(path)) {
    if (!name.startsWith("gyre.db") || !name.endsWith(CLOSING_SUFFIX)) continue;
    const original = `${path}/${name.slice(0, -CLOSING_SUFFIX.length)}`;
    if (!files.exists(original)) files.rename(`${path}/${name}`, original);
  }
}

/** Reads are checked too: a file that is missing from another directory would count as damage. */
function checkedFiles(files: Files, check: () => void, isLost: () => boolean): Files {
  const all: Record<string, unknown> = {};
  // Includes inherited operations.
  for (const name in files) {
    const act = files[name as keyof Files] as (...given: unknown[]) => unknown;
    all[name] = act && checked(act, check);
  }
  return {
    ...(all as unknown as Files),
    // After the second check the temporary file is in our directory, so its rename cannot replace a file elsewhere.
    write: checked((path, bytes) => files.write(path, bytes, check), check),
    valueFiles: (path, isSynced) => checkedValues(files.valueFiles(path, isSynced), check, isLost),
  };
}

function checkedValues(values: ValueFiles, check: () => void, isLost: () => boolean): ValueFiles {
  const run = async <T>(act: () => Promise<T>): Promise<T> => await checked(act, check)();
  return {
    create: async (name) => {
      const file = await run(() => values.create(name));
      return {
        // It uses a descriptor, so the path does not matter.
        append: (bytes) => (isLost() ? run(() => file.append(bytes)) : file.append(bytes)),
        end: () => run(() => file.end()),
        // It must close the file, and no other directory references an unfinished file's random name.
        abandon: () => file.abandon(),
      };
    },
    read: (name, at, length) => run(() => values.read(name, at, length)),
    sizeBytes: checked((name) => values.sizeBytes(name), check),
    remove: (name) => run(() => values.remove(name)),
    markDamaged: (name) => run(() => values.markDamaged(name)),
    // Whatever is done with a name is checked.
    names: checked(() => values.names(), check),
  };
}

/** Checks before the operation, and again after an asynchronous one, whose result may come from another directory. */
function checked<Given extends unknown[], Result>(
  act: (...given: Given) => Result,
  check: () => void,
): (...given: Given) => Result {
  return (...given) => {
    check();
    const result = act(...given);
    return result instanceof Promise ? (result.finally(check) as Result) : result;
  };
}
