/**
 * Simulated power cuts under many writers. All nodes are killed at once, and some of their unsynced file writes are
 * undone before they restart. With `durability=power` every acknowledged write must survive. With `--durability
 * process` the campaign shows what is lost. With `--failures`, an fsync of the first node hangs and fails before each
 * cut, under a light load. Before every second cut the node is then restarted on the same page cache, and takes another write.
 *
 * `--failing-checkpoints` and `--full-disk` strike a single node under full load, in turn with plain cuts. The run fails
 * unless the shim saw checkpoints on another thread, and a cut inside one.
 *
 *     npm run campaign -- power [--cuts 200] [--nodes 1|3] [--durability power|process] [--runtime node|bun]
 *         [--fsync-ms N] [--failures] [--renewal] [--large] [--backups] [--seed N] [--totals FILE]
 *         [--checkpoint-pages N] [--failing-checkpoints] [--full-disk] [--executable FILE | --build] [--released VERSION]
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import {
  buildShim,
  CHECKPOINT_STEPS,
  type CheckpointStep,
  CUTS,
  type Cut,
  cutPower,
  failStep,
  hangFsync,
  killAtStep,
  limitDisk,
  seenCheckpoints,
  shimEnvironment,
  usedBytes,
} from "../support/harness/power-files.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { type BackupFigures, BackupLoad } from "./backup-load.ts";
import { NO_WARM_UP, Totals } from "./campaign.ts";
import { CrashPrograms, checkUndamaged, type ProgramOptions } from "./crash-programs.ts";
import { duringRenewal, type Moment, makeOld, renewalBegun } from "./old-database.ts";
import { RegisterLoad } from "./register-load.ts";

const ACKS_BEFORE_CUT_MAX = 500;
/** Enough writes to grow the WAL past the checkpoint threshold of 8 MiB. */
const ACKS_BEFORE_LATE_CUT_MAX = 5_000;
/** With small checkpoints, a cut waits for one of them, and for up to this many writes. */
const ACKS_BEFORE_EARLY_CUT_MAX = 100;
const STEP_POLL_MS = 5;
/** Longer than the time from one small checkpoint to the next. */
const CYCLE_MS = 100;
/** A disk fills up with less than this left, so that a commit meets the end in some rounds and a copy in others. */
const FREE_BYTES_MAX = 200_000;
/** The node goes on under load for up to this long after it has refused a write. */
const FULL_MS_MAX = 200;
/** A single node's earlier writes are read again after this many cuts, and after the last. */
const CUTS_PER_FULL_CHECK = 25;
/** Enough rows that their copy lasts until the writers have found the restarted node. */
const ACKS_OF_FILL = 3_000;
/** Long enough for every periodic commit of a node to meet the fsync that hangs. */
const HANG_MS = 4_500;
const PUT_EVERY_MS = 100;

export interface PowerCutOptions extends ProgramOptions {
  readonly cuts: number;
  readonly nodes: 1 | 3;
  readonly durability: "power" | "process";
  readonly seed: number;
  readonly runtime?: "node" | "bun";
  /** Added to each fsync, so that most cuts interrupt one. */
  readonly fsyncMs?: number;
  /** Cut while the nodes compact old-style databases, or while the copies replace them. */
  readonly renewal?: boolean;
  /** An fsync hangs and fails before each cut. */
  readonly failures?: boolean;
  /** In some rounds an fsync of a checkpoint fails, at each of its steps in turn. */
  readonly failingCheckpoints?: boolean;
  /** In some rounds the disk fills up. */
  readonly fullDisk?: boolean;
  /** Some values are large. */
  readonly large?: boolean;
  /** The first node is backed up all the time. */
  readonly backups?: boolean;
  /** Ends after the first cut that loses an acknowledged write, so that `cuts` is only an upper limit. */
  readonly untilLoss?: boolean;
  readonly say?: (line: string) => void;
  readonly totals?: string;
}

export interface PowerCutFigures {
  readonly cuts: number;
  /** Cuts that lost an acknowledged write. */
  readonly cutsWithLoss: number;
  readonly acknowledged: number;
  readonly missing: readonly string[];
  /** Unsynced file writes, and how many of them were undone. */
  readonly unsyncedWrites: number;
  readonly lostWrites: number;
  readonly checkpoints: Readonly<CheckpointFigures>;
  readonly releasedStarts: number;
  readonly backups: Readonly<BackupFigures>;
}

/** Of the checkpoints on another thread, as the shim saw them. */
interface CheckpointFigures {
  count: number;
  withoutSpace: number;
  failedFsyncs: number;
  /** For each node that a cut met inside one, its step. */
  readonly cutAt: CheckpointStep[];
}

/** What happens before a cut, besides the load. */
type Fault = "none" | "failing-checkpoint" | "full-disk";

const FIGURES = ["cuts", "cuts with loss", "acknowledged", "missing", "un-synced writes lost"];

/** @throws Error on an unexpected response, or without a C compiler. Missing writes are returned in the result. */
export async function powerCuts(options: PowerCutOptions): Promise<PowerCutFigures> {
  const programs = new CrashPrograms(options);
  const shims = mkdtempSync(join(tmpdir(), "gyre-power-"));
  const library = buildShim(shims);
  const cluster = new ServeCluster({
    nodes: options.nodes,
    regions: options.nodes === 1 ? ["eu"] : ["eu", "us", "ap"],
    program: programs.command,
    flags: ["--durability", options.durability, ...NO_WARM_UP],
    environment: { ...shimEnvironment(library, options.fsyncMs), ...programs.environment },
  });
  const totals = new Totals(options.totals, FIGURES);
  const load = new RegisterLoad({
    nodes: options.nodes,
    hasLarge: options.large === true,
    mayBeFull: options.fullDisk === true,
    // Vary the seed, so that accumulated runs do not repeat the same timing.
    seed: options.seed + totals.of("cuts"),
    urlOf: (node) => cluster.node(node).url,
  });
  const campaign = new PowerCuts(options, { cluster, load, totals, programs });
  try {
    await cluster.start();
    return await campaign.run();
  } finally {
    await cluster.close();
    programs.remove();
    rmSync(shims, { recursive: true, force: true });
  }
}

interface Parts {
  readonly cluster: ServeCluster;
  readonly load: RegisterLoad;
  readonly totals: Totals;
  readonly programs: CrashPrograms;
}

class PowerCuts {
  readonly #options: PowerCutOptions;
  readonly #cluster: ServeCluster;
  readonly #load: RegisterLoad;
  readonly #totals: Totals;
  readonly #programs: CrashPrograms;
  readonly #backups: BackupLoad;
  /** The rounds take these in turn. */
  readonly #faults: readonly Fault[];
  readonly #checkpoints: CheckpointFigures = {
    count: 0,
    withoutSpace: 0,
    failedFsyncs: 0,
    cutAt: [],
  };
  /** Of the cuts that followed writes during a renewal. */
  readonly #moments = new Set<Moment>();
  /** The size of the disk when it was last full. */
  #diskBytes = 0;
  #unsynced = 0;
  #lost = 0;
  #withLoss = 0;
  #acknowledged = 0;

  constructor(options: PowerCutOptions, { cluster, load, totals, programs }: Parts) {
    this.#options = options;
    this.#cluster = cluster;
    this.#load = load;
    this.#totals = totals;
    this.#programs = programs;
    // One of three nodes may not have a write yet that the others have acknowledged.
    this.#backups = new BackupLoad(() => (options.nodes === 1 ? load.acknowledged.length : 0));
    this.#faults = [
      "none",
      ...(options.failingCheckpoints ? (["failing-checkpoint"] as const) : []),
      ...(options.fullDisk ? (["full-disk"] as const) : []),
    ];
  }

  async run(): Promise<PowerCutFigures> {
    const isRenewal = this.#options.renewal === true;
    if (isRenewal) await this.#load.writeUntil(0, ACKS_OF_FILL, () => Promise.resolve());
    let cuts = 0;
    while (cuts < this.#options.cuts) {
      await this.#round(++cuts);
      if (this.#options.untilLoss === true && this.#withLoss > 0) break;
    }
    if (isRenewal && this.#moments.size < Math.min(cuts, 2))
      throw new Error("The cuts did not meet both a copy and a swap beside writes");
    return {
      cuts,
      cutsWithLoss: this.#withLoss,
      acknowledged: this.#acknowledged,
      missing: this.#load.missing,
      unsyncedWrites: this.#unsynced,
      lostWrites: this.#lost,
      checkpoints: this.#checkpoints,
      releasedStarts: this.#programs.releasedStarts,
      backups: this.#backups.figures,
    };
  }

  async #round(round: number): Promise<void> {
    const load = this.#load;
    const { say, durability } = this.#options;
    const cut = CUTS[load.below(CUTS.length)] as Cut;
    const missingBefore = load.missing.length;
    const acknowledgedBefore = load.acknowledged.length;
    const fault = this.#faults[(round - 1) % this.#faults.length] ?? "none";
    const turn = Math.floor((round - 1) / this.#faults.length);
    const hasBackups = this.#options.backups === true;
    const writes = this.#writeUntilCut(round, fault, turn);
    await (hasBackups ? this.#backups.beside(() => this.#cluster.node(0).url, writes) : writes);
    const { unsynced, lost } = this.#dropUnsynced(cut);
    if (hasBackups) await this.#backups.check(this.#cluster.dataOf(0));
    const acknowledged = load.acknowledged.length - acknowledgedBefore;
    // A cut may undo a write that survived an earlier one. Only a cluster could repair that before it is read.
    const { nodes, cuts } = this.#options;
    const isFullCheck = nodes > 1 || round % CUTS_PER_FULL_CHECK === 0 || round === cuts;
    const keys = load.acknowledged.slice(isFullCheck ? 0 : acknowledgedBefore);
    if (this.#programs.isReleasedDue(round)) {
      await this.#programs.startReleased(() => this.#restartAll());
      await load.verify(keys);
      await this.#killAll();
    }
    const staysFull = fault === "full-disk" && turn % 2 === 1;
    const fullDisk = staysFull ? limitDisk(this.#cluster.dataOf(0), this.#diskBytes) : undefined;
    await this.#restartAll();
    await load.verify(keys);
    fullDisk?.end();
    const missing = load.missing.length - missingBefore;
    this.#acknowledged += acknowledged;
    if (missing > 0) this.#withLoss++;
    if (durability === "process") load.forget();
    this.#totals.add("cuts");
    this.#totals.add("cuts with loss", missing > 0 ? 1 : 0);
    this.#totals.add("acknowledged", acknowledged);
    this.#totals.add("missing", missing);
    this.#totals.add("un-synced writes lost", lost);
    this.#totals.save();
    say?.(
      `cut ${round} (${cut}${fault === "none" ? "" : `, ${fault}`}): ${acknowledged} writes acknowledged, ${lost} of ${unsynced} un-synced file writes lost, ${missing} missing`,
    );
  }

  /** `turn` counts the earlier rounds with this fault. */
  async #writeUntilCut(round: number, fault: Fault, turn: number): Promise<void> {
    const { failures, renewal, checkpointPages, durability } = this.#options;
    if (failures === true) return await this.#failFsync(round % 2 === 0);
    const usualMax = round % 5 === 0 ? ACKS_BEFORE_LATE_CUT_MAX : ACKS_BEFORE_CUT_MAX;
    const acksMax = checkpointPages === undefined ? usualMax : ACKS_BEFORE_EARLY_CUT_MAX;
    const hasSmallCheckpoints =
      checkpointPages !== undefined && durability === "power" && renewal !== true;
    await this.#load.writeUntil(round, 1 + this.#load.below(acksMax), async () => {
      if (this.#options.backups === true && round % 2 === 1)
        await until("a backup", () => this.#backups.hasAcknowledged || undefined);
      if (renewal === true) await this.#reachRenewal(round % 2 === 0);
      if (hasSmallCheckpoints)
        await this.#reachCheckpoints(fault === "none" && turn % 2 === 0, turn / 2);
      if (fault === "failing-checkpoint") await this.#failCheckpoint(turn);
      if (fault === "full-disk") await this.#fillDisk();
      await this.#killAll();
    });
    // A node that has stopped by itself was not cut, and one with a full disk checkpoints on its event loop.
    for (const index of this.#cluster.nodes.keys()) {
      const { step } = seenCheckpoints(this.#cluster.dataOf(index));
      if (step !== undefined && fault === "none") this.#checkpoints.cutAt.push(step);
    }
  }

  /**
   * A node starts its thread at its first write. An aimed cut then comes in one step after the other, and the pause keeps
   * the others from always meeting the same one.
   */
  async #reachCheckpoints(isAimed: boolean, aims: number): Promise<void> {
    const data = this.#cluster.dataOf(0);
    const node = this.#cluster.node(0);
    const wait = (what: string, isOver: () => boolean): Promise<boolean> =>
      until(what, () => isOver() || undefined, undefined, STEP_POLL_MS);
    await wait("a background checkpoint", () => seenCheckpoints(data).count > 0);
    if (!isAimed) return await pause(this.#load.below(CYCLE_MS));
    const step = CHECKPOINT_STEPS[aims % CHECKPOINT_STEPS.length] as CheckpointStep;
    killAtStep(data, step);
    await wait(`the cut in ${step}`, () => node.hasEnded);
  }

  /** After every second series of steps, the node restarts on the same page cache and takes more writes. */
  async #failCheckpoint(turn: number): Promise<void> {
    const step = CHECKPOINT_STEPS[turn % CHECKPOINT_STEPS.length] as CheckpointStep;
    const node = this.#cluster.node(0);
    const failure = failStep(this.#cluster.dataOf(0), step);
    await until(
      `the node to exit after the fsync of ${step} has failed`,
      () => node.hasEnded || undefined,
    );
    await node.ended;
    if (!failure.hasFailed() || !node.output.includes("fail-stop"))
      throw new Error(`The node did not end with a fail-stop at ${step}:\n${node.output}`);
    this.#checkpoints.failedFsyncs++;
    if (Math.floor(turn / CHECKPOINT_STEPS.length) % 2 === 0) return;
    await this.#cluster.restart(0);
    const before = this.#load.acknowledged.length;
    await until(
      "a write after the restart",
      () => this.#load.acknowledged.length > before || undefined,
    );
  }

  async #fillDisk(): Promise<void> {
    const load = this.#load;
    const node = this.#cluster.node(0);
    const before = load.refusedAsFull;
    const data = this.#cluster.dataOf(0);
    this.#diskBytes = usedBytes(data) + load.below(FREE_BYTES_MAX);
    limitDisk(data, this.#diskBytes);
    await until(
      "a write to be refused",
      () => load.refusedAsFull > before || node.hasEnded || undefined,
    );
    await pause(load.below(FULL_MS_MAX));
    if (node.hasEnded) throw new Error(`The node ended on a full disk:\n${node.output}`);
  }

  async #restartAll(): Promise<void> {
    await Promise.all(this.#cluster.nodes.map((_, index) => this.#cluster.restart(index)));
    await this.#cluster.untilAllUp();
    if (this.#options.durability === "power") checkUndamaged(this.#cluster);
  }

  async #killAll(): Promise<void> {
    for (const node of this.#cluster.nodes) node.signal("SIGKILL");
    await Promise.all(this.#cluster.nodes.map((node) => node.ended));
  }

  /**
   * The writes are few, because a checkpoint would copy the failed pages out of the cache, and waiting writers would
   * leave nothing to commit while the fsync hangs.
   */
  async #failFsync(restarts: boolean): Promise<void> {
    const load = this.#load;
    await load.writeOne();
    let hasExited = false;
    void this.#cluster.node(0).ended.then(() => {
      hasExited = true;
    });
    const hang = hangFsync(this.#cluster.dataOf(0), true);
    const puts: Promise<void>[] = [];
    for (let ms = 0; ms < (restarts ? 1 : HANG_MS) && !hasExited; ms += PUT_EVERY_MS) {
      puts.push(load.writeOne());
      await pause(PUT_EVERY_MS);
    }
    hang.end();
    await until("the node exits after its fsync has failed", () => (hasExited ? true : undefined));
    await Promise.all(puts);
    if (restarts) {
      await this.#cluster.restart(0);
      await this.#cluster.untilAllUp();
      await load.writeOne();
    }
    await this.#killAll();
  }

  /** An idle node copies its database as soon as it starts. So the writers go on through the restart. */
  async #reachRenewal(isLate: boolean): Promise<void> {
    const load = this.#load;
    for (const [index, node] of this.#cluster.nodes.entries()) {
      node.signal("SIGTERM");
      await node.ended;
      const data = this.#cluster.dataOf(index);
      this.#countCheckpoints(data);
      rmSync(`${data}.unsynced`, { recursive: true, force: true });
      makeOld(data);
    }
    const data = this.#cluster.dataOf(0);
    const restarts = this.#cluster.nodes.map((_, index) => this.#cluster.restart(index));
    await Promise.all([renewalBegun(data), ...restarts]);
    const before = load.acknowledged.length;
    const moment = await duringRenewal(data, isLate, (limit) => load.below(limit));
    const writes = load.acknowledged.length - before;
    if (writes > 0) this.#moments.add(moment);
    this.#options.say?.(`cutting ${moment}, after ${writes} writes beside the copy`);
  }

  /** Call once, before the shim's records are removed. */
  #countCheckpoints(data: string): void {
    const { count, withoutSpace } = seenCheckpoints(data);
    this.#checkpoints.count += count;
    this.#checkpoints.withoutSpace += withoutSpace;
  }

  #dropUnsynced(cut: Cut): { readonly unsynced: number; readonly lost: number } {
    let unsynced = 0;
    let lost = 0;
    for (const index of this.#cluster.nodes.keys()) {
      const data = this.#cluster.dataOf(index);
      this.#countCheckpoints(data);
      const taken = cutPower(data, `${data}.unsynced`, cut, (limit) => this.#load.below(limit));
      unsynced += taken.unsynced;
      lost += taken.lost;
    }
    this.#unsynced += unsynced;
    this.#lost += lost;
    return { unsynced, lost };
  }
}
