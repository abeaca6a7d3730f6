import { expect, test } from "bun:test";
import { createSystemHasher } from "../../../runtimes/system/system-hasher.ts";
import { runSchedule, SCHEDULES } from "./run-schedule.ts";

/** Competing owners often stop in time by chance. Each of these seeds fails without its rule. */
const SEEDS = {
  "an owner that was made to write gives way to a known rival": 3,
  "an outvoted owner passes its operations on without a wait": 10,
  "a writer gives way when its term is taken between two rounds": 42,
};

for (const [rule, seed] of Object.entries(SEEDS)) {
  test(rule, async () => {
    const schedule = SCHEDULES.find(({ name }) => name === "forced-writers");
    if (schedule === undefined) throw new Error("The schedule is missing");
    const { violations } = await runSchedule(schedule, seed, await createSystemHasher());
    expect(violations).toEqual([]);
  });
}
