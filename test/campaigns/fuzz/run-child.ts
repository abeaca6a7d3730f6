/** The worker thread that runs the inputs. `supervise.ts` watches it. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { inspect } from "node:util";
import { parentPort, workerData } from "node:worker_threads";
import { SeededRandom } from "../../simulation/seeded-random.ts";
import { inputOf } from "./mutate.ts";
import { plant } from "./planted-bugs.ts";
import type { Job, Message, Result } from "./supervise.ts";
import { TARGETS, type TargetName } from "./targets.ts";

const { job, progress } = workerData as { job: Job; progress: Uint32Array };
const post = (message: Message): void => parentPort?.postMessage(message);

async function run(name: TargetName): Promise<Result> {
  Atomics.store(progress, 0, 0);
  const target = await TARGETS[name]();
  const result = { target: name, accepted: 0 };
  // A planted bug must be found by a mutation.
  for (const sample of job.bug === undefined ? target.samples : [])
    assert(await target.check(sample, new SeededRandom(0)), `refused a valid sample: ${sample}`);
  for (let seed = job.seed; seed < job.seed + job.count; seed++) {
    Atomics.store(progress, 0, seed);
    const random = new SeededRandom(seed).fork();
    const input = inputOf(target, random);
    if (job.count === 1) post({ input: input.toString("latin1") });
    try {
      if (await target.check(input, random)) result.accepted++;
    } catch (error) {
      const reason = error instanceof assert.AssertionError ? error.message : inspect(error);
      return { ...result, finding: { seed, reason } };
    }
    // Unhandled rejections surface only between turns of the event loop.
    if (seed % 256 === 0) await setImmediate();
  }
  await setImmediate();
  return result;
}

// Capturing a stack costs more than parsing most inputs.
if (job.count > 1) Error.stackTraceLimit = 0;
if (job.bug !== undefined) plant(job.bug);
for (const name of job.targets) post(await run(name));
