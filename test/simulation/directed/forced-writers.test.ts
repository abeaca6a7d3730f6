import { expect, test } from "bun:test";
import { createSystemHasher } from "../../../runtimes/system/system-hasher.ts";
import { runSchedule, SCHEDULES } from "./run-schedule.ts";

// With the gate's seed, owners that compete for each new job stop in time by chance.
test("an owner that was made to write gives way to a known rival", async () => {
  const schedule = SCHEDULES.find(({ name }) => name === "forced-writers");
  if (schedule === undefined) throw new Error("The schedule is missing");
  const { violations } = await runSchedule(schedule, 3, await createSystemHasher());
  expect(violations).toEqual([]);
}, 60_000);
