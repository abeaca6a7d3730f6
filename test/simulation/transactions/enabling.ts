/** The operator of a world who sets `transactions` during the faults, in a race with the clients' first ones. */
import { urlOf } from "../client-call.ts";
import { askAndWait, FORM_LIMIT_MS } from "../forming.ts";
import { streamOf } from "../seeded-random.ts";
import { askNode, isServing } from "../workload/backup-requests.ts";
import type { World } from "../world.ts";

const PATH = "/v1/namespaces/atomic";
const ENABLE = { method: "PUT", body: JSON.stringify({ transactions: true }) };
const RETRY_MS = 250;

/** Tries at random nodes, until one has confirmed or the faults end. */
export function enableDuringFaults(world: World): void {
  const { clock, options } = world;
  const afterMs = options.kinds?.transactions?.enabledAfterMs;
  if (afterMs === undefined) return;
  const random = streamOf(options.seed, "enabling transactions");
  const endMs = world.nowMs + options.safetyMs;
  let isConfirmed = false;
  const ask = (): void => {
    if (isConfirmed || world.nowMs >= endMs) return;
    clock.after(RETRY_MS, ask);
    const { process } = random.pick(world.nodes);
    if (!isServing(process)) return;
    world.trace.add(world.nowMs, `enable transactions at ${process.index}`);
    askNode(world, process, new Request(urlOf(process.index, PATH, ""), ENABLE), ({ status }) => {
      if (status !== 200 || isConfirmed) return;
      isConfirmed = true;
      world.count("transactions enabled during the faults");
    });
  };
  clock.after(afterMs, ask);
}

/** Returns once one node has confirmed. REQUIRES: the world has healed. */
export async function enableAtLast(world: World): Promise<void> {
  if (world.options.kinds?.transactions?.enabledAfterMs === undefined) return;
  const endMs = world.nowMs + FORM_LIMIT_MS;
  while ((await askAndWait(world, world.present[0]?.index ?? 0, PATH, ENABLE)).status !== 200) {
    if (world.nowMs >= endMs) throw new Error("transactions were not enabled after healing");
    await world.clock.run(world.nowMs + RETRY_MS);
  }
}
