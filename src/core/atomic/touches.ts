/** Tells a touch from other changes of an atomic key, and whether one is needed (docs/internals/atomic.md#touches). */
import type { Sibling } from "../records/version.ts";

/** The length of a digest, and of the highest revision in decimal. */
const MARK_DIGITS = 16;

/** A value, as far as conditions look at it. */
export type Revised = Pick<Sibling, "deleted" | "stamp"> & Partial<Pick<Sibling, "bodyDigest">>;

/**
 * The revision of the last change that was no touch. A touched value keeps it in `bodyDigest`, which atomic keys do not
 * use otherwise. If that mark is missing, the last touch counts as a change of the value, which is always safe.
 */
export function valueRevisionOf({ stamp, bodyDigest }: Revised): number {
  return bodyDigest ? Number(bodyDigest) : stamp;
}

/** The `bodyDigest` of a touched value. */
export function touchMark(valueRevision: number): string {
  return String(valueRevision).padStart(MARK_DIGITS, "0");
}

/** Whether the key had this value at that revision, and has at most been touched since. */
export function isSameValueSince(revision: number, value: Revised): boolean {
  return !value.deleted && valueRevisionOf(value) <= revision && revision <= value.stamp;
}

/** Whether a touch with this threshold leaves the value alone. One that never expires has enough lifetime. */
export function hasLifetimeLeft(
  { expiresAtMs }: Pick<Sibling, "expiresAtMs">,
  ifTtlBelowMs: number,
  nowMs: number,
): boolean {
  return expiresAtMs === 0 || expiresAtMs - nowMs >= ifTtlBelowMs;
}
