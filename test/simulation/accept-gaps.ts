/** The operator's `gyre cluster accept-gaps`. */
import type { SimNode } from "./sim-node.ts";
import { askNode, isServing } from "./workload/backup-requests.ts";
import type { World } from "./world.ts";

const ACCEPT_LIMIT_MS = 20_000;

/** Sends the request. The result tells whether it has succeeded yet. */
export function askToAcceptGaps(world: World, { index, process }: SimNode): () => boolean {
  if (!isServing(process)) throw new Error(`Node ${index} does not run`);
  const request = new Request("http://127.0.0.1/v1/cluster/accept-gaps", { method: "POST" });
  let status = 0;
  askNode(world, process, request, (reply) => {
    status = reply.status;
  });
  return () => status === 200;
}

/**
 * A rolled-back node refuses the shards that it alone owns until an operator accepts their loss. No node can know that
 * they held no key, so no backup completes before that. REQUIRES: the cluster has healed.
 */
export async function acceptLossOfOutdatedShards(world: World): Promise<void> {
  if (!world.counts.has("log database-outdated")) return;
  const node = world.present.find(({ process }) => isServing(process)) as SimNode;
  world.count("gaps of an outdated database accepted");
  await world.clock.runUntil(
    askToAcceptGaps(world, node),
    ACCEPT_LIMIT_MS,
    "the gaps are accepted",
  );
}
