/** The rule for prefixes that select keys to delete or restore, or that keep one owner's keys from another's. */

/** Accents, vowel signs and joiners belong to the letter before them. */
const ENDS_INSIDE_WORD = /[\p{L}\p{N}][\p{M}\p{Cf}]*$/u;

/**
 * True if `prefix` ends in a letter or digit of any script, and so also selects longer names: `user:4` selects
 * `user:42:cart`. Any other last character counts as a separator. Keys are text, so no prefix ends inside a character.
 */
export function isPartialPrefix(prefix: string): boolean {
  return ENDS_INSIDE_WORD.test(prefix);
}
