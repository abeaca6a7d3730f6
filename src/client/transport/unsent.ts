/** The failure of an attempt that has ended in the client's own queue, and so says nothing about its node. */
import { hiddenField } from "../contract/copies.ts";
import { GyreConnectionError } from "../contract/errors.ts";

const unsent = hiddenField<UnsentReason>("unsent");

/**
 * `late`: too little time is left for any attempt. `moved`: another node should get the request. `blocked`: an
 * earlier call on its key has used up the time.
 */
export type UnsentReason = "late" | "moved" | "blocked";

const WHY: Readonly<Record<UnsentReason, string>> = {
  late: "too little time was left after waiting for a connection. Make fewer calls at once, or raise timeoutMs",
  moved: "it has failed while the request was waiting for a connection",
  blocked: "an earlier call on the same key did not end in time",
};

export function unsentError(endpoint: string, reason: UnsentReason): GyreConnectionError {
  const why = WHY[reason];
  const cause = { name: reason === "moved" ? "AbortError" : "TimeoutError", message: why };
  const error = new GyreConnectionError(endpoint, { cause: Object.assign(new Error(), cause) });
  const before = error.message;
  const message = `The request was not sent to ${endpoint}: ${why}`;
  // An uncaught error is printed from its stack, which has a copy of the message.
  error.stack &&= error.stack.replace(before, () => message);
  unsent.set(error, reason);
  return Object.assign(error, { message, maybeSent: false });
}

/** Undefined for any other error. */
export function unsentReasonOf(error: object): UnsentReason | undefined {
  return unsent.get(error);
}
