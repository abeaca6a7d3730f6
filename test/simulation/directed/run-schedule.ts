/** Plays a schedule, then heals and checks the world like a random one. */
import type { Hasher } from "../../../src/core/base/hasher.ts";
import { judgeFinalState } from "../checkers/final-state.ts";
import { Faults } from "../faults/faults.ts";
import { formCluster } from "../forming.ts";
import { heal } from "../healing.ts";
import { judgeKinds } from "../kinds/judge-kinds.ts";
import { Workload } from "../workload/workload.ts";
import { World } from "../world.ts";
import { ATOMIC_SCHEDULES } from "./atomic.ts";
import { BACKUP_SCHEDULES } from "./backups.ts";
import { CHECKPOINT_SCHEDULES } from "./checkpoints.ts";
import { CLOCK_SCHEDULES } from "./clocks.ts";
import { CONVOY_SCHEDULES } from "./convoys.ts";
import { COPYING_SCHEDULES } from "./copying.ts";
import { DECIDING_SCHEDULES } from "./deciding.ts";
import { FOLDED_SCHEDULES } from "./folded.ts";
import { FREEING_SCHEDULES } from "./freeing.ts";
import { FULL_DISK_SCHEDULES } from "./full-disks.ts";
import { GRAY_SCHEDULES } from "./gray.ts";
import { INCREMENT_SCHEDULES } from "./increments.ts";
import { LEAVING_SCHEDULES } from "./leaving.ts";
import { LIST_SCHEDULES } from "./lists.ts";
import { OVERLOAD_SCHEDULES } from "./overload.ts";
import { PASS_SCHEDULES } from "./passes.ts";
import { REQUEST_SCHEDULES } from "./requests.ts";
import { RESTART_WAIT_SCHEDULES } from "./restart-wait.ts";
import { ROLLBACK_SCHEDULES } from "./rollbacks.ts";
import { type Schedule, worldOf } from "./schedule.ts";
import { SLICE_SCHEDULES } from "./slices.ts";
import { Stage } from "./stage.ts";
import { SYNC_SCHEDULES } from "./syncs.ts";
import { TIME_SCHEDULES } from "./time.ts";
import { TRANSACTION_SCHEDULES } from "./transactions.ts";
import { WATCH_ATOMIC_SCHEDULES } from "./watch-atomic.ts";
import { WATCH_CLIENT_SCHEDULES } from "./watch-client.ts";
import { WATCH_DEAD_KEY_SCHEDULES } from "./watch-dead-keys.ts";
import { WATCH_HUB_SCHEDULES } from "./watch-hub.ts";
import { WATCH_MARK_SCHEDULES } from "./watch-marks.ts";
import { WATCH_NARROW_SCHEDULES } from "./watch-narrow.ts";
import { WATCH_POLL_SCHEDULES } from "./watch-polls.ts";
import { WATCH_SOURCE_SCHEDULES } from "./watch-sources.ts";

export const SCHEDULES = [
  ...REQUEST_SCHEDULES,
  ...COPYING_SCHEDULES,
  ...LEAVING_SCHEDULES,
  ...DECIDING_SCHEDULES,
  ...CLOCK_SCHEDULES,
  ...BACKUP_SCHEDULES,
  ...INCREMENT_SCHEDULES,
  ...PASS_SCHEDULES,
  ...ROLLBACK_SCHEDULES,
  ...RESTART_WAIT_SCHEDULES,
  ...SYNC_SCHEDULES,
  ...FULL_DISK_SCHEDULES,
  ...CHECKPOINT_SCHEDULES,
  ...SLICE_SCHEDULES,
  ...LIST_SCHEDULES,
  ...OVERLOAD_SCHEDULES,
  ...ATOMIC_SCHEDULES,
  ...FOLDED_SCHEDULES,
  ...CONVOY_SCHEDULES,
  ...TRANSACTION_SCHEDULES,
  ...TIME_SCHEDULES,
  ...FREEING_SCHEDULES,
  ...GRAY_SCHEDULES,
  ...WATCH_SOURCE_SCHEDULES,
  ...WATCH_HUB_SCHEDULES,
  ...WATCH_POLL_SCHEDULES,
  ...WATCH_MARK_SCHEDULES,
  ...WATCH_NARROW_SCHEDULES,
  ...WATCH_ATOMIC_SCHEDULES,
  ...WATCH_DEAD_KEY_SCHEDULES,
  ...WATCH_CLIENT_SCHEDULES,
] as const;

export type ScheduleName = (typeof SCHEDULES)[number]["name"];

/** A schedule that cannot be played to its end is a violation named `schedule`. */
export async function runSchedule(
  schedule: Schedule,
  seed: number,
  hasher: Hasher,
  keepTrace = false,
): Promise<World> {
  const world = new World(worldOf(schedule, seed), hasher, keepTrace);
  try {
    await play(world, schedule);
  } catch (error) {
    if (world.violations.length === 0) world.violate("schedule", String(error));
  }
  return world;
}

async function play(world: World, schedule: Schedule): Promise<void> {
  const workload = new Workload(world);
  const stage = new Stage(world, workload);
  await formCluster(world);
  if (schedule.owners !== null) await stage.move(schedule.owners);
  await schedule.play(stage);
  if (world.violations.length > 0) return;
  stage.traffic.liftAll();
  const faults = new Faults(world, workload);
  faults.stop();
  await heal(world, workload, faults);
  if (workload.kinds !== null) await judgeKinds(world, workload.kinds);
  else if (world.violations.length === 0) judgeFinalState(world);
}

/** Prints a line for each, and returns how many have failed. */
export async function runSchedules(
  schedules: readonly Schedule[],
  seed: number,
  hasher: Hasher,
  keepTrace = false,
): Promise<number> {
  let failed = 0;
  for (const schedule of schedules) {
    const { violations, trace, nowMs } = await runSchedule(schedule, seed, hasher, keepTrace);
    const lines = violations.map(({ checker, text }) => `  ${checker}: ${text}`);
    if (violations.length > 0) {
      failed++;
      lines.push(
        `  replay: npm run campaign -- sim-directed --only ${schedule.name} --first ${seed} --trace`,
      );
    }
    const verdict = violations.length === 0 ? "ok" : "VIOLATED";
    const head = `${schedule.name} seed=${seed} virtual=${Math.round(nowMs / 1_000)}s ${verdict}`;
    process.stdout.write(`${[...(trace.lines ?? []), head, ...lines].join("\n")}\n`);
  }
  return failed;
}
