/** Decides which runs are due, and which of them run side by side. */
import { type Ended, type Outcome, outcomeOf, type Progress, shortfallOf } from "./progress.ts";
import type { Run, Step } from "./step.ts";

const SIDE_BY_SIDE = 2;

export interface ScheduleDeps {
  readonly progress: Progress;
  /** That of the product under test. */
  readonly commit: string;
  /** Runs that overlap have different slots. */
  readonly execute: (step: Step, run: Run, slot: number) => Promise<Ended>;
}

const canShare = (step: Step, run: Run): boolean =>
  step.sharesMachine === true && run.isAlone !== true;

function onTheClock(steps: readonly Step[], minutesOf: (step: Step, run: Run) => number): number {
  return steps
    .flatMap((step) =>
      step.runs.map((run) => minutesOf(step, run) / (canShare(step, run) ? SIDE_BY_SIDE : 1)),
    )
    .reduce((sum, minutes) => sum + minutes, 0);
}

/** How long these steps take on the clock, if none fails. The runs of a step count as equally long. */
export function clockMinutesOf(steps: readonly Step[]): number {
  return onTheClock(steps, (step) => step.minutes / step.runs.length);
}

/** Like `clockMinutesOf`, but from the duration of each run's current result. */
export function recordedMinutesOf(steps: readonly Step[], progress: Progress): number {
  return onTheClock(steps, (_, run) => (progress.resultOf(run)?.seconds ?? 0) / 60);
}

/** The run that completes a step fails if the step misses a goal. So that failure too is recorded, and needs a cause. */
function shortfallWith(outcome: Outcome, step: Step, run: Run, progress: Progress): string | null {
  const others = step.runs.filter((other) => other !== run);
  if (!others.every((other) => progress.hasPassed(other))) return null;
  return shortfallOf(step, [outcome, ...others.flatMap((other) => progress.resultOf(other) ?? [])]);
}

/** Runs what has not passed yet, or everything if `again` is set. A failure does not stop the other runs. */
export async function runSteps(
  steps: readonly Step[],
  again: boolean,
  { progress, commit, execute }: ScheduleDeps,
): Promise<void> {
  const due = steps.flatMap((step) =>
    step.runs.filter((run) => again || !progress.hasPassed(run)).map((run) => ({ step, run })),
  );
  const drain = async (queue: typeof due, slot: number): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const { step, run } = next;
      const outcome = outcomeOf(step, await execute(step, run, slot));
      const fault = outcome.fault ?? shortfallWith(outcome, step, run, progress);
      progress.add(step, run, { ...outcome, fault }, commit);
    }
  };
  // A run may have failed for lack of processor time, so it is repeated alone.
  const shares = ({ step, run }: (typeof due)[number]): boolean =>
    canShare(step, run) && !progress.attemptsOf(run).at(-1)?.fault;
  const sharing = due.filter(shares);
  const alone = due.filter((each) => !shares(each));
  await Promise.all(Array.from({ length: SIDE_BY_SIDE }, (_, slot) => drain(sharing, slot)));
  await drain(alone, 0);
}
