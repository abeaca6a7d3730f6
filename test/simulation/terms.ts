/** The consistencies and conflict policies that clients ask for. */
import type { SeededRandom } from "./seeded-random.ts";

/** Duplicated on purpose: the checkers must not share the formula that they check. */
export function majority(owners: number): number {
  return (owners - (owners % 2)) / 2 + 1;
}

/** The quorum size that a request's query asks for. */
export function neededOf(query: string, owners: number): number {
  const [, count] = /(?:^|&)[rw]=(\d+)/.exec(query) ?? [];
  if (count !== undefined) return Math.min(Number(count), owners);
  if (query.includes("consistency=all")) return owners;
  return /consistency=(one|local-quorum)/.test(query) ? 1 : majority(owners);
}

export interface Terms {
  /** Such as `consistency=all`. */
  readonly query: string;
  /** The quorum size. */
  readonly needed: number;
  /** Only owners count. */
  readonly strict: boolean;
}

export const STRICT_READ = "consistency=quorum&sloppy=false";

/** `isStrict` is the namespace's setting. */
function termsOf(parts: readonly string[], needed: number, isStrict: boolean): Terms {
  const query = parts.filter((part) => part !== "").join("&");
  const strict =
    isStrict || /consistency=(all|each-quorum)/.test(query) || query.includes("sloppy=false");
  return { query, needed, strict };
}

export function defaultTerms(owners: number, isStrict: boolean): Terms {
  return termsOf([], majority(owners), isStrict);
}

export function termsAtOne(isStrict: boolean): Terms {
  return termsOf(["consistency=one"], 1, isStrict);
}

export function writeTerms(random: SeededRandom, owners: number, isStrict: boolean): Terms {
  const count = random.integer(1, owners);
  const [asked, needed] = random.pick<readonly [string, number]>([
    ["", majority(owners)],
    ["", majority(owners)],
    ["", majority(owners)],
    ["consistency=quorum", majority(owners)],
    ["consistency=one", 1],
    ["consistency=local-quorum", 1],
    ["consistency=each-quorum", majority(owners)],
    ["consistency=all", owners],
    [`w=${count}`, count],
  ]);
  const mayBeStrict = !asked.includes("each") && !asked.includes("all");
  const strict = mayBeStrict && random.chance(0.2) ? "sloppy=false" : "";
  return termsOf([asked, strict], needed, isStrict);
}

export function readTerms(random: SeededRandom, owners: number, isStrict: boolean): Terms {
  const count = random.integer(1, owners);
  const [asked, needed] = random.pick<readonly [string, number]>([
    ["", majority(owners)],
    ["", majority(owners)],
    [STRICT_READ, majority(owners)],
    ["consistency=one", 1],
    ["consistency=local-quorum", 1],
    ["consistency=each-quorum", majority(owners)],
    ["consistency=all", owners],
    [`r=${count}`, count],
  ]);
  const conflict = random.pick([
    "",
    "conflict=siblings",
    "conflict=siblings",
    "conflict=latest",
    "conflict=majority",
  ]);
  return termsOf([asked, conflict], needed, isStrict);
}
