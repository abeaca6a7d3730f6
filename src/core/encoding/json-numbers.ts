/**
 * JSON that preserves numbers as written. JSON.parse rounds numbers that a double cannot hold (106242075399214372653,
 * long decimals, 1e400), so parsing and re-serializing a user's JSON would change it.
 *
 * Read with `parseJson`, leave the result unmodified, and write with the ordinary JSON.stringify:
 *
 *     JSON.stringify(parseJson('{"id":106242075399214372653,"n":1.0}', "notation"))   // the same text
 *     JSON.stringify({ key, metadata: parseJson(text, "notation") })                  // a line of an export
 *
 * To use a field's value, such as a time, call `numberOf`: even an ordinary number is a WrittenNumber if it was written
 * as `60.0`.
 */

/** Since ES2026, and on all three runtimes, a reviver also receives the source text of a primitive. */
type Reviver = (name: string, value: unknown, context?: { readonly source?: string }) => unknown;
const { rawJSON } = JSON as unknown as { readonly rawJSON?: (text: string) => unknown };

/**
 * A number with its JSON source text. Arithmetic and comparisons use the nearest double. `String()` and JSON.stringify
 * return the original digits.
 */
export class WrittenNumber extends Number {
  readonly #text: string;

  constructor(text: string) {
    super(text);
    this.#text = text;
  }

  override toString(): string {
    return this.#text;
  }

  toJSON(): unknown {
    return rawJSON?.(this.#text) ?? this.valueOf();
  }
}

/**
 * Which numbers parse to a WrittenNumber. `value`: those that a double cannot hold. `notation`: all that JSON.stringify
 * would write differently, including `1.0`, `1e3` and `-0`.
 */
export type KeptNumbers = "value" | "notation";

/** A reviver makes parsing three times as slow. The delimiters keep the digits of hashes and base64 from matching. */
const MAY_BE_KEPT = /(^|[\s:,[])(?=-0|-?\d{16}|-?\d+[.eE])[-+.\w]+($|[\s,\]}])/;

/**
 * Like JSON.parse. If the runtime does not expose source text (older browsers), all numbers are plain.
 * @throws SyntaxError for invalid JSON, RangeError for nesting that is thousands of levels deep.
 */
export function parseJson(text: string, kept: KeptNumbers): unknown {
  if (rawJSON === undefined || !MAY_BE_KEPT.test(text)) return JSON.parse(text);
  const revive: Reviver = (_name, value, context) => {
    if (typeof value !== "number" || context?.source === undefined) return value;
    const written = context.source;
    if (written === String(value)) return value;
    if (kept === "value" && decimalOf(written) === decimalOf(String(value))) return value;
    return new WrittenNumber(written);
  };
  return JSON.parse(text, revive);
}

/** The value as a double, or null if it is not a number. */
export function numberOf(value: unknown): number | null {
  if (typeof value === "number") return value;
  return value instanceof WrittenNumber ? value.valueOf() : null;
}

const DECIMAL = /^-?(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

/** The canonical form of a number: `1.50` and `15e-1` both become `15e-1`. */
function decimalOf(written: string): string {
  const parts = DECIMAL.exec(written);
  if (parts === null) return written;
  const [, whole = "", fraction = "", exponent = "0"] = parts;
  const digits = (whole + fraction).replace(/^0+/, "");
  const significant = digits.replace(/0+$/, "");
  if (significant === "") return "0";
  const sign = written.startsWith("-") ? "-" : "";
  const zeros = digits.length - significant.length;
  return `${sign}${significant}e${Number(exponent) - fraction.length + zeros}`;
}
