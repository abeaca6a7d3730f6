/** The checks at the end of a world with atomic keys and counters. */
import { judgeAtomicKeys } from "../checkers/atomic.ts";
import { judgeCounters } from "../checkers/counters.ts";
import type { World } from "../world.ts";
import type { KindClients } from "./kind-clients.ts";

/** REQUIRES: the healing has ended, so that the owners have converged unless there is a violation. */
export async function judgeKinds(world: World, clients: KindClients): Promise<void> {
  if (world.violations.length === 0) {
    for (const key of world.ledger.keys.values()) {
      for (const node of key.owners.slice(0, 2)) clients.ask("get", { key, node }, true);
    }
    await world.clock.runUntil(() => clients.open === 0, 20_000, "the last gets end");
  }
  judgeAtomicKeys(world);
  judgeCounters(world);
}
