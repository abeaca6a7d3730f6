/** What may interrupt a checkpoint, at each of its stages. Each scenario crashes at every point that follows. */
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";
import { FailStop } from "../../support/store-bench.ts";
import type { DeviceFault } from "./device.ts";
import type { System } from "./recovery.ts";
import { STAGES, type Stage, Trial, type TrialOptions, Violated } from "./trial.ts";

export interface Scenario {
  readonly name: string;
  /** The gate leaves it to `npm run campaign -- sim-checkpoints`, to save time. */
  readonly isRare?: boolean;
  play(trial: Trial): void;
}

export interface Outcome {
  /** The checker `schedule` means that the scenario could not be played to its end. */
  readonly violations: readonly { readonly checker: string; readonly text: string }[];
  /** How many different states a node was started from. */
  readonly states: number;
  readonly crashedAt: ReadonlySet<string>;
}

/** The log is reused by then, so that old frames lie behind the new ones. */
function crashFrom(trial: Trial, stage: Stage): void {
  trial.completeCheckpoint();
  trial.reach(stage);
  trial.isCrashing = true;
}

function forceCommit(trial: Trial): void {
  trial.act(() => trial.writes.any(trial.bench));
  trial.act(() => trial.bench.store.syncNow());
}

function withoutBlocking(trial: Trial, play: () => void): void {
  const before = trial.device.blockingFsyncs;
  play();
  const fsyncs = trial.device.blockingFsyncs - before;
  if (fsyncs > 0) throw new Violated("event-loop", `it has waited for ${fsyncs} fsyncs`);
}

const INTERRUPTIONS: Readonly<Record<string, (trial: Trial) => void>> = {
  kill: (trial) => {
    trial.restart();
    trial.completeCheckpoint();
  },
  "forced-commit": (trial) => {
    forceCommit(trial);
    trial.completeCheckpoint();
  },
  stop: (trial) => trial.stop(),
};

const FAULTS: readonly (readonly [name: string, Stage, DeviceFault])[] = [
  ["failed-fsync-of-commits", "draining", "log"],
  ["dead-worker-before-copy", "copying", "idle worker"],
  ["dead-worker-after-copy", "copying", "busy worker"],
  ["failed-fsync-of-database", "copying", "database"],
  ["failed-fsync-of-header", "erasing", "log"],
  ["failed-fsync-of-first-commit", "reusing", "log"],
];

/** With `isForced`, a forced commit waits for the step that fails. */
function failure([name, stage, fault]: (typeof FAULTS)[number], isForced: boolean): Scenario {
  return {
    name: isForced ? `${name}-under-forced-commit` : name,
    isRare: isForced && fault !== "database" && stage !== "erasing",
    play(trial) {
      crashFrom(trial, stage);
      trial.device.fault = fault;
      if (!isForced) trial.until("the fault", () => trial.device.hasFailed);
      mustStop(() => forceCommit(trial));
      trial.restart();
      trial.completeCheckpoint();
    },
  };
}

/** The process must stop instead of making this commit durable. */
function mustStop(commit: () => void): void {
  try {
    commit();
  } catch (error) {
    if (error instanceof FailStop) return;
    throw error;
  }
  throw new Violated("fail-stop", "the node goes on after a failure of the disk");
}

export const SCENARIOS: readonly Scenario[] = [
  {
    name: "steady",
    play(trial) {
      crashFrom(trial, "draining");
      const { replays } = trial;
      withoutBlocking(trial, () => {
        trial.until("two replays", () => trial.replays === replays + 2);
        trial.completeCheckpoint();
      });
    },
  },
  {
    // SQLite would write some of its pages to the log during the replay, before the erased header is synced.
    name: "transaction-beyond-cache",
    play(trial) {
      crashFrom(trial, "copying");
      withoutBlocking(trial, () => {
        trial.act(() => trial.writes.all(trial.bench, 14_000));
        trial.completeCheckpoint();
      });
    },
  },
  {
    name: "full-disk",
    play(trial) {
      crashFrom(trial, "copying");
      trial.device.isFull = true;
      trial.until("the end of the checkpoint", () => trial.stage === null);
      trial.device.isFull = false;
      trial.completeCheckpoint();
    },
  },
  {
    // The store then checkpoints on the event loop, where SQLite must make its own fsyncs again.
    name: "always-cut-short",
    play(trial) {
      trial.completeCheckpoint();
      for (let i = 0; i < 3; i++) {
        trial.until("a checkpoint", () => trial.stage === "draining" || trial.stage === "copying");
        forceCommit(trial);
      }
      trial.isCrashing = true;
      trial.completeCheckpoint();
      if (!trial.crashedAt.has("a new header")) throw new Error("No checkpoint has blocked");
    },
  },
  ...Object.entries(INTERRUPTIONS).flatMap(([name, interrupt]) =>
    STAGES.map((stage) => ({
      name: `${name}-while-${stage}`,
      isRare: stage !== "copying" && stage !== "erasing",
      play(trial: Trial) {
        crashFrom(trial, stage);
        interrupt(trial);
      },
    })),
  ),
  ...FAULTS.flatMap((fault) => [failure(fault, false), failure(fault, true)]),
];

export function runScenario(system: System, scenario: Scenario, options: TrialOptions): Outcome {
  const directory = temporaryDirectory();
  const trial = new Trial(system, directory.path, options);
  const violations: Outcome["violations"][number][] = [];
  try {
    scenario.play(trial);
  } catch (error) {
    const checker = error instanceof Violated ? error.checker : "schedule";
    violations.push({ checker, text: error instanceof Error ? error.message : String(error) });
  } finally {
    trial.end();
    directory.remove();
  }
  return { violations, states: trial.crashPoints.states, crashedAt: trial.crashedAt };
}
