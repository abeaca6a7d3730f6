/** The thread that checkpoint-thread.ts starts. */
import { statSync } from "node:fs";
import process from "node:process";
import { parentPort, workerData } from "node:worker_threads";
import {
  type CheckpointCommand,
  type CheckpointMessage,
  type CheckpointScriptData,
  CONNECTION,
  RUN,
  WORD,
} from "./checkpoint-protocol.ts";
import {
  loadThreadLibrary,
  type OpenInThread,
  type ThreadDatabase,
  type ThreadStatement,
} from "./thread-library.ts";

const MESSAGE_CHARACTERS_MAX = 500;
const SETTINGS =
  "PRAGMA synchronous=NORMAL; PRAGMA checkpoint_fullfsync=ON; PRAGMA trusted_schema=OFF; PRAGMA mmap_size=0";

/** The fields by which sqlite-errors.ts tells the kind of an error. */
interface LibraryError extends Error {
  readonly code?: unknown;
  readonly errcode?: unknown;
}

const data = workerData as CheckpointScriptData;
const words = new Int32Array(data.words);
let database: ThreadDatabase | undefined;
let checkpoint: ThreadStatement | undefined;

function send(message: CheckpointMessage): void {
  parentPort?.postMessage(message);
}

function set(word: number, value: number): void {
  Atomics.store(words, word, value);
  Atomics.notify(words, word);
}

function messageOf(error: unknown): string {
  return String((error as LibraryError).message);
}

function checkPath(): void {
  const { dev, ino } = statSync(data.path, { bigint: true });
  if (`${dev}:${ino}` !== data.fileId) {
    throw new Error(`${data.path} is no longer the database that the node has open`);
  }
}

/** Another copy would not know of the first one's locks, and would drop them just by closing the file. */
function checkSameCopy(open: OpenInThread): void {
  const witness = open(data.witnessUri);
  try {
    witness.exec("SELECT * FROM witness");
  } catch (cause) {
    throw new Error("it has loaded another copy of SQLite", { cause });
  } finally {
    witness.close();
  }
}

function start(): void {
  const open = loadThreadLibrary(data.library);
  checkSameCopy(open);
  const was = Atomics.compareExchange(words, WORD.connection, CONNECTION.unopened, CONNECTION.open);
  if (was !== CONNECTION.unopened) throw new Error("the database was closed");
  checkPath();
  database = open(data.uri);
  checkPath();
}

/** The first statement opens the log, by its path. Without a free file descriptor, the next run tries again. */
function openLog(): void {
  checkPath();
  if (database === undefined) throw new Error("the database was closed");
  try {
    database.exec(SETTINGS);
    checkpoint = database.prepare("PRAGMA wal_checkpoint(PASSIVE)");
  } catch (error) {
    if (!messageOf(error).includes("unable to open database")) throw error;
  }
}

function copyLog(): void {
  if (checkpoint === undefined) openLog();
  checkpoint?.all();
}

function jsonOf(error: LibraryError): string {
  const message = messageOf(error).slice(0, MESSAGE_CHARACTERS_MAX);
  return JSON.stringify({ message, code: error.code, errcode: error.errcode });
}

function endRun(error: LibraryError | null): void {
  const bytes = new TextEncoder().encode(error === null ? "" : jsonOf(error));
  new Uint8Array(data.error).set(bytes);
  Atomics.store(words, WORD.errorBytes, bytes.length);
  set(WORD.run, RUN.ended);
}

function run(): void {
  const was = Atomics.compareExchange(words, WORD.run, RUN.requested, RUN.running);
  if (was !== RUN.requested) return;
  Atomics.notify(words, WORD.run);
  try {
    copyLog();
    endRun(null);
  } catch (error) {
    endRun(error as LibraryError);
  }
  send("ended");
}

/** The first connection is still open, so this one is not the last, and SQLite does not checkpoint. */
function close(): void {
  checkpoint?.finalize?.();
  database?.close();
  checkpoint = undefined;
  database = undefined;
  set(WORD.connection, CONNECTION.closed);
}

// The other side may be blocked, and would not hear of the exit.
process.on("exit", () => {
  close();
  if (Atomics.load(words, WORD.run) !== RUN.ended) {
    endRun(new Error("disk I/O error: the checkpoint thread has exited"));
  }
});
parentPort?.on("message", (command: CheckpointCommand) => (command === "run" ? run() : close()));
try {
  start();
  send({ obstacle: null });
} catch (error) {
  close();
  const [firstLine = ""] = messageOf(error).split("\n");
  send({ obstacle: firstLine });
}
