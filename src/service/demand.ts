/** What each operation asks of admission control. */
import { assert } from "../core/base/assert.ts";
import { LARGE_VALUE_BYTES } from "../core/base/limits.ts";
import type { AdmissionDemand } from "./admission/admission.ts";
import {
  batchCost,
  batchWorkClass,
  keyCost,
  scanCost,
  type WorkClass,
} from "./admission/work-classes.ts";
import type { ClientOperation, KeyOperation } from "./operation.ts";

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

/**
 * One demand for all keys of a transaction. They share no messages, so each costs as much as a single request.
 * REQUIRES: all or none of them are gets.
 */
export function jointDemandOf(operations: readonly KeyOperation[]): AdmissionDemand {
  const [first] = operations;
  assert(first !== undefined, "a transaction has a key");
  const cost = operations.reduce((sum, { valueBytes }) => sum + keyCost(valueBytes, false), 0);
  return { ...admissionDemandOf(first, true), cost, readKey: undefined };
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
    case "check":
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
