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
  const sharing = due.filter(({ step }) => step.sharesMachine);
  await Promise.all(Array.from({ length: SIDE_BY_SIDE }, (_, slot) => drain(sharing, slot)));
  await drain(
    due.filter(({ step }) => !step.sharesMachine),
    0,
  );
}
