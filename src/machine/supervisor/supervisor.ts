/** Starts, restarts and stops the members of a machine (docs/reference/cores.md). */
import { memberDirectory } from "../../config/config-members.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import {
  FAIL_STOP_EXIT_CODE,
  type MachineHost,
  type MemberExit,
  type MemberProcess,
  type MemberReport,
  STOP_TIMEOUT_MS,
} from "../../program/platform/supervision.ts";
import type { MachinePlan } from "./machine-plan.ts";
import type { Handover } from "./secret-handover.ts";
import type { StoredMachine } from "./stored-machine.ts";

/** The pause before a restart doubles from the first to the second. */
const RESTART_MIN_MS = 250;
const RESTART_MAX_MS = 30_000;
/** After a run of this length, the pause is the shortest again. */
const STEADY_MS = 60_000;
/** When a member's restarts have failed for this long, the machine exits, if a restart of all of it may help. */
const FAILING_MAX_MS = 60_000;
/**
 * A refusal ends the machine only for this long after the member has first listened. Later nobody may be watching, and
 * all machines may get it at once. The member then keeps asking, and logs the reason.
 */
const REFUSAL_MS = 15_000;
/** A killed process still waits for a disk that hangs. The supervisor does not. */
const KILL_TIMEOUT_MS = 2_000;

export type Ending =
  /** By request, or because all members are removed. */
  | { readonly kind: "stopped" }
  | { readonly kind: "failed"; readonly error: unknown }
  /** A member has found another directory at its path. */
  | { readonly kind: "replaced" };

export interface SupervisorParts {
  readonly host: MachineHost;
  readonly clock: Clock;
  readonly plan: MachinePlan;
  readonly stored: StoredMachine;
  /** The machine's options and secrets. */
  readonly handover: Handover;
  /** Why member 0 must not start now, or null. */
  firstMemberObstacle(): string | null;
}

/** One process of a member. */
interface Run {
  readonly process: MemberProcess;
  readonly sinceMs: number;
  /** The machine's label when it was started. */
  readonly label: string;
  hasListened?: true;
  failure?: string;
  isOwnDataAtFault?: boolean;
  removal?: { readonly isDrained: boolean };
}

export class Supervisor {
  /** Resolves when no member runs any more. */
  readonly ended: Promise<Ending>;
  readonly #parts: SupervisorParts;
  readonly #resolve: (ending: Ending) => void;
  readonly #runs = new Map<number, Run>();
  /** The members that wait for a restart. */
  readonly #restarts = new Map<number, Timer>();
  readonly #lastPausesMs = new Map<number, number>();
  /** The members that have listened at least once, and when they first did. */
  readonly #started = new Map<number, number>();
  /** Those of them that may have changed the layout. */
  readonly #acted = new Set<number>();
  /** Directories that are being deleted. */
  #discards = 0;
  #isAccepted = false;
  /** A member that runs with the present label has found its cluster. */
  #isAllowed = false;
  /** The members whose word on a tentative label is missing. The machine is not accepted before. */
  #unheard = new Set<number>();
  /** The members whose latest start has failed, and when the first such start in a row did. */
  readonly #failingSinceMs = new Map<number, number>();
  /** Not null once the machine is stopping. */
  #ending: Ending | null = null;
  #deadline: Timer | null = null;

  constructor(parts: SupervisorParts) {
    const { promise, resolve } = Promise.withResolvers<Ending>();
    this.#parts = parts;
    this.ended = promise;
    this.#resolve = resolve;
  }

  /** @throws Error if `machine.json` cannot be written. No member runs then. */
  start(): void {
    const { plan, stored } = this.#parts;
    this.#isAccepted = !plan.needsVerdict;
    const staying = plan.present.filter((index) => index < plan.record.cores);
    if (plan.isLabelTentative) this.#unheard = new Set(staying);
    if (this.#isAccepted) stored.accept();
    else stored.begin();
    for (const index of plan.present) this.#spawn(index);
  }

  stop(): void {
    this.#end({ kind: "stopped" });
  }

  /** For a supervisor that is about to exit at once. */
  kill(): void {
    for (const run of this.#runs.values()) run.process.kill();
  }

  #spawn(index: number): void {
    const { host, clock, plan, stored, handover } = this.#parts;
    const { label } = stored;
    const isLeaving = stored.isLeaving(index);
    const process = host.spawn({
      index,
      count: plan.count,
      ...handover,
      args: [
        "serve",
        `--data=${host.root}`,
        `--cores=${plan.record.cores}`,
        `--machine=${label}`,
        `--member-index=${index}`,
        `--member-count=${plan.count}`,
        `--member-channel=${host.channelDirectory}`,
        ...(isLeaving ? ["--member-leaves"] : []),
        "--log-format=json",
        "--until-stdin-closes",
      ],
      onReport: (report) => this.#guarded(() => this.#onReport(index, run, report)),
      onExit: (exit) => this.#guarded(() => this.#onExit(index, run, exit)),
    });
    const run: Run = { process, label, sinceMs: clock.monotonicMs() };
    this.#runs.set(index, run);
    host.logger.info("member-started", {
      memberIndex: index,
      pid: process.pid,
      ...(isLeaving && { leaves: true }),
    });
  }

  #guarded(act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#end({ kind: "failed", error });
    }
    this.#settle();
  }

  #onReport(index: number, run: Run, report: MemberReport): void {
    switch (report.kind) {
      case "started":
        if (!this.#started.has(index)) this.#started.set(index, this.#parts.clock.monotonicMs());
        this.#acted.add(index);
        this.#failingSinceMs.delete(index);
        run.hasListened = true;
        return;
      case "failed":
        run.failure = report.message;
        run.isOwnDataAtFault = report.isOwnData === true;
        return;
      case "working":
        return;
      case "stripes-allowed":
        if (run.label === this.#parts.stored.label) this.#onAllowed(index, report.label);
        return;
      case "cluster-too-old":
        run.failure = report.reason;
        this.#refuseRelease(index, run, report.reason);
        return;
      case "leave-refused":
        if (this.#isStarting(index)) this.#refuseLowering(index, report.reason);
        return;
      case "stays":
        this.#parts.stored.endLeave(index);
        return;
      case "removed":
        run.removal = report;
        return;
    }
  }

  #isStarting(index: number): boolean {
    const sinceMs = this.#started.get(index);
    return sinceMs === undefined || this.#parts.clock.monotonicMs() - sinceMs <= REFUSAL_MS;
  }

  #onAllowed(index: number, labelInLayout: string | undefined): void {
    if (this.#isAccepted || this.#ending !== null) return;
    const wasUnheard = this.#unheard.delete(index);
    if (wasUnheard && labelInLayout !== undefined && labelInLayout !== this.#parts.stored.label) {
      this.#relabel(labelInLayout);
      return;
    }
    this.#isAllowed = true;
    this.#acceptIfDue();
  }

  /** `machine.json` was lost. Under a new label, a new member could not take the place of a lost one. */
  #relabel(label: string): void {
    const { host, stored } = this.#parts;
    stored.relabel(label);
    this.#unheard.clear();
    this.#isAllowed = false;
    host.logger.warn("machine-label-recovered", { machine: label });
    for (const run of this.#runs.values()) run.process.terminate();
  }

  #acceptIfDue(): void {
    if (this.#isAccepted || !this.#isAllowed || this.#unheard.size > 0) return;
    this.#parts.stored.accept();
    this.#isAccepted = true;
    for (const index of this.#parts.plan.missing) this.#spawn(index);
  }

  /** A member that is restarted may run a program that was replaced on disk. The others then serve on. */
  #refuseRelease(index: number, run: Run, reason: string): void {
    const isRestart = run.sinceMs > (this.#started.get(index) ?? run.sinceMs);
    if (isRestart) return;
    this.#acted.delete(index);
    this.#end({ kind: "failed", error: usageError(reason) });
  }

  #refuseLowering(index: number, reason: string): void {
    const { record, count } = this.#parts.plan;
    this.#acted.delete(index);
    const error = usageError(
      `Cannot lower --cores to ${record.cores}, because member ${index} cannot leave. ${reason.replace(/\.$/, "")}. Nothing is lost. ` +
        `Start with --cores ${count}, remove that obstacle, and then lower it again`,
    );
    this.#end({ kind: "failed", error });
  }

  #onExit(index: number, run: Run, { code, signal }: MemberExit): void {
    const { logger } = this.#parts.host;
    const fields = { memberIndex: index, pid: run.process.pid, code, signal, error: run.failure };
    this.#runs.delete(index);
    if (this.#ending !== null) {
      // A signal ends a member that is still loading, and has nothing open.
      const isClean = code === EXIT.done || signal === "SIGTERM" || signal === "SIGINT";
      if (!isClean && run.failure === undefined) this.#stoppedBadly(index, fields);
    } else if (signal === "SIGALRM") {
      // A restart might create an empty node, and the other directories are on the same path.
      logger.error("member-exited", fields);
      this.#end({ kind: "replaced" });
    } else if (run.removal !== undefined) {
      this.#onRemoved(index, run.removal.isDrained);
      // It may have exited without a word on the label, and does not return.
      this.#unheard.delete(index);
      this.#acceptIfDue();
    } else if (run.label !== this.#parts.stored.label) {
      this.#spawn(index);
    } else if (!this.#started.has(index) && code !== null && code !== EXIT.done) {
      // The machine's start cannot work. The first such message speaks for all members.
      this.#end({ kind: "failed", error: failureOf(index, run, code) });
    } else if (this.#mustGiveUp(index, run, code)) {
      logger.error("member-exited", { ...fields, restart: "with the whole machine, which exits" });
      // Not with the member's own code, because systemd does not restart after a usage error.
      const reason = run.failure ?? `it ended with ${signal ?? `code ${code}`}`;
      const seconds = FAILING_MAX_MS / 1000;
      const error = new CliError(`Cannot restart member ${index} for ${seconds} s: ${reason}`);
      this.#end({ kind: "failed", error });
    } else {
      const restartInMs = this.#restartLater(index, this.#parts.clock.monotonicMs() - run.sinceMs);
      logger[code === EXIT.done ? "warn" : "error"]("member-exited", { ...fields, restartInMs });
    }
  }

  /**
   * Notes a failed restart, and tells whether to leave the next to systemd or Kubernetes, which also renew mounts,
   * credentials and the program. That cannot mend a member's data, and would stop the members that still serve. A
   * signal is a fail-stop or a lack of memory, which it cannot mend either.
   */
  #mustGiveUp(index: number, run: Run, code: number | null): boolean {
    if (run.hasListened) return false;
    const nowMs = this.#parts.clock.monotonicMs();
    const sinceMs = this.#failingSinceMs.get(index) ?? nowMs;
    this.#failingSinceMs.set(index, sinceMs);
    if (nowMs - sinceMs < FAILING_MAX_MS) return false;
    const mayHelp = code !== null && code !== FAIL_STOP_EXIT_CODE && run.isOwnDataAtFault !== true;
    const others = [...this.#runs.keys(), ...this.#restarts.keys()];
    return mayHelp || others.every((other) => this.#failingSinceMs.has(other));
  }

  #stoppedBadly(index: number, fields: MemberExit): void {
    this.#parts.host.logger.error("member-exited", { ...fields });
    this.#worsen(new CliError(`member ${index} did not shut down cleanly`));
  }

  #restartLater(index: number, ranMs: number): number {
    const { clock } = this.#parts;
    const wasSteady = ranMs >= STEADY_MS;
    const lastMs = wasSteady ? 0 : (this.#lastPausesMs.get(index) ?? 0);
    const pauseMs = Math.min(RESTART_MAX_MS, Math.max(RESTART_MIN_MS, 2 * lastMs));
    const restart = (): void => {
      this.#restarts.delete(index);
      const reason = index === 0 ? this.#parts.firstMemberObstacle() : null;
      if (reason === null) {
        this.#spawn(index);
        return;
      }
      const retryInMs = this.#restartLater(index, 0);
      this.#parts.host.logger.error("member-not-restarted", {
        memberIndex: index,
        reason,
        retryInMs,
      });
    };
    this.#lastPausesMs.set(index, pauseMs);
    this.#restarts.set(
      index,
      clock.after(pauseMs, () => this.#guarded(restart)),
    );
    return pauseMs;
  }

  #onRemoved(index: number, isDrained: boolean): void {
    const { host, stored } = this.#parts;
    const fields = { memberIndex: index, data: memberDirectory(host.root, index) };
    if (!stored.isLeaving(index) || !isDrained) {
      host.logger.warn("member-not-restarted", {
        ...fields,
        reason: "the cluster has removed it; its directory is kept",
      });
      return;
    }
    this.#discards++;
    const replace = (): void => {
      stored.endLeave(index);
      host.logger.info("member-drained", fields);
      if (index < this.#parts.plan.record.cores && this.#ending === null) this.#spawn(index);
    };
    void host
      .discard(index)
      .then(replace)
      // The next start tries again.
      .catch((error) => host.logger.error("member-not-deleted", { ...fields, error: `${error}` }))
      .then(() => this.#guarded(() => this.#discards--));
  }

  /** Signals all members at once. One by one, the last would get the requests of the others, and then stop too. */
  #end(ending: Ending): void {
    if (this.#ending !== null) return;
    const { host, clock } = this.#parts;
    this.#ending = ending;
    host.noteStopping();
    if (this.#started.size > 0) host.logger.info("supervisor-stopping");
    for (const timer of this.#restarts.values()) timer.cancel();
    this.#restarts.clear();
    for (const run of this.#runs.values()) run.process.terminate();
    this.#deadline = clock.after(STOP_TIMEOUT_MS, () => {
      const limit = `${STOP_TIMEOUT_MS / 1000} s`;
      this.#worsen(new CliError(`could not shut down cleanly within ${limit}; exiting anyway`));
      this.kill();
      this.#deadline = clock.after(KILL_TIMEOUT_MS, () => this.#finish());
    });
    this.#settle();
  }

  #worsen(error: CliError): void {
    if (this.#ending?.kind === "stopped") this.#ending = { kind: "failed", error };
  }

  /** Runs after every event. */
  #settle(): void {
    if (this.#runs.size === 0 && this.#restarts.size === 0 && this.#discards === 0) this.#finish();
  }

  #finish(): void {
    this.#ending ??= { kind: "stopped" };
    this.#deadline?.cancel();
    this.#resolve(this.#ending);
  }

  /** After a failure, leaves `machine.json` as far as possible as the start found it. */
  undoStart(): void {
    const { plan, stored } = this.#parts;
    const hasWorked = this.#isAccepted && plan.present.every((index) => this.#acted.has(index));
    if (!hasWorked) stored.undo(this.#acted);
  }
}

function failureOf(index: number, { failure }: Run, code: number): CliError {
  const exitCode = code === EXIT.usage ? EXIT.usage : EXIT.failed;
  return new CliError(failure ?? `member ${index} exited with code ${code}`, { exitCode });
}
