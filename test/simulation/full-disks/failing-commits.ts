/** Single commits fail. As on a real disk, the node may then be nearly full for a while, and small commits fit again. */
import type { FaultKit } from "../faults/fault-kit.ts";
import { streamOf } from "../seeded-random.ts";

const TIGHT_MAX_MS = 600;

/** Draws from its own random stream. */
export function failCommits(kit: FaultKit): void {
  const { world } = kit;
  const { fullDisks, seed } = world.options;
  const random = streamOf(seed, "failing commits");
  for (const { disk } of world.nodes) {
    disk.onFull = () => {
      world.count("commit failed");
      if (fullDisks === undefined || kit.over || disk.isTight) return;
      if (!random.chance(fullDisks.tightening)) return;
      disk.isTight = true;
      kit.later(random.between(0, TIGHT_MAX_MS), () => {
        disk.isTight = false;
      });
    };
  }
  const failNext = (): void => {
    const { disk, index } = random.pick(world.nodes);
    kit.trace(`next commit fails ${index}`);
    disk.fullCommits = Math.max(1, disk.fullCommits);
  };
  kit.repeat(fullDisks?.failureMs ?? 0, failNext, random);
}
