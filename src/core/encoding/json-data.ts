/** Types that survive JSON. A codec that takes only those cannot lose a field without a compile error. */

/**
 * `T`, with `never` for each part that `JSON.parse(JSON.stringify(...))` would lose or change: bytes, maps, sets,
 * bigints, functions, `unknown`, and undefined in an array. No type tells a finite number from NaN or an infinity,
 * which become null.
 */
type Json<T> = T extends string | number | boolean | null
  ? T
  : T extends (...parameters: never[]) => unknown
    ? never
    : T extends object
      ? JsonParts<T>
      : never;

/** The constraint for a type that must survive JSON: `T extends JsonParts<T>`. A field that is undefined is omitted. */
export type JsonParts<T> = {
  readonly [Name in keyof T]: Json<T[Name]> | (T extends readonly unknown[] ? never : undefined);
};

/** `T` itself. It does not compile unless `T` survives JSON. */
export type JsonData<T extends JsonParts<T>> = T;
