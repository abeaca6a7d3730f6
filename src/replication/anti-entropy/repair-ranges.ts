/** The last phase of an anti-entropy round: compares the rows of differing ranges and exchanges their records. */
import type { Key } from "../../core/base/key.ts";
import { ANTI_ENTROPY_LIST_ROWS_MAX, ANTI_ENTROPY_WHOLE_ROWS_MAX } from "../../core/base/limits.ts";
import { keyOf } from "../replica/rows.ts";
import { allEnded } from "../transfer/all-ended.ts";
import { exchangeRecords, type Peer } from "../transfer/exchange-records.ts";
import {
  decodeRowsResponse,
  encodeRows,
  type PositionRange,
  type RowsItem,
  TREE_ROWS,
} from "./exchange-messages.ts";
import type { RoundParts } from "./round-parts.ts";
import {
  ALL_PARTS,
  bitsOf,
  hasParts,
  partSums,
  type RangeRow,
  rangePart,
  rowsToCompare,
  shortDigests,
} from "./tree-ranges.ts";

const RANGES_PER_MESSAGE = 16;
/** Concurrent tasks, each with one comparison and its exchange in flight. Hides round trips and commits. */
const MESSAGES_AT_ONCE = 4;

export interface RangeRepair {
  readonly parts: RoundParts;
  readonly peer: Peer;
  readonly policy: string;
  /** True once the peer's disk is full. The rows that it lacks are then not even read. */
  readonly isFull: () => boolean;
}

/** Splits large ranges until they are short or equal, and repairs them. Returns the records transferred. */
export async function repairRanges(
  repair: RangeRepair,
  ranges: readonly PositionRange[],
): Promise<number> {
  const left = [...ranges].reverse();
  let rows = 0;
  let hasFailed = false;
  const task = async (): Promise<void> => {
    while (left.length > 0) {
      const chunk = left.splice(-RANGES_PER_MESSAGE).reverse();
      try {
        const done = await repairSome(repair, chunk);
        rows += done.rows;
        left.push(...done.left);
      } catch (error) {
        // The other tasks stop after their current message.
        hasFailed = true;
        throw error;
      }
      if (hasFailed) return;
    }
  };
  await allEnded(Array.from({ length: MESSAGES_AT_ONCE }, task));
  return rows;
}

async function repairSome(
  { parts, peer, policy, isFull }: RangeRepair,
  chunk: readonly PositionRange[],
): Promise<{ readonly rows: number; readonly left: readonly PositionRange[] }> {
  const { r, trees } = parts;
  const items: RowsItem[] = [];
  const rowsOf: RangeRow[][] = [];
  const asked: PositionRange[] = [];
  const left: PositionRange[] = [];
  for (const range of chunk) {
    const rows = await rowsToCompare(r, trees, policy, range, { rows: 0 });
    if (rows === null) {
      left.push(...partsOf(range, ALL_PARTS));
      continue;
    }
    asked.push(range);
    rowsOf.push(rows);
    const isWithinLeaf = range.bits >= (trees.shape?.leafPositionBits ?? 0);
    const listMax = isWithinLeaf ? ANTI_ENTROPY_LIST_ROWS_MAX : ANTI_ENTROPY_WHOLE_ROWS_MAX;
    items.push(itemOf(range, rows, listMax));
  }
  if (items.length === 0) return { rows: 0, left };
  const response = await peer.ask(TREE_ROWS, encodeRows(peer.head, policy, items));
  const answered = decodeRowsResponse(r.env.hasher, response, items);
  left.push(...asked.slice(answered.length));
  const push: Key[] = [];
  const pull: Key[] = [];
  answered.forEach((found, i) => {
    if (found.kind === "sums") {
      left.push(...partsOf(asked[i] as PositionRange, found.mask));
      return;
    }
    pull.push(...found.extra);
    for (const at of found.missing) {
      const row = rowsOf[i]?.[at];
      const key = row === undefined ? null : keyOf(r, row.namespace, row.keyBytes);
      if (key !== null) push.push(key);
    }
  });
  return { rows: await exchangeRecords(parts, peer, pull, isFull() ? [] : push), left };
}

function partsOf(range: PositionRange, mask: number): PositionRange[] {
  return bitsOf(mask).map((part) => rangePart(range, part));
}

function itemOf(range: PositionRange, rows: readonly RangeRow[], listMax: number): RowsItem {
  const isShort = rows.length <= listMax;
  if (isShort || !hasParts(range)) {
    return { ...range, kind: "rows", digests: shortDigests(rows.map((row) => row.digest)) };
  }
  return { ...range, kind: "sums", digests: partSums(range, rows) };
}
