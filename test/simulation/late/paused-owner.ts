/**
 * Checks that an atomic key stays available while a majority of its owners is healthy. One owner is paused again and
 * again, so its peers have seen it slow before. No get or add at another node may fail or take long.
 */
import type { KeyRequest } from "../../support/linearizability.ts";
import { untilSure } from "../availability.ts";
import type { KeyState } from "../key-state.ts";
import { streamOf } from "../seeded-random.ts";
import type { Workload } from "../workload/workload.ts";
import type { World } from "../world.ts";

const LIMIT_MS = 1_500;
const PAUSES = 3;
/** An add and two gets start this often, and so close together that the owners' votes differ. */
const STEP_MS = 400;
const TOGETHER_MS = 8;

export async function staysAvailableBesidePausedOwner(
  world: World,
  workload: Workload,
): Promise<void> {
  const random = streamOf(world.options.seed, "trials");
  const key = random.pick([...world.kinds.atomic.keys()]);
  if (key.owners.length < 3) return;
  // A write waits for its key's running round, whose messages an earlier fault may have lost.
  await world.clock.runUntil(() => workload.open === 0, 20_000, "the earlier requests end");
  await untilSure(world, key);
  world.count("atomic availability checked");
  const paused = world.node(random.pick(key.owners));
  const healthy = world.present.filter((node) => node !== paused);
  const keepBusy = async (forMs: number, stepMs: number): Promise<void> => {
    for (let atMs = 0; atMs < forMs; atMs += stepMs) {
      for (const request of [{ op: "add", by: 1 }, { op: "get" }, { op: "get" }] as const) {
        const { index } = random.pick(healthy);
        world.clock.after(atMs + random.between(0, TOGETHER_MS), () =>
          expectSuccess(world, workload, key, index, request),
        );
      }
    }
    await world.clock.run(world.nowMs + forMs);
  };
  for (let pause = 0; pause < PAUSES; pause++) {
    await keepBusy(random.between(100, STEP_MS), STEP_MS / 4);
    const forMs = random.integer(1_500, 3_500);
    world.trace.add(world.nowMs, `pause ${paused.index} ${forMs}`);
    paused.process?.stall(forMs);
    await keepBusy(forMs, STEP_MS);
  }
  // The last requests may not have started yet.
  await world.clock.run(world.nowMs + TOGETHER_MS);
  await world.clock.runUntil(() => workload.open === 0, 20_000, "the gets and adds end");
}

function expectSuccess(
  world: World,
  { kinds }: Workload,
  key: KeyState,
  node: number,
  request: KeyRequest,
): void {
  const startMs = world.nowMs;
  kinds?.askAtomic(request, {
    key,
    node,
    // As from the client. A node that has just been through a long pause itself refuses undated writes.
    ...(request.op === "add" && { isKeyed: true, issuedAheadMs: 0 }),
    onResponse: (response) => {
      const tookMs = Math.ceil(world.nowMs - startMs);
      if (response !== null && response.status < 500 && tookMs <= LIMIT_MS) return;
      const what = `${request.op} ${key.name} at ${node} got ${response?.status ?? "nothing"}`;
      world.violate("availability", `${what} after ${tookMs} ms, with only one owner paused`);
    },
  });
}
