/** The checkpoint thread's side of checkpoint-thread.ts, and the memory that the two share. */

/** The words of the shared memory. Each is an index into an Int32Array. */
export const WORD = { connection: 0, run: 1, errorBytes: 2 } as const;

/** The thread's connection. Either side may end `unopened`; only the thread ends `open`. */
export const CONNECTION = { unopened: 0, open: 1, closed: 2 } as const;

/** The latest checkpoint. Either side may end `requested`; only the thread ends `running`. */
export const RUN = { ended: 0, requested: 1, running: 2, cancelled: 3 } as const;

/** How a thread loads the library of the first connection. */
export interface ThreadLibrary {
  /** The body of a function of `require` and `data`. It returns a function that opens an existing database by URI. */
  readonly load: string;
  /** Anything that can be cloned. */
  readonly data?: unknown;
}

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

/** A string, because a single executable has no second file to start a thread from. */
export const CHECKPOINT_SCRIPT = `
"use strict";
const { statSync } = require("node:fs");
const { parentPort, workerData } = require("node:worker_threads");
const { WORD, CONNECTION, RUN } = ${JSON.stringify({ WORD, CONNECTION, RUN })};
const { library, witnessUri, uri, path, fileId } = workerData;
const words = new Int32Array(workerData.words);
let database;
let checkpoint;

function set(word, value) {
  Atomics.store(words, word, value);
  Atomics.notify(words, word);
}

function checkPath() {
  const { dev, ino } = statSync(path, { bigint: true });
  if (dev + ":" + ino !== fileId) throw new Error(path + " is no longer the database that the node has open");
}

/** Another copy would not know of the first one's locks, and would drop them just by closing the file. */
function checkSameCopy(open) {
  const witness = open(witnessUri);
  try {
    witness.exec("SELECT * FROM witness");
  } catch {
    throw new Error("it has loaded another copy of SQLite");
  } finally {
    witness.close();
  }
}

function start() {
  const open = new Function("require", "data", library.load)(require, library.data);
  checkSameCopy(open);
  const was = Atomics.compareExchange(words, WORD.connection, CONNECTION.unopened, CONNECTION.open);
  if (was !== CONNECTION.unopened) throw new Error("the database was closed");
  checkPath();
  database = open(uri);
  checkPath();
}

/** The first statement opens the log, by its path. Without a free file descriptor, the next run tries again. */
function openLog() {
  checkPath();
  try {
    database.exec("PRAGMA synchronous=NORMAL; PRAGMA checkpoint_fullfsync=ON; PRAGMA trusted_schema=OFF; PRAGMA mmap_size=0");
    checkpoint = database.prepare("PRAGMA wal_checkpoint(PASSIVE)");
  } catch (error) {
    if (!String(error.message).includes("unable to open database")) throw error;
  }
}

function copyLog() {
  if (checkpoint === undefined) openLog();
  checkpoint?.all();
}

function endRun(error) {
  const fields = error && { message: String(error.message).slice(0, 500), code: error.code, errcode: error.errcode };
  const bytes = new TextEncoder().encode(error ? JSON.stringify(fields) : "");
  new Uint8Array(workerData.error).set(bytes);
  Atomics.store(words, WORD.errorBytes, bytes.length);
  set(WORD.run, RUN.ended);
}

function run() {
  if (Atomics.compareExchange(words, WORD.run, RUN.requested, RUN.running) !== RUN.requested) return;
  Atomics.notify(words, WORD.run);
  try {
    copyLog();
    endRun(null);
  } catch (error) {
    endRun(error);
  }
  parentPort.postMessage("ended");
}

/** The first connection is still open, so this one is not the last, and SQLite does not checkpoint. */
function close() {
  checkpoint?.finalize?.();
  database?.close();
  checkpoint = undefined;
  database = undefined;
  set(WORD.connection, CONNECTION.closed);
}

// The other side may be blocked, and would not hear of the exit.
process.on("exit", () => {
  close();
  if (Atomics.load(words, WORD.run) !== RUN.ended) endRun(new Error("disk I/O error: the checkpoint thread has exited"));
});
parentPort.on("message", (command) => (command === "run" ? run() : close()));
try {
  start();
  parentPort.postMessage({ obstacle: null });
} catch (error) {
  close();
  parentPort.postMessage({ obstacle: String(error.message).split("\\n")[0] });
}
`;
