/** A program's interface to the system. runtimes/cli/platform.ts implements it for all runtimes; tests fake it. */
import type { ServeConfig } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import type { Crypto } from "../../env/crypto.ts";
import type { Random } from "../../env/random.ts";
import type { DataWorld } from "../../offline/data-tools.ts";
import type { BucketFetch } from "./bucket-fetch.ts";
import type { Machine } from "./machine.ts";
import type { SourceAccess } from "./source-access.ts";
import type { MachineHost } from "./supervision.ts";

export type RuntimeName = "node" | "bun" | "deno";

export interface Output {
  readonly isTerminal: boolean;
  /**
   * Resolves once the system has accepted the bytes. Text is written as UTF-8. On stderr, `level` sets its priority in
   * systemd's journal. Text that begins with `warning: ` needs none.
   */
  write(data: string | Uint8Array, level?: "error" | "warning"): Promise<void>;
}

export interface Input {
  readonly isTerminal: boolean;
  /** Size of the file in `< FILE`; null when it is a pipe, a terminal or /dev/null. */
  fileBytes(): number | null;
  stream(): ReadableStream<Uint8Array>;
}

export interface FileWriter {
  write(data: string | Uint8Array): Promise<void>;
  /** Makes the name and what was written durable. Once it has failed, it always fails: those bytes may be lost. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** Every method throws an Error whose message names the path and the reason. */
export interface CliFiles {
  /** Without a byte order mark. Undefined when there is no such file. @throws ConfigError unless it is UTF-8. */
  readText(path: string): Promise<string | undefined>;
  /**
   * For files that need not be UTF-8 throughout, such as a log, /etc/fstab or a damaged backup. Invalid bytes become
   * U+FFFD, and nothing is removed. Undefined when there is no such file.
   */
  readLossyText(path: string): Promise<string | undefined>;
  /** Replaces the file atomically and durably. After an error, a new file does not exist. `secret` sets mode 0600. */
  writeText(path: string, text: string, options?: { readonly secret?: boolean }): Promise<void>;
  /** Undefined when there is no such file. */
  readBytes(path: string): Promise<Uint8Array | undefined>;
  /** As `writeText`. */
  writeBytes(
    path: string,
    bytes: Uint8Array,
    options?: { readonly secret?: boolean },
  ): Promise<void>;
  /** Sorted by name. Empty when there is no such directory. */
  list(path: string): Promise<readonly { readonly name: string; readonly isFolder: boolean }[]>;
  openRead(
    path: string,
  ): Promise<{ readonly sizeBytes: number; readonly stream: ReadableStream<Uint8Array> }>;
  /** Reads lazily, and can be read again. REQUIRES: a regular file, because pipes and devices have no length. */
  openBlob(path: string): Promise<Blob>;
  /** Truncates the file to `keepBytes` (0 for a new one) and appends from there. `secret` sets mode 0600. */
  openWrite(
    path: string,
    keepBytes: number,
    options?: { readonly secret?: boolean },
  ): Promise<FileWriter>;
  /** Undefined when there is no such file. */
  sizeBytes(path: string): Promise<number | undefined>;
  /** Durable, with its missing parents. */
  makeDirectory(path: string): Promise<void>;
  /** As `Files.destinationFault`. Never throws. */
  destinationFault(path: string): string | null;
  remove(path: string): Promise<void>;
  /** Does nothing if it is missing or not empty. */
  removeEmptyDirectory(path: string): Promise<void>;
}

export interface ProgressBar {
  /** `done` has the unit of the bar's total. `note` appears beside the bar. */
  update(done: number, note: string): void;
  end(note: string): void;
}

export interface Sha256 {
  update(bytes: Uint8Array): void;
  hex(): string;
}

export interface RunningNode {
  /** Resolves when the cluster has removed the node. The caller should then stop it. */
  readonly removed: Promise<void>;
  /** Resolves, with advice, if the cluster's release is too old for this one. The caller should then stop the node. */
  readonly clusterTooOld: Promise<string>;
  /** Stops listening, finishes the requests in flight and closes the data directory. */
  stop(): Promise<void>;
}

/** A child process that runs this program. */
export interface ChildNode {
  readonly pid: number;
  /** Never rejects. */
  readonly exited: Promise<{ readonly code: number | null; readonly signal: string | null }>;
  signal(name: "SIGTERM" | "SIGKILL"): void;
}

export interface SpawnOptions {
  readonly runtime: RuntimeName;
  readonly args: readonly string[];
  /** The child's stdout and stderr are appended here. */
  readonly logPath: string;
}

export interface Fetches {
  readonly fetch: (url: string, init?: RequestInit) => Promise<Response>;
  /** For responses that may take an hour. The `fetch` of Node and Bun times out after 5 minutes. */
  readonly fetchPatiently: (url: string, init?: RequestInit) => Promise<Response>;
}

export interface Platform extends Fetches {
  readonly runtime: RuntimeName;
  /** The program's version, such as `0.1.0`. */
  readonly version: string;
  /** The shell command that runs this program: `gyre`, or Node and a script. */
  readonly command: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly stdout: Output;
  readonly stderr: Output;
  readonly stdin: Input;
  readonly files: CliFiles;
  readonly sources: SourceAccess;
  /** Fetches that trust the CAs in this text, and perhaps no others. @throws Error that says what is wrong with it. */
  trusting(pem: string): Fetches;
  readonly fetchBucket: BucketFetch;
  /** Null `prefixBits` compares all bits. False unless both are IP addresses of one version, without brackets. */
  isInRange(address: string, start: string, prefixBits: number | null): boolean;
  readonly clock: Clock;
  readonly random: Random;
  sha256(): Sha256;
  readonly crypto: Crypto;
  /** Null without a terminal. `update` counts up to `total`. */
  progressBar(total: number, label: string): ProgressBar | null;
  /** REQUIRES stdout to be a terminal. */
  clearScreen(): void;
  /** Only `y` or `yes` agrees; Ctrl-C and the end of input decline. REQUIRES stdin to be a terminal. */
  confirm(question: string): Promise<boolean>;
  /** Calls `act` instead of exiting on each SIGINT and SIGTERM, and on the first SIGHUP. Returns an unsubscriber. */
  onStopSignal(act: (signal: string) => void): () => void;
  /** Ends the process at once: the last resort when a stop hangs. */
  exitNow(code: number): never;
  /** Once `isStopping` returns true, startup skips its slow, optional steps. */
  startNode(config: ServeConfig, isStopping: () => boolean): Promise<RunningNode>;
  /** For `gyre serve --cores`. @throws Error as a node does whose directory is in use or unusable. */
  openMachineHost(config: ServeConfig): Promise<MachineHost>;
  /** How many cores this process can keep busy, by its affinity and its CPU quota. At least 1. */
  usableCores(): number;
  /** The machine's memory, or the limit of this process's control group if that is lower. */
  usableMemoryBytes(): number;
  /**
   * For commands that use a data directory. What root creates in `directory` belongs to the directory's owner.
   * @throws Error if root would have to follow a link of that user's to someone else's file.
   */
  openDataWorld(directory?: string): Promise<DataWorld>;
  /** If root has created `path` in another user's `directory`, gives it to that user. */
  keepOwnerOf(directory: string, path: string): void;
  /**
   * Keeps Gyre's files in a directory below the current one out of git. `entries` names them, with `*` for any ending;
   * by default they are those of a data directory. Never throws.
   */
  ignoreInGit(directory: string, entries?: readonly string[]): void;
  /** Whether this process is root, and `directory` belongs to root. */
  isRootsOwn(directory: string): boolean;
  /** For `gyre setup`. */
  openMachine(): Promise<Machine>;
  /** The child stops by itself when this process exits. @throws Error if the runtime is not installed. */
  spawnGyre(options: SpawnOptions): Promise<ChildNode>;
  isPortFree(host: string, port: number): Promise<boolean>;
}
