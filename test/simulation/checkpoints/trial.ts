/**
 * One node's real storage under random writes, with a checkpoint every few commits. The trial decides when fsyncs and
 * the worker proceed, and crashes after each write to a file and each acknowledgement.
 */
import { join } from "node:path";
import { openData } from "../../../src/offline/open-data.ts";
import type { DataDirectory } from "../../../src/storage/directory/data-directory.ts";
import {
  FailStop,
  recordingLogger,
  type StoreBench,
  storeOver,
  TurnClock,
} from "../../support/store-bench.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { CrashPoints } from "./crash-points.ts";
import { Device } from "./device.ts";
import { recover, type System } from "./recovery.ts";
import { watchedFiles } from "./watched-files.ts";
import { watchedDriver } from "./watched-sqlite.ts";
import { contentOf, Writes } from "./writes.ts";

const CHECKPOINT_PAGES = 12;
/** A checkpoint takes some thirty moves. */
const MOVES_MAX = 2_000;

/**
 * Where a checkpoint is, as seen from outside. `draining`: earlier commits wait for their fsync. `copied`: the worker is
 * done, and the transaction is not replayed yet. `erased`: durably so. `reusing`: the next commit waits for its fsync.
 */
export const STAGES = ["draining", "copying", "copied", "erasing", "erased", "reusing"] as const;
export type Stage = (typeof STAGES)[number];

/** A checker's finding. It ends the trial. */
export class Violated extends Error {
  readonly checker: string;

  constructor(checker: string, text: string) {
    super(text);
    this.checker = checker;
  }
}

export interface TrialOptions {
  readonly seed: number;
  /** How many combinations of surviving blocks are tried at each crash point. */
  readonly combinations: number;
}

export class Trial {
  readonly device: Device;
  readonly writes: Writes;
  readonly crashPoints: CrashPoints;
  /** The stages and the writes to files at which it has crashed. */
  readonly crashedAt = new Set<string>();
  /** Transactions that were rolled back and replayed. */
  replays = 0;
  /** Until this is set, nothing crashes. */
  isCrashing = false;
  readonly #system: System;
  readonly #path: string;
  readonly #random: SeededRandom;
  #clock = new TurnClock();
  #directory: DataDirectory;
  #bench: StoreBench;
  /** The last write to a file was the first commit into an erased log. */
  #isReusing = false;
  #wasErased = false;
  /** Found inside a call of the store, which must not see it as an error of the disk. */
  #violation: Violated | null = null;

  /** `path` is an empty directory. */
  constructor(system: System, path: string, { seed, combinations }: TrialOptions) {
    const paths = { running: join(path, "running"), scratch: join(path, "crashed") };
    this.#system = system;
    this.#path = paths.running;
    this.#random = streamOf(seed, "moves of a checkpoint trial");
    this.device = new Device(join(paths.running, "gyre.db"));
    this.writes = new Writes(streamOf(seed, "writes of a checkpoint trial"));
    this.crashPoints = new CrashPoints({
      device: this.device,
      random: streamOf(seed, "blocks that survive"),
      combinationsMax: combinations,
      recover: (database, log) => recover(system, paths, database, log),
    });
    this.#directory = this.#open();
    // SQLite has synced the new file's first page, before it had a log.
    this.device.database.observe();
    this.device.database.synced();
    this.#bench = this.#openStore();
    this.device.onWrite = (what) => this.#wrote(what);
  }

  get bench(): StoreBench {
    return this.#bench;
  }

  get #isCheckpointUnderWay(): boolean {
    return this.#directory.disk.background?.checkpoint?.isUnderWay === true;
  }

  get stage(): Stage | null {
    const { worker, isHeaderErased, log } = this.device;
    if (!this.#isCheckpointUnderWay) {
      if (isHeaderErased) return "erased";
      return this.#isReusing && log.unsynced.length > 0 ? "reusing" : null;
    }
    if (worker !== "idle") return worker;
    return isHeaderErased ? "erasing" : "draining";
  }

  /** Makes random moves until `isReached`. */
  until(what: string, isReached: () => boolean): void {
    for (let moves = 0; !isReached(); moves++) {
      if (moves === MOVES_MAX) throw new Error(`The trial never reaches ${what}`);
      const move = this.#random.pick(["write", "turn", "turn", "disk"]);
      if (move === "write") this.act(() => this.writes.any(this.#bench));
      else if (move === "turn") this.act(() => this.#clock.endTurn());
      else this.act(() => this.#proceed());
    }
  }

  reach(stage: Stage): void {
    this.until(`the stage ${stage}`, () => this.stage === stage);
  }

  /** Goes on until a checkpoint has run to its end, and a commit into the reused log is durable. */
  completeCheckpoint(): void {
    this.until("an erased header", () => this.device.isHeaderErased);
    this.reach("reusing");
    this.until("a durable commit", () => this.stage !== "reusing");
  }

  /** Runs one move, and crashes after it. @throws Violated, or FailStop after a fault of the device. */
  act(move: () => void): void {
    try {
      move();
    } catch (error) {
      if (!(error instanceof FailStop) || this.device.hasFailed) throw this.#violation ?? error;
      throw this.#violation ?? new Violated("fail-stop", `${error.message}: ${error.cause}`);
    }
    this.#crash(this.stage ?? "a move between checkpoints");
    if (this.#violation !== null) throw this.#violation;
  }

  /** Kills the process, and starts another on the same page cache. */
  restart(): void {
    this.#directory.abandon();
    this.device.processEnded();
    this.act(() => {
      this.#directory = this.#open();
      this.#bench = this.#openStore();
      const content = contentOf(this.#bench);
      if (!this.writes.allowed.includes(content))
        throw new Violated("durable", `after a restart the node holds ${content}`);
      this.writes.restarted(content);
    });
  }

  /** Stops cleanly, which makes every write durable. */
  stop(): void {
    this.act(() => {
      this.#bench.store.close();
      this.#directory.close();
      this.writes.restarted(this.writes.newest);
    });
  }

  /** Releases the files. */
  end(): void {
    this.#directory.abandon();
  }

  #open(): DataDirectory {
    const { driver, files, hasher } = this.#system;
    this.#clock = new TurnClock();
    return openData({
      path: this.#path,
      files: watchedFiles(files, this.device),
      driver: watchedDriver(driver, this.device),
      random: this.#random.fork(),
      clock: this.#clock,
      logger: recordingLogger(),
      durability: "power",
      hasher,
      checkpointPages: CHECKPOINT_PAGES,
    });
  }

  #openStore(): StoreBench {
    return storeOver(this.#system.hasher, this.#directory.disk, { clock: this.#clock });
  }

  #proceed(): void {
    const { store } = this.#bench;
    const isReplayDue = !this.device.isHeaderErased && store.isOpen(store.lastSequence());
    this.device.proceed();
    if (isReplayDue && this.device.isHeaderErased) this.replays++;
  }

  #wrote(what: string): void {
    const { hasFailed, isHeaderErased } = this.device;
    // After a failed fsync of commits, further commits are harmless: none of them is acknowledged.
    if (hasFailed && (what !== "a commit" || this.#isCheckpointUnderWay))
      this.#violation ??= new Violated("fail-stop", `${what} follows a failure of the disk`);
    this.#isReusing = this.#wasErased && !isHeaderErased;
    this.#wasErased = isHeaderErased;
    this.#crash(what);
  }

  #crash(point: string): void {
    if (!this.isCrashing || this.#violation !== null) return;
    this.crashedAt.add(point);
    const fault = this.crashPoints.faultOf(this.writes.allowed);
    if (fault !== null) this.#violation = new Violated("durable", `at "${point}", ${fault}`);
  }
}
