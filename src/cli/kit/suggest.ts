/** Suggests a correction for a mistyped command, flag or value. */
import { editDistance } from "../../core/text/edit-distance.ts";

/** Returns `. Did you mean X?` for a close candidate, or the empty string. `show` formats the candidate. */
export function didYouMean(
  given: string,
  candidates: readonly string[],
  show: (candidate: string) => string = (candidate) => candidate,
): string {
  const meant = closest(given, candidates);
  return meant === undefined ? "" : `. Did you mean ${show(meant)}?`;
}

function closest(given: string, candidates: readonly string[]): string | undefined {
  // A unique prefix, such as `--timeout` for `--timeout-ms`.
  const longer = candidates.filter((each) => given.length >= 3 && each.startsWith(given));
  if (longer.length === 1) return longer[0];
  let best: string | undefined;
  // Allow one typo in up to five characters, and another for every three more.
  let bestDistance = Math.max(1, Math.floor(given.length / 3)) + 1;
  for (const candidate of candidates) {
    const distance = editDistance(given.toLowerCase(), candidate.toLowerCase());
    if (distance < bestDistance && distance < candidate.length) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}
