/** What checkpoint-thread.ts and its thread, checkpoint-script.ts, share: memory and messages. */

/** The words of the shared memory. Each is an index into an Int32Array. */
export const WORD = { connection: 0, run: 1, errorBytes: 2 } as const;

/** The thread's connection. Either side may end `unopened`; only the thread ends `open`. */
export const CONNECTION = { unopened: 0, open: 1, closed: 2 } as const;

/** The latest checkpoint. Either side may end `requested`; only the thread ends `running`. */
export const RUN = { ended: 0, requested: 1, running: 2, cancelled: 3 } as const;

/** How a thread loads the library of the first connection. */
export type ThreadLibrary =
  | { readonly kind: "node:sqlite" }
  | { readonly kind: "bun:sqlite"; readonly openFlags: number }
  | { readonly kind: "installed better-sqlite3"; readonly path: string }
  | {
      readonly kind: "embedded better-sqlite3";
      /** Of the addon's file, which has been removed. */
      readonly descriptor: number;
      /** The library's JavaScript, as a CommonJS module. */
      readonly script: string;
    };

export interface CheckpointScriptData {
  readonly library: ThreadLibrary;
  /** An in-memory database, which only connections of the same copy of SQLite can see. It has the table `witness`. */
  readonly witnessUri: string;
  readonly uri: string;
  readonly path: string;
  /** The device and inode of the first connection's file. */
  readonly fileId: string;
  readonly words: SharedArrayBuffer;
  /** The error of the latest checkpoint, as JSON. It cannot be a message, because a blocked thread receives none. */
  readonly error: SharedArrayBuffer;
}

export type CheckpointCommand = "run" | "close";

/** The thread first says why it cannot be used, or null. Each later message means that a checkpoint has ended. */
export type CheckpointMessage = { readonly obstacle: string | null } | "ended";
