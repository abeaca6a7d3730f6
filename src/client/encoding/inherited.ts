import type { Known } from "../contract/known-options.ts";
import type { CallOptions } from "../contract/types.ts";
import type { Outgoing } from "../transport/request.ts";

type Limits = Pick<CallOptions, "timeoutMs" | "signal"> & Pick<Outgoing, "urgent">;

/**
 * A copy of options that can be spread. A spread alone would lose those of a prototype, and the getters and methods of
 * a class. With `names`, separated by spaces, only these are inherited.
 */
export function withInherited<T extends object>(options: T, names?: string): T {
  const copy = { ...options };
  for (let owner = options; owner; owner = Object.getPrototypeOf(owner))
    for (const name of (names?.split(" ") ?? Object.getOwnPropertyNames(owner)) as (keyof T)[]) {
      // This also skips `constructor` and all that Object.prototype has.
      const value = name in copy ? undefined : options[name];
      if (value !== undefined)
        copy[name] = typeof value === "function" ? value.bind(options) : value;
    }
  return copy;
}

/** Like `withInherited`, for options that are checked later, where a class's methods would be unknown ones. */
export function withInheritedData<T extends object>(options: T): T {
  const copy = { ...options };
  for (let owner = options; owner; owner = Object.getPrototypeOf(owner))
    for (const [name, { get, enumerable }] of Object.entries(
      Object.getOwnPropertyDescriptors(owner),
    ))
      if ((get || enumerable) && !(name in copy))
        Reflect.set(copy, name, Reflect.get(options, name));
  return copy;
}

/** These options, also if they are inherited. Absent ones are undefined. */
export function pick<T, Name extends keyof T>(options: T, ...names: Name[]): Pick<T, Name> {
  const picked = {} as Pick<T, Name>;
  for (const name of names) picked[name] = options[name];
  return picked;
}

/** For a call that makes another with fewer options. Undefined ones are left out, as a condition must be. */
export function pickKnown<T, Names extends Known>(
  options: T,
  known: Names,
): Pick<T, keyof T & keyof Names> {
  const picked = {} as Pick<T, keyof T & keyof Names>;
  for (const name of Object.keys(known) as (keyof T & keyof Names)[]) {
    const value = options[name];
    if (value !== undefined) picked[name] = value;
  }
  return picked;
}

/** The options that say how long a request may go on. */
export function limitsOf({ timeoutMs, signal, urgent }: Limits): Limits {
  return { timeoutMs, signal, urgent };
}
