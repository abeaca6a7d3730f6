/** Decides which runs are due, and which of them run side by side. */
import { type Ended, outcomeOf, type Progress } from "./progress.ts";
import type { Run, Step } from "./step.ts";

const SIDE_BY_SIDE = 2;

export interface ScheduleDeps {
  readonly progress: Progress;
  /** Runs that overlap have different slots. */
  readonly execute: (step: Step, run: Run, slot: number) => Promise<Ended>;
}

/** Runs what has not passed yet, or everything if `again` is set. A failure does not stop the other runs. */
export async function runSteps(
  steps: readonly Step[],
  again: boolean,
  { progress, execute }: ScheduleDeps,
): Promise<void> {
  const due = steps.flatMap((step) =>
    step.runs.filter((run) => again || !progress.hasPassed(run)).map((run) => ({ step, run })),
  );
  const drain = async (queue: typeof due, slot: number): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const { step, run } = next;
      progress.add(run, outcomeOf(step, await execute(step, run, slot)));
    }
  };
  // A run may have failed for lack of processor time, so it is repeated alone.
  const shares = ({ step, run }: (typeof due)[number]): boolean =>
    step.sharesMachine === true && run.isAlone !== true && !progress.attemptsOf(run).at(-1)?.fault;
  const first = due.filter(({ step }) => step.isFirst);
  const later = due.filter(({ step }) => !step.isFirst);
  const sharing = later.filter(shares);
  const alone = later.filter((each) => !shares(each));
  await drain(first, 0);
  await Promise.all(Array.from({ length: SIDE_BY_SIDE }, (_, slot) => drain(sharing, slot)));
  await drain(alone, 0);
}
