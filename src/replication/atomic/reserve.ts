/**
 * Which operations may use the space that full owners have reserved for deletes.
 *
 * A round continues from the highest ballot that it sees, and must store that state on a majority before it tells any
 * result. If a put, lock or commit has reached only an owner with space, every later round carries it, even that of a
 * get. Full owners would refuse them all, and the key could be neither read nor deleted. An owner cannot tell such a
 * round from a new write, so the proposer marks it. It does so only after full owners have cost it a round: while a
 * majority has space, a full owner keeps its reserve.
 */
import type { AtomicOperation } from "../../core/atomic/apply.ts";

/** True if the operation brings no new value. */
export function mayRetryInReserve(operation: AtomicOperation): boolean {
  if (mayMakeRow(operation)) return true;
  if ("step" in operation) return operation.step === "finish" || operation.step === "forget";
  return operation.change.op === "get";
}

/**
 * True if its promise may use the reserve even where the key has no row. An abort must leave its mark at a primary that
 * was never written. A get or a finish must not: each refused transaction on new keys sends those.
 */
export function mayMakeRow(operation: AtomicOperation): boolean {
  return "step" in operation ? operation.step === "abort" : operation.change.op === "delete";
}
