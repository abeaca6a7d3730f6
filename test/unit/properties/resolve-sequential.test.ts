/**
 * Exhaustive: two blind writes, the second begun after the first was acknowledged, through every coordinator and with
 * every set of owners reached; then every possible read. A vote by numbers alone answered the older of the two in 6 of 54
 * reads at 3/2/2 and gave different answers to different readers.
 */
import { describe, expect, test } from "bun:test";
import { resolve } from "../../../src/core/records/conflict.ts";
import { EMPTY_RECORD, mergeRecords, putSibling } from "../../../src/core/records/record.ts";
import type { CausalRecord, Sibling } from "../../../src/core/records/version.ts";
import { dotOf, siblingOf, tombstoneOf } from "../../support/arbitraries.ts";

function subsets<T>(all: readonly T[], size: number): T[][] {
  if (size === 0) return [[]];
  const [head, ...tail] = all;
  if (head === undefined) return [];
  return [...subsets(tail, size - 1).map((rest) => [head, ...rest]), ...subsets(tail, size)];
}

type Replicas = (CausalRecord | null)[];

/** A blind put at `coordinator` that reaches `reached`. As in production, it sends its record, not the raw put. */
function write(
  replicas: Replicas,
  coordinator: number,
  reached: number[],
  sibling: Sibling,
): Replicas {
  const record = putSibling(replicas[coordinator] ?? null, null, sibling);
  return replicas.map((held, i) =>
    reached.includes(i) ? mergeRecords(held ?? EMPTY_RECORD, record) : held,
  );
}

function responseOf(replicas: Replicas, asked: number[]): readonly Sibling[] {
  const responses = asked.map((i) => replicas[i] ?? null);
  const record = responses.reduce<CausalRecord>(
    (merged, response) => mergeRecords(merged, response ?? EMPTY_RECORD),
    EMPTY_RECORD,
  );
  return resolve({ record, responses, owners: replicas.length, policy: "majority", nowMs: 0 })
    .chosen;
}

interface Figures {
  readonly n: number;
  readonly w: number;
  readonly r: number;
  readonly second: "put" | "delete";
  readonly sloppy: boolean;
}

/** Calls `visit` with the answer of each read of each schedule, and what the two writes were. */
function everyRead(
  { n, w, r, second, sloppy }: Figures,
  visit: (chosen: readonly Sibling[], v2: Sibling) => void,
): void {
  const ids = Array.from({ length: n }, (_, i) => i);
  const changes = { sloppy, writeQuorum: w };
  for (const reached1 of subsets(ids, w)) {
    for (const coordinator1 of reached1) {
      const v1 = siblingOf(dotOf(coordinator1 + 1, 0, 1), { ...changes, stamp: 100 });
      const afterFirst = write(new Array(n).fill(null), coordinator1, reached1, v1);
      for (const reached2 of subsets(ids, w)) {
        for (const coordinator2 of reached2) {
          const make = second === "put" ? siblingOf : tombstoneOf;
          const v2 = make(dotOf(coordinator2 + 1, 1, 1), { ...changes, stamp: 101 });
          const replicas = write(afterFirst, coordinator2, reached2, v2);
          for (const asked of subsets(ids, r)) visit(responseOf(replicas, asked), v2);
        }
      }
    }
  }
}

describe("majority after two sequential acknowledged writes", () => {
  for (const [n, w, r] of [
    [1, 1, 1],
    [2, 2, 1],
    [3, 2, 2],
    [3, 3, 1],
    [3, 2, 3],
    [3, 1, 3],
    [4, 3, 2],
    [5, 3, 3],
  ] as const) {
    for (const second of ["put", "delete"] as const) {
      for (const sloppy of [false, true]) {
        test(`every read at ${n}/${w}/${r} answers the second, a ${second}, sloppy=${sloppy}`, () => {
          let reads = 0;
          let wrong = 0;
          everyRead({ n, w, r, second, sloppy }, (chosen, v2) => {
            reads++;
            const right =
              second === "put" ? chosen.length === 1 && chosen[0] === v2 : chosen.length === 0;
            if (!right) wrong++;
          });
          expect(reads).toBeGreaterThan(0);
          expect(wrong).toBe(0);
        });
      }
    }
  }
});

test("a second write that provably failed does not hide the acknowledged first, once all owners respond", () => {
  const ids = [0, 1, 2];
  for (const reached1 of subsets(ids, 2)) {
    const coordinator1 = reached1[0] as number;
    const v1 = siblingOf(dotOf(1, 0, 1), { sloppy: false, writeQuorum: 2, stamp: 100 });
    const afterFirst = write([null, null, null], coordinator1, reached1, v1);
    const behind = ids.find((i) => !reached1.includes(i)) as number;
    const failed = siblingOf(dotOf(2, 0, 1), { sloppy: false, writeQuorum: 2, stamp: 101 });
    const replicas = write(afterFirst, behind, [behind], failed);
    expect(responseOf(replicas, ids)).toEqual([v1]);
  }
});
