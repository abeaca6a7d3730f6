/**
 * A process can have several copies of these modules: an application has gyre-client, and its tests have gyre/testing.
 * Errors and requests pass between the copies, so registered symbols identify them
 * (docs/internals/builds.md#the-clients-package).
 */

/**
 * Makes `instanceof` hold for the instances of every copy of a class. A subclass keeps the ordinary check, or an
 * instance of its base would pass as one of its own. Other releases read `name`, so it must never change.
 */
export function brand(base: { readonly prototype: object }, name: string): void {
  const mark = Symbol.for(`gyre.${name}`);
  Object.defineProperty(base.prototype, mark, { value: true });
  Object.defineProperty(base, Symbol.hasInstance, {
    configurable: true,
    value(this: unknown, value: unknown): boolean {
      if (this !== base) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === "object" && value !== null && mark in value;
    },
  });
}

export interface HiddenField<Value> {
  get(holder: object): Value | undefined;
  /** At most once for each holder. */
  set(holder: object, value: Value): void;
}

/** Like a WeakMap that all copies share. The field is not enumerable, so it is neither printed nor copied. */
export function hiddenField<Value>(name: string): HiddenField<Value> {
  const key = Symbol.for(`gyre.${name}`);
  return {
    get: (holder) => (holder as Record<symbol, Value | undefined>)[key],
    set: (holder, value) => Object.defineProperty(holder, key, { value }),
  };
}
