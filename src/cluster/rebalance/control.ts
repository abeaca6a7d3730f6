/** The operator's interface to rebalancing. Implemented by orders.ts; faked in tests. */
import type { NodeId } from "../../core/base/ids.ts";
import type { PlacementPolicy } from "../../core/layout/layout.ts";
import type { RebalanceAct, WaitReason } from "../../core/rebalance/next-step.ts";
import type { AddressedNode, NamedNode } from "../../core/text/node-names.ts";
import type { Stall } from "./stall-causes.ts";

/** What an operator wants changed. Each list may be empty. */
export interface RebalanceOrder {
  /** Admit the waiting nodes, and apply the weights, machines, zones and regions that the members now run with. */
  readonly takeIn: boolean;
  /** Live nodes that hand off their data and then leave. */
  readonly leave: readonly NodeId[];
  /** Nodes that will never return. */
  readonly remove: readonly NodeId[];
  /** Nodes whose departure is cancelled. */
  readonly stay: readonly NodeId[];
  /** `by`, a member or a waiting node, takes over exactly the shards of `node`. */
  readonly replace: readonly { readonly node: NodeId; readonly by: NodeId }[];
  /** New replication factors and regions, by the name of an existing placement policy. */
  readonly policies: Readonly<Record<string, PlacementPolicy>>;
  /** Shards may have fewer copies afterwards than their policies ask for. */
  readonly acceptsFewerCopies: boolean;
  /**
   * Shards that lost too many owners continue with the remaining data. Writes that only the lost owners acknowledged
   * are gone. Without this flag such an order is refused, and the refusal names the shards.
   */
  readonly acceptsLoss: boolean;
}

export const NO_ORDER: RebalanceOrder = {
  takeIn: false,
  leave: [],
  remove: [],
  stay: [],
  replace: [],
  policies: {},
  acceptsFewerCopies: false,
  acceptsLoss: false,
};

/** A member before and after the change. Bytes are estimated from its reported load. */
export interface PlannedMember extends AddressedNode {
  readonly region: string;
  readonly zone: string;
  /** Absent without a label. */
  readonly machine?: string;
  /** Present if the plan changes the label of a member: the old one, or null if it had none. */
  readonly machineBefore?: string | null;
  readonly weight: number;
  /** Null if unchanged. */
  readonly change: "joins" | "leaves" | "lost" | "changes" | null;
  readonly unitsBefore: number;
  readonly unitsAfter: number;
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

export interface PlannedMove {
  /** The old owner. Null if the shard gains an owner. */
  readonly from: NodeId | null;
  /** The new owner. Null if the shard loses an owner: these bytes are freed, not copied. */
  readonly to: NodeId | null;
  readonly units: number;
  readonly bytes: number;
}

/** A placement policy that the order changes. */
export interface PlannedPolicy {
  readonly name: string;
  readonly before: PlacementPolicy;
  readonly after: PlacementPolicy;
  /** The names of the namespaces that use it. */
  readonly namespaces: readonly string[];
}

export interface RebalancePlan {
  /** Identifies the order and the layout it was planned under. `apply` refuses it if the cluster has changed since. */
  readonly id: string;
  readonly layoutVersion: number;
  readonly policies: readonly PlannedPolicy[];
  readonly members: readonly PlannedMember[];
  readonly moves: readonly PlannedMove[];
  readonly units: number;
  readonly bytes: number;
  readonly waves: number;
  /** What an operator should know before applying it, such as too little free space on a node. */
  readonly warnings: readonly string[];
}

/**
 * `unchanged`: the cluster already matches the order. `invalid`: the order is impossible. `moved-on`: the plan is
 * outdated. `unavailable`: no majority of the voters responded.
 */
export type OrderRefusal = {
  readonly status: "unchanged" | "invalid" | "moved-on" | "unavailable";
  readonly reason: string;
};

export type PlanOutcome =
  { readonly status: "planned"; readonly plan: RebalancePlan } | OrderRefusal;
export type OrderOutcome =
  { readonly status: "ordered"; readonly layoutVersion: number } | OrderRefusal;

export type CopyRateOutcome =
  | {
      readonly status: "ordered";
      readonly layoutVersion: number;
      /** Members that are down and waiting nodes that did not respond. They keep their rate. */
      readonly missed: readonly AddressedNode[];
    }
  | OrderRefusal;

/** A member's part in the running rebalance. */
export interface RebalanceMemberView extends AddressedNode {
  /** `removed` members are not listed. */
  readonly role: "stays" | "joins" | "leaves" | "lost";
  readonly units: number;
  /** In the current round. */
  readonly unitsToCopy: number;
  readonly unitsCopied: number;
  readonly keysCopied: number;
  readonly bytesCopied: number;
  readonly bytesPerSecond: number;
  /** Rows of shards that it does not own any more. */
  readonly leftOvers: number;
  /** False if it did not respond. */
  readonly isHeard: boolean;
}

export interface RebalanceView {
  readonly layoutVersion: number;
  /** `paused`: an operator stopped the rebalance. The next order resumes it. */
  readonly state: "settled" | "copying" | "switched" | "waiting" | "paused";
  /** From 0 to 1, including the handoff of leaving nodes. 1 only when it is settled. */
  readonly progress: number;
  /** Shards that do not match the target layout, including the current round's; and their initial number. */
  readonly unitsLeft: number;
  readonly unitsAtFirst: number;
  /** Shards that the current round moves. 0 if there is none. */
  readonly unitsInWave: number;
  /** Bytes that new owners still need over all remaining rounds, estimated as in a plan. */
  readonly bytesLeft: number;
  /** Rows that leaving nodes still hold. */
  readonly rowsToHandOff: number;
  /** Why it makes no progress, and for how long. Empty and 0 unless it is stalled. */
  readonly stalls: readonly Stall[];
  readonly stalledMs: number;
  readonly waits: { readonly why: WaitReason; readonly for: readonly NodeId[] } | null;
  readonly lastAct: RebalanceAct | null;
  /** Nodes waiting to join. `takenInMs` is the time until automatic admission; if it is null, see `reason`. */
  readonly newcomers: readonly (AddressedNode & {
    readonly takenInMs: number | null;
    readonly reason: string;
  })[];
  readonly members: readonly RebalanceMemberView[];
  /** The copy rate limit of each node. */
  readonly copyBytesPerSecond: number;
}

export interface RebalanceControl {
  /** The nodes that have left or were removed. An order for their departure is `unchanged`. */
  departed(): readonly NamedNode[];
  view(): Promise<RebalanceView>;
  plan(order: RebalanceOrder): Promise<PlanOutcome>;
  /** With a `planId`, refuses if the cluster has changed since that plan. With null, applies unconditionally. */
  order(order: RebalanceOrder, planId: string | null): Promise<OrderOutcome>;
  /**
   * Stops the rebalance: aborts a round that is still copying, cancels departures, and starts no round until the next
   * order. Moved shards stay where they are, joined members stay, and lost members remain lost.
   */
  abort(): Promise<OrderOutcome>;
  /**
   * Disaster recovery for when a majority of the voters is gone for good, so that nothing can be decided. This node
   * continues with its own layout and rows. `lost` lists the nodes that will never return. Call it on one node only.
   */
  force(lost: readonly NodeId[]): Promise<OrderOutcome>;
  /** Applies to all members and to the nodes that wait to join, until they restart. */
  setCopyRate(bytesPerSecond: number): Promise<CopyRateOutcome>;
}
