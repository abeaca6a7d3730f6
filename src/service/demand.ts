/** What each operation asks of admission control. */
import { LARGE_VALUE_BYTES } from "../core/base/limits.ts";
import type { AdmissionDemand } from "./admission/admission.ts";
import {
  batchCost,
  batchWorkClass,
  keyCost,
  scanCost,
  type WorkClass,
} from "./admission/work-classes.ts";
import type { ClientOperation } from "./operation.ts";

export function admissionDemandOf(
  operation: ClientOperation,
  isContinuation: boolean,
): AdmissionDemand {
  const { namespace, permit, client } = operation;
  const cost = costOf(operation, isContinuation);
  return {
    workClass: workClassOf(operation),
    cost,
    readKey: operation.kind === "get" ? operation.key : undefined,
    namespace,
    tokenId: permit.id,
    isContinuation,
    isUpload:
      operation.kind === "put" && operation.valueBytes > LARGE_VALUE_BYTES && !isContinuation,
    client,
  };
}

function workClassOf(operation: ClientOperation): WorkClass {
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
      return batchWorkClass(operation.bodyBytes);
  }
}

function costOf(operation: ClientOperation, isContinuation: boolean): number {
  if (operation.kind === "list") return scanCost(operation.limit);
  if (operation.kind === "batch") return batchCost(operation.bodyBytes);
  // The pages of a watch pay for themselves.
  return operation.kind === "watch" ? 1 : keyCost(operation.valueBytes, isContinuation);
}
