/** Finds where two texts differ, so that a change near the end of a long value is not overlooked. */

import { counted } from "./format.ts";
import { DIFFERENCE_CHARS_MAX, DIFFERENCE_CONTEXT_CHARS } from "./limits.ts";

export interface Difference {
  /** Equal text on both sides of the change, with "…" where there is more. */
  readonly lead: string;
  readonly tail: string;
  readonly removed: string;
  readonly added: string;
}

/** A lone surrogate is half of a character, which must not be cut either. */
const WORD_PART = /[\p{L}\p{N}\p{Cs}.]/u;

/** From the first to the last difference, widened to whole words and numbers. Null if the texts are equal. */
export function differenceOf(before: string, after: string): Difference | null {
  if (before === after) return null;
  const shorter = Math.min(before.length, after.length);
  let start = 0;
  while (start < shorter && before[start] === after[start]) start++;
  let rest = 0;
  while (rest < shorter - start && before.at(-1 - rest) === after.at(-1 - rest)) rest++;
  const startMin = Math.max(0, start - DIFFERENCE_CONTEXT_CHARS);
  while (start > startMin && WORD_PART.test(after.charAt(start - 1))) start--;
  const restMin = Math.max(0, rest - DIFFERENCE_CONTEXT_CHARS);
  while (rest > restMin && WORD_PART.test(after.charAt(after.length - rest))) rest--;
  const end = after.length - rest;
  const from = Math.max(0, start - DIFFERENCE_CONTEXT_CHARS);
  const to = end + DIFFERENCE_CONTEXT_CHARS;
  return {
    lead: (from > 0 ? "…" : "") + after.slice(from, start),
    tail: after.slice(end, to) + (to < after.length ? "…" : ""),
    removed: shortened(before.slice(start, before.length - rest)),
    added: shortened(after.slice(start, end)),
  };
}

function shortened(text: string): string {
  const omitted = text.length - DIFFERENCE_CHARS_MAX;
  if (omitted <= 0) return text;
  const half = DIFFERENCE_CHARS_MAX / 2;
  return `${text.slice(0, half)} [${counted(omitted, "more character")}] ${text.slice(-half)}`;
}
