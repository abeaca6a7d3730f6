/** The checks at the end of a world with atomic keys and counters. */
import { judgeAtomicKeys } from "../checkers/atomic.ts";
import { judgeCounters } from "../checkers/counters.ts";
import { judgeTransactions } from "../checkers/transactions.ts";
import { enableAtLast } from "../transactions/enabling.ts";
import { nothingIsLeft, transactionsSucceed } from "../transactions/progress.ts";
import type { TransactionClients } from "../transactions/transaction-clients.ts";
import type { World } from "../world.ts";
import type { KindClients } from "./kind-clients.ts";

/** REQUIRES: the healing has ended, so that the owners have converged unless there is a violation. */
export async function judgeKinds(world: World, clients: KindClients): Promise<void> {
  if (clients.transactions !== null)
    return judgeWithTransactions(world, clients, clients.transactions);
  if (world.violations.length === 0) {
    for (const key of world.ledger.keys.values()) {
      for (const node of key.owners.slice(0, 2)) clients.ask("get", { key, node }, true);
    }
    await world.clock.runUntil(() => clients.open === 0, 20_000, "the last gets end");
  }
  judgeAtomicKeys(world);
  judgeCounters(world);
}

async function judgeWithTransactions(
  world: World,
  clients: KindClients,
  transactions: TransactionClients,
): Promise<void> {
  // Late requests may have left intents since the healing.
  if (world.violations.length === 0) await nothingIsLeft(world);
  if (world.violations.length === 0) {
    await enableAtLast(world);
    await transactionsSucceed(world, transactions);
    await world.clock.runUntil(() => clients.open === 0, 20_000, "the last transactions end");
    await nothingIsLeft(world);
  }
  judgeTransactions(world);
}
