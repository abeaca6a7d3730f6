/**
 * Storage for large values, one file each. Unlike the database, it does not block the event loop. A name is 24 hex
 * digits and is never reused. A writer may leave a file unfinished, and nothing refers to such a file.
 * Whatever opens a file may throw OpenFilesError, and reads and writes may throw DiskFaultError.
 */
export interface ValueFiles {
  /** Creates a new file (0600). @throws DiskFullError */
  create(name: string): Promise<ValueFile>;
  /**
   * The caller owns the result. It is short at the end of the file, and undefined if there is no file. @throws Error
   */
  read(name: string, at: number, length: number): Promise<Uint8Array | undefined>;
  /** The size of a finished file; undefined if it is missing. */
  sizeBytes(name: string): number | undefined;
  /** Does nothing if the file is missing. */
  remove(name: string): Promise<void>;
  /** Renames a file that is damaged, or whose row was lost, to `<name>.damaged`, where it can still be inspected. */
  markDamaged(name: string): Promise<void>;
  /** Streams all names, unordered. Files created or removed meanwhile may or may not appear. */
  names(): AsyncIterable<string>;
}

/** A file that is being written. It has a single writer. */
export interface ValueFile {
  /** REQUIRES: the previous call has settled. The caller may reuse the bytes afterwards. @throws DiskFullError */
  append(bytes: Uint8Array): Promise<void>;
  /** Makes bytes and name durable, and closes the file. @throws DiskFullError */
  end(): Promise<void>;
  /** Closes and removes the file, even after an error. REQUIRES: the previous call has settled. Never throws. */
  abandon(): Promise<void>;
}
