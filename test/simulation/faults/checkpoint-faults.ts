/** Crashes at each stage of a checkpoint in the background, its failing fsyncs and its dying worker. */
import type { SimOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import { CHECKPOINT_FAULTS, CHECKPOINT_STAGES } from "../sim-checkpoint.ts";
import type { FaultKit } from "./fault-kit.ts";

/** How long a fault waits for a checkpoint. */
const ARMED_FOR_MS = 1_500;

/** Draws from a stream of its own, so that the rest of a seed's world stays as it is. */
export function withCheckpointWorkers(drawn: SimOptions): SimOptions {
  const { syncs } = drawn;
  if (syncs?.checkpointCommits === undefined || drawn.durability !== "power") return drawn;
  const hasWorkers = streamOf(drawn.seed, "options of checkpoints").chance(0.75);
  return hasWorkers ? { ...drawn, syncs: { ...syncs, hasWorkers } } : drawn;
}

export function checkpointFaults(kit: FaultKit): void {
  const { seed, syncs, faults } = kit.world.options;
  if (syncs?.hasWorkers !== true) return;
  const random = streamOf(seed, "faults of checkpoints");
  kit.repeat(faults.crashMs, () => crashInCheckpoint(kit, random), random);
  kit.repeat(2 * faults.crashMs, () => failCheckpoint(kit, random), random);
}

function crashInCheckpoint(kit: FaultKit, random: SeededRandom): void {
  const node = random.pick(kit.world.nodes);
  const { checkpoint } = node.disk;
  const target = random.pick(CHECKPOINT_STAGES);
  const untilMs = kit.world.nowMs + ARMED_FOR_MS;
  checkpoint.onStage = (stage) => {
    if (stage !== target || kit.world.nowMs > untilMs) return;
    checkpoint.onStage = () => undefined;
    kit.later(random.between(0, (kit.world.options.syncs?.syncMs ?? 0) / 2), () => {
      kit.down(node);
      kit.later(random.between(0, kit.world.options.faults.downForMs), () => kit.up(node));
    });
  };
}

function failCheckpoint(kit: FaultKit, random: SeededRandom): void {
  const node = random.pick(kit.world.nodes);
  const { checkpoint } = node.disk;
  checkpoint.fault = random.pick(CHECKPOINT_FAULTS);
  kit.trace(`failing checkpoint ${node.index} ${checkpoint.fault}`);
  kit.world.clock.after(ARMED_FOR_MS, () => {
    checkpoint.fault = null;
  });
}
