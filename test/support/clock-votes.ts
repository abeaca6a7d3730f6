/** The votes of clocks, as a node counts them that has heard these labels. */
import { ClockVotes } from "../../src/cluster/time/clock-votes.ts";
import { type NodeId, parseMachineId, parseNodeId } from "../../src/core/base/ids.ts";

export const SELF = parseNodeId("0".repeat(32));

type Labels = Readonly<Record<NodeId, string>>;

/** Later changes of the labels take effect. */
export function votesOf(gossiped: Labels = {}, inLayout: Labels = {}): ClockVotes {
  const lookUp = (labels: Labels) => (node: NodeId) => {
    const label = labels[node];
    return label === undefined ? undefined : parseMachineId(label);
  };
  return new ClockVotes({ self: SELF, gossiped: lookUp(gossiped), inLayout: lookUp(inLayout) });
}
