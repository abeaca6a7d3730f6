/**
 * Checks a rate limit whose adds wait for longer than their TTL, because the other nodes are paused. Each window admits
 * `MAX` adds, and windows begin at least a TTL apart.
 */
import { streamOf } from "../seeded-random.ts";
import type { Workload } from "../workload/workload.ts";
import type { World } from "../world.ts";

const ADDS = 16;
const MAX = 2;
const TTL_MS = 600;
const ARRIVE_WITHIN_MS = 100;
/** Above the skew and drift of such a world. */
const CLOCK_GAP_MS = 150;

export async function startsTtlsWhenApplied(world: World, workload: Workload): Promise<void> {
  const { kinds } = workload;
  const random = streamOf(world.options.seed, "trials");
  const key = random.pick([...world.kinds.atomic.keys()]);
  const node = random.pick(world.present).index;
  const untilAnswered = () =>
    world.clock.runUntil(() => workload.open === 0, 20_000, "the adds end");
  let isEmpty = false;
  kinds?.ask("delete", {
    key,
    node,
    onResponse: (response) => (isEmpty = response?.status === 204),
  });
  await untilAnswered();
  if (!isEmpty) return;
  world.count("atomic adds waited for longer than their TTL");
  const startMs = world.nowMs;
  const pauseMs = random.integer(TTL_MS + 2 * ARRIVE_WITHIN_MS, 2 * TTL_MS);
  world.trace.add(startMs, `pause all but ${node} ${pauseMs}`);
  for (const { index, process } of world.present) if (index !== node) process?.stall(pauseMs);
  const passedMs: number[] = [];
  for (let i = 0; i < ADDS; i++) {
    kinds?.askAtomic(
      { op: "add", by: 1, max: MAX },
      {
        key,
        node,
        ttlSeconds: TTL_MS / 1_000,
        onResponse: (response) => {
          if (response?.status === 200) passedMs.push(world.nowMs - startMs);
        },
      },
    );
    await world.clock.run(world.nowMs + random.between(0, ARRIVE_WITHIN_MS / ADDS));
  }
  await untilAnswered();
  const withinMs = Math.ceil(Math.max(0, ...passedMs));
  const windows = 1 + Math.floor(withinMs / (TTL_MS - CLOCK_GAP_MS));
  if (passedMs.length <= MAX * windows) return;
  const limit = `a limit of ${MAX} in ${TTL_MS} ms`;
  world.violate(
    "expiry",
    `${key.name}: ${limit} let ${passedMs.length} adds pass in ${withinMs} ms`,
  );
}
