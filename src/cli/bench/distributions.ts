/** The key distributions of YCSB (Cooper et al., "Benchmarking Cloud Serving Systems with YCSB", 2010, section 5.3). */
import type { Random } from "../../env/random.ts";

/** YCSB's skew. */
const THETA = 0.99;
/** YCSB draws a scrambled rank from this many, whatever the number of records. */
const SCRAMBLED_RANKS = 10_000_000_000;
/** The sum of 1 / i^THETA over those ranks, which would take minutes to compute. */
const SCRAMBLED_ZETA = 26.469028201783;
const ZETA_OF_TWO = 1 + 0.5 ** THETA;

/**
 * Ranks from 0 to `count` - 1, where rank r has a probability proportional to 1 / (r + 1)^THETA. The method is from
 * Gray et al., "Quickly Generating Billion-Record Synthetic Databases", 1994, section 3.2.
 */
function zipfianRank(random: Random, count: number, zeta: number): number {
  const uniform = random.below(2 ** 32) / 2 ** 32;
  if (uniform * zeta < 1) return 0;
  if (uniform * zeta < ZETA_OF_TWO) return 1;
  const eta = (1 - (2 / count) ** (1 - THETA)) / (1 - ZETA_OF_TWO / zeta);
  const rank = Math.floor(count * (eta * uniform - eta + 1) ** (1 / (1 - THETA)));
  return Math.min(rank, count - 1);
}

/** FNV-1a of the number's eight bytes, lowest first. */
export function hashOf(number: number): bigint {
  let hash = 0xcbf29ce484222325n;
  for (let shift = 0n; shift < 64n; shift += 8n) {
    hash = BigInt.asUintN(64, (hash ^ ((BigInt(number) >> shift) & 0xffn)) * 0x100000001b3n);
  }
  return hash;
}

/** Chooses one of `count` records, which are numbered in the order of their insertion. `count` never shrinks. */
export type Distribution = (count: number) => number;

/** A few records are popular, and they are scattered among the others. */
export function scrambledZipfian(random: Random): Distribution {
  return (count) =>
    Number(hashOf(zipfianRank(random, SCRAMBLED_RANKS, SCRAMBLED_ZETA)) % BigInt(count));
}

/** Zipfian by age: the newest record is the most popular. */
export function latest(random: Random): Distribution {
  let summed = 0;
  let zeta = 0;
  return (count) => {
    while (summed < count) zeta += 1 / (++summed) ** THETA;
    return count - 1 - zipfianRank(random, count, zeta);
  };
}
