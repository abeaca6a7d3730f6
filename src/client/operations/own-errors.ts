/**
 * Tells a call's own errors from those that only pass through it: the reason of its signal, and what the source of its
 * upload throws. These may be any value, also the error of another call, so their class proves nothing. Code above the
 * send path asks here before it acts on an error or changes it. It calls the application's functions outside of any
 * `try` that does so.
 */
import { type ClientError, GyreError, isClientError } from "../contract/errors.ts";
import type { Outgoing } from "../transport/request.ts";
import { Upload } from "../transport/upload.ts";

/** A request, or the options of a call. */
export type Sources = Pick<Outgoing, "signal" | "body">;

export function isForeign(error: unknown, { signal, body }: Sources): boolean {
  if (signal?.aborted && Object.is(error, signal.reason)) return true;
  const failure = body instanceof Upload ? body.failure : undefined;
  return failure !== undefined && Object.is(error, failure.error);
}

export function isOwnError(error: unknown, call: Sources): error is ClientError {
  return !isForeign(error, call) && isClientError(error);
}

export function isOwnGyreError(error: unknown, call: Sources): error is GyreError {
  return !isForeign(error, call) && error instanceof GyreError;
}

/** For `catch` on a step that the call can do without. Only a foreign error still ends the call. */
export function ignoreOwn(call: Sources): (error: unknown) => undefined {
  return (error) => {
    if (isForeign(error, call)) throw error;
  };
}

/** For a step after a write, whose error must not say that nothing was written. Returns `error`, whatever it is. */
export function afterWrite(error: unknown, call: Sources): unknown {
  if (!isOwnError(error, call)) return error;
  const flag = error instanceof GyreError ? { indeterminate: true } : { maybeSent: true };
  return Object.assign(error, flag);
}
