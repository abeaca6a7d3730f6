/** What each operation asks of admission control. */
import type { Demand } from "./admission/admission.ts";
import { batchCost, batchLane, keyCost, type Lane, scanCost } from "./admission/lanes.ts";
import type { ClientOperation } from "./operation.ts";

export function demandOf(operation: ClientOperation, isPart: boolean): Demand {
  const { namespace, permit, client } = operation;
  const cost = costOf(operation, isPart);
  return { lane: laneOf(operation), cost, namespace, tokenId: permit.id, isPart, client };
}

function laneOf(operation: ClientOperation): Lane {
  switch (operation.kind) {
    case "get":
    case "explain":
      return "read";
    case "put":
    case "delete":
    case "add":
    case "touch":
    case "take":
    case "change":
      return "write";
    case "list":
    case "watch":
      return "scan";
    case "batch":
      return batchLane(operation.bodyBytes);
  }
}

function costOf(operation: ClientOperation, isPart: boolean): number {
  if (operation.kind === "list") return scanCost(operation.limit);
  if (operation.kind === "batch") return batchCost(operation.bodyBytes);
  // The pages of a watch pay for themselves.
  return operation.kind === "watch" ? 1 : keyCost(operation.valueBytes, isPart);
}
