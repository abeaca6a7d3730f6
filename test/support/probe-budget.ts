import { ProbeBudget, type ProbeBudgetParts } from "../../src/cluster/members/probe-budget.ts";

/** The budget of a node in a small cluster whose gossip works, so that spent tokens return at once. */
export function healthyProbeBudget(clock: ProbeBudgetParts["clock"]): ProbeBudget {
  let exchanges = 0;
  return new ProbeBudget({
    clock,
    peers: () => 2,
    promptExchanges: () => ++exchanges,
    refillMs: 1,
  });
}
