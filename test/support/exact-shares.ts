import type { Shape } from "../../src/core/layout/placement-shape.ts";
import { type Share, shareTree } from "../../src/core/layout/placement-shares.ts";

/** The shares before rounding, by node index. */
export function exactSharesOf(shape: Shape, partitions: number): Float64Array {
  const shares = new Float64Array(shape.machines.length);
  const visit = (share: Share) => {
    if (share.node >= 0) shares[share.node] = share.exact;
    share.children.forEach(visit);
  };
  visit(shareTree(shape, partitions));
  return shares;
}
