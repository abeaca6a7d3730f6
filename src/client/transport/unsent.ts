/** The failure of an attempt that has ended in a queue of this process, and so says nothing about its node. */
import { hiddenField } from "../contract/copies.ts";
import { GyreConnectionError } from "../contract/errors.ts";
import { BUN_REQUESTS_VARIABLE, type Globals } from "./runtime.ts";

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

/**
 * A sentence for the error of a timeout, if the request may have waited behind a limit that the client cannot count
 * against. Bun does not tell whether it has read its variable, nor what other threads have open.
 */
export function unseenWaitOf(
  awaitsConnection: boolean,
  hasGivenFetch: boolean,
): string | undefined {
  if (awaitsConnection)
    return "The request got no connection: the server accepts none, or all that Node's dispatcher allows are in use";
  const { Bun } = globalThis as Globals;
  if (!Bun || hasGivenFetch || (Bun.isMainThread && !Bun.env[BUN_REQUESTS_VARIABLE]))
    return undefined;
  return `The request may have waited in this process: Bun limits the requests and watches of all threads together, and reads ${BUN_REQUESTS_VARIABLE} only at its start`;
}
