import { expect, test } from "bun:test";
import {
  type Distribution,
  hashOf,
  latest,
  scrambledZipfian,
} from "../../../../src/cli/bench/distributions.ts";
import { SeededRandom } from "../../../simulation/seeded-random.ts";

const DRAWS = 30_000;

/** The share of the draws that each record gets. */
function sharesOf(choose: Distribution, count: number): number[] {
  const shares = new Array<number>(count).fill(0);
  for (let i = 0; i < DRAWS; i++) {
    const record = choose(count);
    shares[record] = (shares[record] ?? Number.NaN) + 1 / DRAWS;
  }
  expect(Object.keys(shares).length).toBe(count);
  return shares;
}

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);
const zeta = (count: number): number =>
  sum(Array.from({ length: count }, (_, i) => (i + 1) ** -0.99));

test("the hash is 64-bit FNV-1a", () => {
  expect(hashOf(0)).toBe(0xa8c7f832281a39c5n);
});

test("zipfian gives the two most popular records the shares that YCSB does, and scatters them", () => {
  const shares = sharesOf(scrambledZipfian(new SeededRandom(1)), 10_000);
  const [first = 0, second = 0] = shares.toSorted((a, b) => b - a);
  expect(first).toBeCloseTo(0.038, 2);
  expect(second).toBeCloseTo(0.019, 2);
  expect(Math.abs(shares.indexOf(first) - shares.indexOf(second))).toBeGreaterThan(100);
  expect(shares.filter((share) => share > 0).length).toBeGreaterThan(8_000);
});

test("latest follows Zipf's law from the newest record, also after inserts", () => {
  const choose = latest(new SeededRandom(2));
  for (const count of [50, 5_000]) {
    const byAge = sharesOf(choose, count).reverse();
    expect(byAge[0]).toBeCloseTo(1 / zeta(count), 2);
    expect(byAge[1]).toBeCloseTo(2 ** -0.99 / zeta(count), 2);
    // The method approximates the later ranks.
    expect(sum(byAge.slice(0, count / 5))).toBeCloseTo(zeta(count / 5) / zeta(count), 1);
  }
});

test.each([1, 2, 3])("with %d records, every draw is one of them", (count) => {
  for (const make of [latest, scrambledZipfian]) {
    const choose = make(new SeededRandom(3));
    const drawn = new Set(Array.from({ length: 500 }, () => choose(count)));
    expect([...drawn].sort()).toEqual([0, 1, 2].slice(0, count));
  }
});
