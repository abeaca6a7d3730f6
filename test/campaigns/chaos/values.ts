/** Values that identify their write. Every byte is derived from that, so corruption is detected. */

/**
 * Mostly small. Some are too large to be included in a digest read, and some are stored in files and sent in pieces.
 */
const FILL_CHARS = [0, 0, 10, 100, 100, 1_000, 3_000];
const LARGE_CHARS = [300_000, 300_000, 1_500_000];
const ONE_LARGE_IN = 200;
/** Of the keys `large-N`: from two pieces to more than a window of them. */
const ALWAYS_LARGE_CHARS = [300_000, 700_000, 1_500_000, 3_000_000];
/** A large fill repeats this many characters, because generating all would stall the clients. A prime, so no two pieces are alike. */
const PERIOD_CHARS = 10_007;

/** `key#write|elements|fill`. Elements are the members of a set key. */
export function textOf(key: string, write: number, elements: readonly number[]): string {
  let state = seedOf(`${key}#${write}`);
  const next = (): number => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state;
  };
  const sizes = next() % ONE_LARGE_IN === 0 ? LARGE_CHARS : FILL_CHARS;
  const chars = key.startsWith("large-")
    ? (ALWAYS_LARGE_CHARS[(next() >>> 16) % ALWAYS_LARGE_CHARS.length] ?? 0)
    : (sizes[next() % sizes.length] ?? 0);
  let fill = "";
  while (fill.length < Math.min(chars, PERIOD_CHARS)) fill += next().toString(36);
  return `${key}#${write}|${elements.join()}|${"".padEnd(chars, fill.slice(0, PERIOD_CHARS))}`;
}

export interface ReadValue {
  readonly write: number;
  readonly elements: readonly number[];
}

/** Null for bytes that no write of the key made. */
export function readValue(key: string, text: string): ReadValue | null {
  const [name = "", members = ""] = text.split("|", 2);
  if (!name.startsWith(`${key}#`)) return null;
  const write = Number(name.slice(key.length + 1));
  const elements = members === "" ? [] : members.split(",").map(Number);
  return textOf(key, write, elements) === text ? { write, elements } : null;
}

function seedOf(text: string): number {
  let hash = 2_166_136_261;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 16_777_619);
  return hash >>> 0;
}
