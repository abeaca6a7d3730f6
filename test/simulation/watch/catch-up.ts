/** Checks that readers make progress. */
import type { World } from "../world.ts";
import type { Reader } from "./reader.ts";

const STEP_MS = 200;
const CATCH_UP_LIMIT_MS = 30_000;

/** Promise 1: each reader gets a mark later than now, and then equals the store. REQUIRES: the owners have converged. */
export async function readersCatchUp(
  world: World,
  readers: readonly Reader[],
  checker = "watch-delivery",
): Promise<void> {
  const startMs = world.nowMs;
  const lagOf = ({ judge, name }: Reader): string | null =>
    judge.last.id !== "" && judge.last.asOfMs >= startMs
      ? judge.difference()
      : `${name} has no new mark`;
  let behind = readers;
  while (behind.length > 0 && world.nowMs < startMs + CATCH_UP_LIMIT_MS) {
    await world.clock.run(world.nowMs + STEP_MS);
    behind = behind.filter((reader) => lagOf(reader) !== null);
  }
  world.count("watch reader equals the store", readers.length - behind.length);
  for (const reader of behind) {
    world.violate(checker, `${CATCH_UP_LIMIT_MS} ms after convergence ${lagOf(reader)}`);
  }
}
