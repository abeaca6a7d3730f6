/** Assertions that the compiler checks. */

type Same<A, B> =
  (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;

/** Compiles only if the value has exactly this type. */
export function typed<Wanted>() {
  return <Given>(value: Given, ..._: Same<Given, Wanted> extends true ? [] : [never]) => value;
}
