import type { NodeId } from "../base/ids.ts";
import { VOTERS_MAX } from "../base/limits.ts";
import type { LayoutMember } from "./layout.ts";
import { Board } from "./placement-board.ts";
import { storageMachines } from "./placement-machines.ts";
import { shapeOf } from "./placement-shape.ts";

/**
 * Chooses the voters, which decide the next layout: one storage member on each of the largest odd number of machines up
 * to VOTERS_MAX, spread over regions and zones. Keeps current voters where possible and adds others in id order. Sorted
 * by id.
 */
export function chooseVoters(
  members: readonly LayoutMember[],
  present: readonly NodeId[],
): readonly NodeId[] {
  const most = Math.min(VOTERS_MAX, storageMachines(members).length);
  const shape = shapeOf(members, { n: most % 2 === 1 ? most : Math.max(0, most - 1) });
  // Treat the voters as the owners of a single partition. Taking members that fit, in any order, yields a full and
  // evenly spread set (placement-board.ts).
  const board = new Board(shape, 1);
  const chosen: NodeId[] = [];
  const take = (mayStay: (id: NodeId) => boolean) => {
    for (const [node, machine] of shape.machines.entries()) {
      const voter = machine.members.find(({ id }) => mayStay(id));
      if (voter === undefined || board.owns(0, node) || !board.fits(0, node)) continue;
      board.place(0, node);
      chosen.push(voter.id);
    }
  };

  take((id) => present.includes(id));
  take(() => true);
  return chosen.sort();
}
