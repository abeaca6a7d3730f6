/** `await using`, without harm to runtimes and TypeScript settings that lack `Symbol.asyncDispose`. */

type DisposeKey = SymbolConstructor extends { readonly asyncDispose: infer Key extends symbol }
  ? Key
  : never;

/** `AsyncDisposable` where the program's libraries have it, and otherwise empty. */
export type Disposes = { [Key in DisposeKey]: () => Promise<void> };

export function disposable<T extends object>(
  target: T,
  dispose: () => Promise<unknown>,
): T & Disposes {
  // Where the symbol is missing, the code that esbuild and Babel generate looks for the registered one.
  const key =
    (Symbol as { asyncDispose?: symbol }).asyncDispose ?? Symbol.for("Symbol.asyncDispose");
  return Object.assign(target, { [key]: dispose }) as T & Disposes;
}
