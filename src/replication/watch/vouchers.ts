/** Which pages of a state count as the responses to a confirmed read would (rule 30 of docs/internals/watch.md). */
import type { NodeId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { ChangesPage } from "./changes-message.ts";

/**
 * The sources whose rows count as acks do (rule 6): each has vouched for its page, and no other knows a newer
 * generation of its database. REQUIRES: the pages were asked for under this layout.
 */
export function vouchersOf(
  layout: ActiveLayout,
  pages: ReadonlyMap<NodeId, ChangesPage>,
): ReadonlySet<NodeId> {
  const lists = [...pages.values()].flatMap(({ generations }) =>
    generations ? [generations] : [],
  );
  const vouchers = new Set<NodeId>();
  for (const [at, { id }] of layout.document.members.entries()) {
    const own = pages.get(id)?.generations?.[at];
    if (own !== undefined && lists.every((list) => (list[at] ?? 0) <= own)) vouchers.add(id);
  }
  return vouchers;
}
