/** Derives inputs from a target's samples. The same seed gives the same input on every runtime. */
import type { SeededRandom } from "../../simulation/seeded-random.ts";
import type { Bytes, Target } from "./target.ts";

const NUMBERS = [
  ...["0", "-0", "-1", "1", "007", "+1", "0x10", "1.5", "1e3", "1e400", "1e-400", "NaN", "59"],
  ...["255", "65536", "2147483648", "4294967296", "8640000000001", "9007199254740991"],
  ...["9007199254740993", "18446744073709551616"],
];
/** Delimiters, inherited property names, a byte order mark, an emoji, and malformed UTF-8. */
const WORDS = [
  ...["", " ", "\t", "\r", "\n", "\r\n", "\0", '"', "\\", "__proto__", "constructor"],
  ...["\xef\xbb\xbf", "\xf0\x9f\x8c\x80", "\xff", "\xc0\x80", "\xed\xa0\x80"],
];
export const JSON_WORDS = [..."{}[],:", "null", "true", '""', '\\"', "\\ud800", "\\u0041", "\\/"];
const VALUES: readonly unknown[] = [
  ...[null, true, false, [], {}, [[null]], { toString: 1 }, JSON.parse('{"__proto__":1}')],
  ...["", " ", ".", "..", "*", "60", "\0", "\r\n", "\ud800", "\ufeff", "é🌀", "=", "constructor"],
  ...[512, 513, 1025].map((length) => "k".repeat(length)),
  ...NUMBERS.map(Number),
];

export function inputOf(target: Target, random: SeededRandom): Bytes {
  for (;;) {
    const input =
      target.mutateStructure !== undefined && random.chance(0.5)
        ? target.mutateStructure(random)
        : mutateBytes(random.pick(target.samples), target, random);
    if (target.isDeliverable?.(input) === false) continue;
    if (!target.samples.some((sample) => sample.length === input.length && sample.equals(input)))
      return input;
  }
}

/** Applies one or more edits. */
export function mutateBytes(
  bytes: Bytes,
  format: Pick<Target, "samples" | "words">,
  random: SeededRandom,
): Bytes {
  let text = bytes.toString("latin1");
  do text = edit(text, format, random);
  while (random.chance(0.4));
  return Buffer.from(text, "latin1");
}

function edit(
  text: string,
  { samples, words }: Pick<Target, "samples" | "words">,
  random: SeededRandom,
): string {
  const at = random.below(text.length + 1);
  const span = 1 + random.below(1 << random.below(7));
  const word = random.pick(random.chance(0.6) ? words : WORDS);
  const splice = (length: number, added: string) =>
    text.slice(0, at) + added + text.slice(at + length);
  const replaceNext = (pattern: RegExp, added: string) =>
    text.slice(0, at) + text.slice(at).replace(pattern, () => added);
  switch (random.below(10)) {
    case 0:
      return splice(1, String.fromCharCode(text.charCodeAt(at) ^ (1 << random.below(8))));
    case 1:
      return splice(1, String.fromCharCode(random.below(256)));
    case 2:
      return splice(span, "");
    case 3:
      return splice(random.chance(0.3) ? text.length : 1, "");
    case 4:
      // Long runs reach the limits on length and depth. They are rare because they are slow.
      return splice(0, random.chance(0.005) ? word.repeat(1 << random.integer(4, 14)) : word);
    case 5:
      return splice(word.length, word);
    case 6:
      return splice(0, text.slice(at, at + span));
    case 7:
      return replaceNext(/\d+/, random.pick(NUMBERS));
    case 8:
      return replaceNext(/(?<=\W)\w+/, word);
    default: {
      const other = random.pick(samples);
      const from = random.below(other.length);
      return splice(random.below(span), other.toString("latin1", from, from + span));
    }
  }
}

/** A copy of a decoded document with one part replaced, removed or added. `names` are the format's field names. */
export function mutateValue(
  value: unknown,
  names: readonly string[],
  random: SeededRandom,
): unknown {
  const isLeaf = typeof value !== "object" || value === null || value instanceof Uint8Array;
  if (isLeaf || random.chance(0.05)) {
    if (typeof value === "number" && random.chance(0.5))
      return Math.round(random.between(-0.2, 1) * 2 ** random.below(56));
    if (typeof value !== "string" || random.chance(0.5)) return random.pick(VALUES);
    const sample = Buffer.from(value);
    return mutateBytes(sample, { samples: [sample], words: names }, random).toString();
  }
  const entries = Object.entries(value);
  do {
    const at = random.below(entries.length);
    const entry = entries[at];
    const isAdded = entry === undefined || random.chance(0.1);
    if (isAdded)
      entries.push([random.pick(names), random.pick([entry?.[1] ?? null, random.pick(VALUES)])]);
    else if (random.chance(0.1)) entries.splice(at, 1);
    else entry[1] = mutateValue(entry[1], names, random);
  } while (random.chance(0.3));
  return Array.isArray(value) ? entries.map(([, part]) => part) : Object.fromEntries(entries);
}

/** Splits the input as a network might: not at all, in a few places, or into single bytes. */
export function chunksOf(input: Uint8Array, random: SeededRandom): Uint8Array[] {
  // Not a Buffer, whose `slice` does not copy.
  const bytes = new Uint8Array(input.buffer, input.byteOffset, input.length);
  const count = random.chance(0.01) ? 500 : random.pick([0.1, 1, 1, 3]);
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = random.chance(0.1) ? 1 : 1 + random.below(Math.ceil(bytes.length / count));
    chunks.push(bytes.subarray(at, at + length));
    at += length;
  }
  return chunks;
}
