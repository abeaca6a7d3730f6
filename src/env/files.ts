import type { DiskSpace } from "./disk.ts";
import type { ValueFiles } from "./value-files.ts";

/** One descriptor for syncing a file that others write. A failed write is reported to only one of its fsyncs. */
export interface SyncedFile {
  /** Fsyncs on another thread. `done` gets null or the error. */
  sync(done: (error: unknown) => void): void;
  syncNow(): void;
  /** The file's first bytes, or fewer if it is shorter. Without this and `writeStart`, checkpoints block. */
  readStart?(length: number): Uint8Array;
  /** Overwrites the file's first bytes, without an fsync. @throws Error, also after a partial write. */
  writeStart?(bytes: Uint8Array): void;
  /** An fsync that is under way still ends. Idempotent. */
  close(): void;
}

/** A descriptor for reading the pages of a database that SQLite has open. */
export interface PageFile {
  /** Reads on another thread, background work last. Returns fewer bytes at the end of the file. */
  read(at: number, length: number, isBackground: boolean): Promise<Uint8Array>;
  /** Reads one byte on this thread, and returns how many ms that took, less any known wait for a core. */
  timeRead(at: number): number;
  /** REQUIRES: no connection has the file open, because closing any descriptor drops its lock. */
  close(): void;
}

/** The file operations that a data directory needs. Those that run only at start and stop are synchronous. */
export interface Files {
  /**
   * Durably creates the directory (0700) and its parents. An existing directory keeps its permissions.
   * @throws Error with the path and the reason.
   */
  makeDirectory(path: string): void;
  /** Like `makeDirectory`, without blocking the event loop. */
  makeDirectoryAsync(path: string): Promise<void>;
  /**
   * Why a backup at this path cannot be written or would not outlast the process, and the remedy. Null if there is no
   * such fault, or only one that may pass by itself. The path need not exist.
   */
  destinationFault(path: string): string | null;
  /** Of the disk that holds this path, without blocking the event loop. Both sizes are 0 if they are unknown. */
  freeSpace(path: string): Promise<DiskSpace>;
  /** @throws Error if the disk fails, because a file that seems to be missing may be removed or replaced. */
  exists(path: string): boolean;
  isSymbolicLink(path: string): boolean;
  /** Size in bytes, or undefined when there is no such file. */
  sizeBytes(path: string): number | undefined;
  /** Undefined when there is no such file; @throws Error when it cannot be read. */
  read(path: string): Uint8Array | undefined;
  /** Like `read`, for a byte range. Returns fewer bytes at the end of the file. */
  readPart(path: string, from: number, bytesMax: number): Uint8Array | undefined;
  /** Appends without an fsync, creating the file (0600) if needed. @throws Error, possibly after a partial write. */
  append(path: string, bytes: Uint8Array): void;
  /** Atomic and durable: temporary file (0600), fsync, rename, fsync of the directory. `beforeRename` may throw. */
  write(path: string, bytes: Uint8Array, beforeRename?: () => void): void;
  /** Like `write`, without blocking the event loop. REQUIRES: no file exists at `path`. None does if this fails. */
  writeAsync(path: string, bytes: Uint8Array): Promise<void>;
  /**
   * Opens or creates (0600) a small file that each write overwrites from offset 0, without fsync. It survives a process
   * crash, but a power cut may leave stale or torn contents.
   */
  openMark(path: string): { write(bytes: Uint8Array): void; close(): void };
  /** Durably copies (0600) a file of any size, replacing the destination. Blocks the event loop. */
  copySync(from: string, to: string): void;
  /** The sorted names in a directory; empty if it does not exist. */
  list(path: string): string[];
  /** Like `list`, for a directory of any size: streams the names, unordered. Bun buffers them all itself. */
  entries(path: string): Iterable<string>;
  /** Fsyncs a file. */
  sync(path: string): void;
  /** Writes a file's contents over themselves, and fsyncs it. That needs no free space unless writes are copied. */
  rewrite(path: string): void;
  /** Like `sync`, without blocking the event loop. */
  syncAsync(path: string): Promise<void>;
  /**
   * Opens an existing file, and makes its name durable. Absent if the runtime's fsync is weaker than SQLite's.
   * REQUIRES: this process holds no lock on the file, because closing any descriptor drops it.
   */
  readonly openSynced?: (path: string) => SyncedFile;
  /** Absent if the runtime's asynchronous reads would drop SQLite's lock. */
  readonly openPages?: (path: string) => PageFile;
  /**
   * Restricts a world-readable file or directory to its owner. Skips one that is shared with a group or is not ours.
   */
  closeToOthers(path: string): void;
  /** Hex SHA-256 of a file of any size, without blocking the event loop. It awaits `proceed` periodically. */
  sha256(path: string, proceed?: () => Promise<void>): Promise<string>;
  /** Copies (0600) a file of any size without blocking. The bytes are durable; the name is after `syncDirectory`. */
  copy(from: string, to: string): Promise<void>;
  /** Like `copy`, for an immutable file. Within one mount it makes a hard link, which takes no space. */
  share(from: string, to: string): Promise<void>;
  /** Whether `share` would make a hard link. It makes one to find out, and removes it. */
  canLink(from: string, to: string): Promise<boolean>;
  /** Makes the names in a directory durable. */
  syncDirectory(path: string): Promise<void>;
  rename(from: string, to: string): void;
  /** The large values in this directory, which is created on first use. `isSynced`: they must survive a power cut. */
  valueFiles(path: string, isSynced: boolean): ValueFiles;
  remove(path: string): void;
  /** Frees a file's space in the background, once `unlink` has removed or replaced it. REQUIRES no lock on the file. */
  freeGradually(path: string, unlink: () => void): void;
  /** Removes recursively, without blocking the event loop. Does nothing if the directory is missing. */
  removeDirectory(path: string): Promise<void>;
  /** The `device:inode` that the path leads to, or undefined if there is nothing. Opens no descriptor. */
  idOf(path: string): string | undefined;
  /** Whether any process has this SQLite database open. Changes neither the file nor its log, and drops no lock. */
  isDatabaseOpen(path: string): boolean;
  /**
   * Takes an exclusive lock that ends with the process, also on kill -9.
   * @throws LockedError when another live process holds it.
   */
  lock(path: string): { release(): void };
}

export class LockedError extends Error {
  override readonly name = "LockedError";
}

/** Ends the message of an error that a lack of inodes has caused. */
export const NO_INODES = "the disk has no free inodes";

/** No file descriptor is left (EMFILE, ENFILE). Nothing is damaged, and the message has the remedy. */
export class OpenFilesError extends Error {
  override readonly name = "OpenFilesError";
}

/** The device or the file system has failed, as with EIO. That may pass, and proves no damage. */
export class DiskFaultError extends Error {
  override readonly name = "DiskFaultError";
}
