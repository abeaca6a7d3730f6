/** Tells an application what an error says about its write. */
import { isClientError } from "../contract/errors.ts";
import { mayBeExecuted } from "./failures.ts";

/** The client throws these before it sends a write. By name, because errors may come from another realm. */
const UNSENT = /^(?:Type|Range|Syntax|GyreHeader|GyreSchema|GyreMirror)Error$/;

/**
 * True if the write that failed with this error may have taken effect, or still may. That includes every error that is
 * not the client's, because it may be the reason of an abort.
 */
export function isOutcomeUnknown(error: unknown): boolean {
  if (isClientError(error)) return mayBeExecuted(error);
  return !UNSENT.test(String((error as Error | null | undefined)?.name));
}
