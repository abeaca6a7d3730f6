/** Reads errors by their fields, because a shared client may come from the package's other build. */
import type { GyreConnectionError, GyreError } from "../../client/contract/errors.ts";

/** For `catch`: a condition that did not hold becomes undefined. */
export function allowUnmet(error: unknown): undefined {
  if ((Object(error) as Partial<GyreError>).code !== "precondition_failed") throw error;
}

export function statusOf(error: unknown): number | undefined {
  return (Object(error) as Partial<GyreError>).status;
}

/** Whether a write that failed like this may have taken effect, or still may. */
export function isUncertain(error: unknown): boolean {
  const { indeterminate, maybeSent } = Object(error) as Partial<
    Pick<GyreError, "indeterminate"> & Pick<GyreConnectionError, "maybeSent">
  >;
  // A proxy's 502 or 504 does not say what the node did.
  return indeterminate === true || maybeSent === true || [502, 504].includes(statusOf(error) ?? 0);
}

/** For `catch` on a step after a write: the step's error must not say that the call has had no effect. */
export function failAfterWrite(error: unknown): never {
  const flag = "maybeSent" in Object(error) ? "maybeSent" : "indeterminate";
  Reflect.set(Object(error), flag, true);
  throw error;
}

/** Runs a call of several writes. It calls `onWritten` as soon as one has taken effect, or may have. */
export async function inSteps(steps: (onWritten: () => void) => Promise<void>): Promise<void> {
  let hasWritten = false;
  try {
    await steps(() => {
      hasWritten = true;
    });
  } catch (error) {
    if (hasWritten) failAfterWrite(error);
    throw error;
  }
}

export function isTooLarge(error: unknown): boolean {
  return error instanceof RangeError || statusOf(error) === 413;
}

export function isAboveQuota(error: unknown): boolean {
  return (Object(error) as Partial<GyreError>).code === "quota_exceeded";
}

/** For `catch` on a cleanup whose failure must not fail the call, because expiry or a sweep will finish it. */
export function ignore(): void {
  // Nothing to do.
}
