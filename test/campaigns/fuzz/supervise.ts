/** Runs targets in a worker thread, so that an endless loop or a full heap is reported with its seed. */
import process from "node:process";
import { inspect } from "node:util";
import { Worker } from "node:worker_threads";
import type { Edit } from "../../simulation/planted/mutation.ts";
import type { TargetName } from "./targets.ts";

export interface Job {
  readonly targets: readonly TargetName[];
  /** The first seed, from 1. Each input has its own. */
  readonly seed: number;
  readonly count: number;
  readonly bug?: Edit;
}

export interface Result {
  readonly target: TargetName;
  readonly accepted: number;
  /** The first one ends the target's run. Seed 0 stands for loading the target and checking its samples. */
  readonly finding?: { readonly seed: number; readonly reason: string };
}

/** A run of one seed reports its input before checking it. */
export type Message = Result | { readonly input: string };

/** CPU time, so that a busy machine does not look like a hang. */
const HANG_CPU_SECONDS = 3;
/** For an input that waits while a timer keeps the thread alive. Without one, the thread exits at once. */
const HANG_POLLS = 120;
const POLL_MS = 1_000;
const HEAP_MB = 512;

/** Reports one result per target, in order. */
export async function supervise(job: Job, report: (message: Message) => void): Promise<void> {
  const targets = [...job.targets];
  while (targets.length > 0) {
    const progress = new Uint32Array(new SharedArrayBuffer(4));
    const worker = new Worker(new URL("./run-child.ts", import.meta.url), {
      workerData: { job: { ...job, targets }, progress },
      resourceLimits: { maxOldGenerationSizeMb: HEAP_MB },
    });
    let reason = "hang: a promise never settled";
    const watchdog = onStall(progress, () => {
      reason = "hang: the input did not finish";
      void worker.terminate();
    });
    worker.on("error", (error) => (reason = `crash: ${inspect(error)}`));
    worker.on("message", (message: Message) => {
      if ("target" in message) targets.shift();
      report(message);
      if (targets.length === 0) void worker.terminate();
    });
    await new Promise((resolve) => worker.once("exit", resolve));
    clearInterval(watchdog);
    const target = targets.shift();
    if (target !== undefined)
      report({ target, accepted: 0, finding: { seed: Atomics.load(progress, 0), reason } });
  }
}

function onStall(progress: Uint32Array, act: () => void): NodeJS.Timeout {
  let since = { seed: 0, cpu: process.cpuUsage(), polls: 0 };
  return setInterval(() => {
    const seed = Atomics.load(progress, 0);
    if (seed !== since.seed) since = { seed, cpu: process.cpuUsage(), polls: 0 };
    const isSpinning = seed > 0 && process.cpuUsage(since.cpu).user > HANG_CPU_SECONDS * 1e6;
    if (isSpinning || ++since.polls > HANG_POLLS) act();
  }, POLL_MS);
}
