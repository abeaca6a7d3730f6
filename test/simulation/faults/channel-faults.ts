/**
 * Crashes and pauses a member at a step of a passed request. Those steps take microseconds, so a fault at a random moment
 * would rarely meet one. Draws from its own random stream.
 */
import { ARRIVING_MS_MAX } from "../channel/arriving-bodies.ts";
import { PASSING_STEPS, type PassingStep } from "../channel/local-channels.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { CRASH_POINTS, type SimProcess } from "../sim-process.ts";
import type { FaultKit } from "./fault-kit.ts";

/** How long after its step a fault may strike. A request that has been read is being coordinated, synced or replicated. */
const WITHIN_MS: Readonly<Record<PassingStep, readonly number[]>> = {
  "body arriving": [ARRIVING_MS_MAX],
  "request written": [0],
  "request read": [0, 2, 10, 50],
  "response written": [0],
};
/** Too short to be noticed, around the silence that counts as a hang, and beyond the deadlines of requests. */
const PAUSES_MS = [100, 600, 600, 1_200, 3_000];
/** An armed process that does not reach its crash point is killed this much later. */
const ARMED_FOR_MS = 50;

export function channelFaults(kit: FaultKit): void {
  const { channels, options } = kit.world;
  if (channels === null) return;
  const random = streamOf(options.seed, "faults of the local channel");
  const awaited = new Set<PassingStep>();
  kit.repeat(options.channel?.faultMs ?? 0, () => awaited.add(random.pick(PASSING_STEPS)), random);
  channels.onStep = (step, members) => {
    if (members.length === 0 || !awaited.delete(step)) return;
    const victim = random.pick(members);
    kit.later(random.between(0, random.pick(WITHIN_MS[step])), () => {
      if (!victim.alive) return;
      const fault = random.chance(0.5) ? "crashed" : "paused";
      kit.world.count(`member ${fault}: ${step}`);
      kit.trace(`member ${victim.index} ${fault}: ${step}`);
      if (fault === "crashed") crash(kit, random, victim, step === "request written");
      else victim.stall(random.between(0.5, 1) * random.pick(PAUSES_MS));
    });
  };
}

/** Before the request is read, its commit and its sends are still ahead, and the process may die at one of those. */
function crash(kit: FaultKit, random: SeededRandom, victim: SimProcess, isEarly: boolean): void {
  const node = kit.world.node(victim.index);
  const isArmed = isEarly && random.chance(0.5);
  if (isArmed) victim.arm(random.pick(CRASH_POINTS), random.integer(1, 3));
  kit.later(isArmed ? ARMED_FOR_MS : 0, () => {
    if (victim.alive) kit.down(node);
    kit.later(kit.downForMs(), () => kit.up(node));
  });
}
