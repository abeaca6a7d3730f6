/** Makes a call of each request: with retries, failover and hedging, within the timeout and the shared budgets. */

import { checkCall, wrongType } from "../contract/checks.ts";
import { endpointOrder } from "../endpoints/endpoint-list.ts";
import type { Attempt } from "../transport/attempt.ts";
import type { Link, Outgoing, Pacer, Requester } from "../transport/request.ts";
import { sharedWith, untilReset } from "../transport/scope.ts";
import { unlessAborted } from "../transport/signals.ts";
import { Call, type CallContext, type Route } from "./call.ts";
import { backoffMs } from "./next-attempt.ts";
import { createRetryBudget, TOKENS_MAX } from "./retry-budget.ts";

export interface RequesterOptions
  extends Link,
    Pick<CallContext, "timeoutMs" | "retries" | "isStrict"> {
  readonly endpoints: readonly string[];
  /** Routing may send a request to other servers than the configured ones. */
  readonly route?: (request: Outgoing) => Route | undefined;
}

const budgets = sharedWith<Pick<CallContext, "allowance" | "hedges">>("budgets");

/** `dispatch` sends an attempt, at once or later. @throws TypeError for invalid endpoints. */
export function createRequester(
  options: RequesterOptions,
  dispatch: (attempt: Attempt) => void,
): Requester & Pacer {
  const { world, scope, route } = options;
  const order = endpointOrder(options, options.endpoints);
  // By the set of endpoints, so that the failures of one cluster do not spend the budget of another.
  const cluster = order(true).map(({ url }) => url);
  const contextNow = untilReset(scope, (): CallContext => {
    const shared = budgets(scope, cluster.sort().join(" "), () => ({
      allowance: createRetryBudget(),
      hedges: { tokens: TOKENS_MAX },
    }));
    return { ...options, ...shared, order, dispatch };
  });
  return {
    send: async (request) => {
      checkCall(request);
      if (!Array.isArray(request.accept))
        throw wrongType("accept", request.accept, "the statuses to return, such as [200]");
      const context = contextNow();
      return await new Call(request, context, route?.(request) ?? context).run();
    },
    countdown: (timeoutMs) => {
      const endMs = world.nowMs() + (timeoutMs ?? options.timeoutMs);
      return () => endMs - world.nowMs();
    },
    pause: (attempt, signal) =>
      unlessAborted(world.sleep(backoffMs(world.chance(), attempt), signal), signal),
  };
}
