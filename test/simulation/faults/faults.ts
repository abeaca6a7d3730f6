/** Injects faults during the fault phase, as the seed decides and the fault atlas allows. */
import { failCommits } from "../full-disks/failing-commits.ts";
import { Operator } from "../ring/operator.ts";
import { StepCuts } from "../ring/step-cuts.ts";
import type { Workload } from "../workload/workload.ts";
import type { World } from "../world.ts";
import { absences } from "./absence.ts";
import { channelFaults } from "./channel-faults.ts";
import { checkpointFaults } from "./checkpoint-faults.ts";
import { jumpClock, wrongClocks } from "./clock-faults.ts";
import { cutPower, fillDisk, forgetRow, loseDatabase } from "./disk-faults.ts";
import { FaultKit } from "./fault-kit.ts";
import { MachineFaults } from "./machine-faults.ts";
import { flap, natResets, partition, refusePasses, slowNode } from "./network-faults.ts";
import { crash, stall } from "./process-faults.ts";
import { loseNewest, restoreBackup, rollBack, takeBackup } from "./restore-faults.ts";
import { slowDisks } from "./slow-disks.ts";

/** Backups taken for each restore. With fewer, the chosen node would rarely have one. */
const BACKUPS_EACH = 12;

export class Faults {
  readonly operator: Operator;
  readonly stepCuts: StepCuts;
  readonly #kit: FaultKit;
  readonly #machines: MachineFaults;

  constructor(world: World, workload: Workload) {
    this.#kit = new FaultKit(world, workload);
    this.operator = new Operator(this.#kit);
    this.#machines = new MachineFaults(this.#kit);
    this.stepCuts = new StepCuts(this.#kit, this.#machines, this.operator.supervisors);
  }

  /** Faults of each kind at random moments, from now until `stop`. */
  start(): void {
    const kit = this.#kit;
    const { faults } = kit.world.options;
    kit.repeat(faults.crashMs, () => crash(kit));
    kit.repeat(faults.partitionMs, () => partition(kit));
    kit.repeat(faults.flapMs, () => flap(kit));
    kit.repeat(faults.slowNodeMs, () => slowNode(kit));
    kit.repeat(faults.forgetRowMs, () => forgetRow(kit));
    kit.repeat(faults.loseDatabaseMs, () => loseDatabase(kit));
    const restores = Math.max(faults.restoreMs, faults.loseNewestMs, faults.rollBackMs);
    kit.repeat(restores / BACKUPS_EACH, () => takeBackup(kit));
    kit.repeat(faults.restoreMs, () => restoreBackup(kit));
    kit.repeat(faults.loseNewestMs, () => loseNewest(kit));
    kit.repeat(faults.rollBackMs, () => rollBack(kit));
    kit.repeat(faults.powerCutMs, () => cutPower(kit));
    kit.repeat(faults.diskFullMs, () => fillDisk(kit));
    kit.repeat(faults.stallMs, () => stall(kit));
    kit.repeat(faults.clockJumpMs, () => jumpClock(kit));
    wrongClocks(kit);
    slowDisks(kit);
    failCommits(kit);
    checkpointFaults(kit);
    this.#machines.start();
    channelFaults(kit);
    natResets(kit);
    absences(kit);
    refusePasses(kit);
    this.stepCuts.start();
    this.operator.start();
  }

  /** Stops injecting faults, restarts all nodes and heals the network. */
  stop(): void {
    const { world } = this.#kit;
    const { network, nodes, ledger } = world;
    this.#kit.end();
    this.stepCuts.stop();
    network.heal();
    // A cached copy hides a corrupt row. Restart the node, so that it reads the disk.
    for (const copyId of ledger.rotten) {
      this.#kit.down(world.node(Number.parseInt(copyId, 10)));
    }
    for (const one of nodes) {
      one.disk.fullCommits = 0;
      one.disk.full = false;
      one.disk.isTight = false;
      one.disk.checkpoint.fault = null;
      one.disk.log.failsNext = false;
      one.slowSyncMs = 0;
      one.valueFiles.full = false;
      one.process?.disarm();
      // Undo clock jumps. Skew and drift remain.
      one.jump(-one.jumpedMs);
      if (!one.alive && one.part === "here") world.boot(one.index);
    }
  }
}
