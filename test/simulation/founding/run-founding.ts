/** Runs one world of founders, random or directed, to its verdict. */
import type { Hasher } from "../../../src/core/base/hasher.ts";
import { NETWORK } from "../directed/schedule.ts";
import { type FoundingOptions, FoundingWorld } from "./founding-world.ts";
import { judgeOutcome } from "./outcome.ts";
import { drawFounding, playRandomFaults } from "./random-faults.ts";
import { FOUNDING_SCHEDULES, type FoundingSchedule } from "./schedules.ts";

export type FoundingName = (typeof FOUNDING_SCHEDULES)[number]["name"] | "random";

export const CALM_FOUNDERS: FoundingOptions = {
  seed: 1,
  founders: 3,
  others: 0,
  syncMs: 2,
  network: NETWORK,
};

/** A schedule that cannot be played to its end is a violation named `schedule`. */
export async function runFounding(
  name: FoundingName,
  seed: number,
  hasher: Hasher,
  keepTrace = false,
): Promise<FoundingWorld> {
  const schedules: readonly FoundingSchedule[] = FOUNDING_SCHEDULES;
  const schedule = schedules.find((one) => one.name === name);
  const options = schedule ? { ...CALM_FOUNDERS, ...schedule.world, seed } : drawFounding(seed);
  const world = new FoundingWorld(options, hasher, keepTrace);
  try {
    await (schedule?.play ?? playRandomFaults)(world);
    if (world.violations.length === 0) await judgeOutcome(world);
  } catch (error) {
    world.violate("schedule", error instanceof Error ? String(error.stack) : String(error));
  }
  return world;
}
