import type { Clock } from "../../src/env/clock.ts";
import type { Scheduler } from "../../src/env/scheduler.ts";
import { sleep } from "../../src/env/worker.ts";
import type { SeededRandom } from "./seeded-random.ts";

const SLOW_CHANCE = 0.2;
const DELAY_MAX_MS = 30;
const ROWS = 4;

/** Simulated work takes no time, so no slice would wait or be short. This makes some do both, as on a busy node. */
export function slowSomeSlices(scheduler: Scheduler, clock: Clock, random: SeededRandom): void {
  const run = scheduler.run.bind(scheduler);
  scheduler.run = (work, slice, kind) => {
    if (!random.chance(SLOW_CHANCE)) return run(work, slice, kind);
    const short = () => slice(ROWS, () => true);
    return sleep(clock, random.between(0, DELAY_MAX_MS)).then(() => run(work, short, kind));
  };
}
