/** Words for cut links and taken addresses, which several commands show. */

import { counted } from "../../core/base/counted.ts";
import type { NodeView } from "../../program/remote/views.ts";

/** Said of a member with `isAddressTaken`. */
export const ADDRESS_TAKEN =
  "A node outside this cluster responds at its peer address. It has probably started on an empty directory, and formed a second cluster";

/** Names a node by its peer address, since nodes may share a client address. */
export function nameOf({ id, peerUrl }: NodeView): string {
  return peerUrl === "" ? id.slice(0, 8) : `${id.slice(0, 8)} (${peerUrl})`;
}

/** The members that `node` names as cut off from it. */
export function cutPeers(node: NodeView, nodes: readonly NodeView[]): NodeView[] {
  return (node.links?.cut ?? []).flatMap((id) => nodes.find((each) => each.id === id) ?? []);
}

/** Whether small packets from `node` do reach the peer, and only large ones are lost. */
export function dropsLarge(node: NodeView, peer: NodeView): boolean {
  return node.links?.dropsLarge?.includes(peer.id) === true;
}

/** Such as `cannot reach 809c6ac8 (http://10.0.0.2:7071)`. Null if the node reports no cut link. */
export function cutText(node: NodeView, nodes: readonly NodeView[]): string | null {
  const count = node.links?.cutCount ?? 0;
  if (count === 0) return null;
  const names = cutPeers(node, nodes).map(
    (peer) => nameOf(peer) + (dropsLarge(node, peer) ? " with large packets (MTU)" : ""),
  );
  if (names.length === 0) return `cannot reach ${counted(count, "member")}`;
  const more = count - names.length;
  return `cannot reach ${names.join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}
