/**
 * The stripe rule: which of a machine's members a partition belongs to. It depends on the partition and on the
 * machine's stripes alone, so machines with the same stripes agree, whatever their histories are.
 *
 * The rule is built one stripe at a time. Stripe 0 begins with every partition, and each further stripe takes an equal
 * part from those before it. So N stripes have equal shares, and adding or removing the highest moves only its own
 * partitions, where `p mod N` would move most of them.
 *
 * A stripe takes one partition from each run of the giver's, at a hashed offset. The runs spread a stripe evenly over
 * every arc of the ring. The hash keeps it unrelated to the bit-reversed order in which machines give up partitions.
 */
import { BoundedMap } from "../collections/bounded-map.ts";
import { mix32 } from "./ring.ts";

/** A cluster has few distinct sets of stripes. A table takes 32 KiB at most. */
const TABLES_MAX = 64;
const tables = new BoundedMap<string, Uint16Array>(TABLES_MAX);

/**
 * For each partition, the index in `stripes` of the stripe that it belongs to. The caller must not change the table.
 * REQUIRES: `stripes` is ascending, and not empty.
 */
export function stripeTable(stripes: readonly number[], partitions: number): Uint16Array {
  const key = `${partitions} ${stripes.join()}`;
  const known = tables.get(key);
  if (known !== undefined) return known;
  const table = buildTable(stripes, partitions);
  tables.set(key, table);
  return table;
}

/**
 * To allow for holes, each partition ranks all stripes, and belongs to the first that is present. A stripe enters the
 * ranking at the top if it takes the partition, and otherwise at a hashed place below. So a missing stripe's partitions
 * spread over all others, and nothing else moves. Only the rank of the first present stripe needs to be tracked.
 */
function buildTable(stripes: readonly number[], partitions: number): Uint16Array {
  const table = new Uint16Array(partitions);
  const ranks = new Uint16Array(partitions);
  const held: number[][] = [];
  for (let stripe = 0; stripe <= (stripes.at(-1) ?? 0); stripe++) {
    const taken = stripe === 0 ? [...table.keys()] : takeFrom(held, partitions);
    held.push(taken);
    const index = stripes.indexOf(stripe);
    let next = 0;
    for (let partition = 0; partition < partitions; partition++) {
      const isTaken = taken[next] === partition;
      if (isTaken) next++;
      const rank = isTaken ? 0 : 1 + (hash(partition, stripe) % stripe);
      const best = ranks[partition] as number;
      if (rank > best) continue;
      ranks[partition] = index < 0 ? best + 1 : rank;
      if (index >= 0) table[partition] = index;
    }
  }
  return table;
}

/** Removes the next stripe's partitions from the lists of the stripes before it. All lists are ascending. */
function takeFrom(held: readonly number[][], partitions: number): number[] {
  const count = held.length + 1;
  const taken: number[] = [];
  for (const [giver, own] of held.entries()) {
    const share = Math.floor(partitions / count) + (giver < partitions % count ? 1 : 0);
    const runs = own.length - share;
    // From the end, so that a removal does not shift the runs that are still to come.
    for (let run = runs - 1, length = own.length; run >= 0; run--) {
      const start = Math.floor((run * length) / runs);
      const end = Math.floor(((run + 1) * length) / runs);
      const offset = hash(own[start] as number, -count) % (end - start);
      taken.push(...own.splice(start + offset, 1));
    }
  }
  return taken.sort((a, b) => a - b);
}

function hash(partition: number, salt: number): number {
  return mix32(mix32(partition + 1) ^ salt);
}
