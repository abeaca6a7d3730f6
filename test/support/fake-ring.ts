/** A ring with scripted responses, which records the requests that it gets. */
import type {
  CopyRateOutcome,
  OrderOutcome,
  PlanOutcome,
  RebalanceControl,
  RebalanceOrder,
  RebalancePlan,
  RebalanceView,
} from "../../src/cluster/rebalance/control.ts";
import { type NodeId, parseNodeId } from "../../src/core/base/ids.ts";
import type { AddressedNode, NamedNode } from "../../src/core/text/node-names.ts";

const A = parseNodeId("0".repeat(31).concat("a"));
const B = parseNodeId("0".repeat(31).concat("b"));

export const SETTLED: RebalanceView = {
  layoutVersion: 3,
  state: "settled",
  progress: 1,
  unitsLeft: 0,
  unitsAtFirst: 0,
  unitsInWave: 0,
  bytesLeft: 0,
  rowsToHandOff: 0,
  stalls: [],
  stalledMs: 0,
  waits: null,
  lastAct: null,
  newcomers: [],
  members: [A, B].map((id, index) => ({
    peerUrl: `http://10.0.0.${index + 1}:7071`,
    id,
    url: index === 0 ? "http://eu.test" : "http://us.test",
    role: "stays" as const,
    units: 32,
    unitsToCopy: 0,
    unitsCopied: 0,
    keysCopied: 0,
    bytesCopied: 0,
    bytesPerSecond: 0,
    leftOvers: 0,
    isHeard: true,
  })),
  copyBytesPerSecond: 8 * 1024 * 1024,
};

export const PLAN: RebalancePlan = {
  id: "3f9a0c1b",
  layoutVersion: 3,
  policies: [],
  members: [A, B].map((id, index) => ({
    peerUrl: `http://10.0.0.${index + 1}:7071`,
    id,
    url: index === 0 ? "http://eu.test" : "http://us.test",
    region: index === 0 ? "eu" : "us",
    zone: "z1",
    weight: 1,
    change: index === 0 ? null : ("leaves" as const),
    unitsBefore: 16,
    unitsAfter: index === 0 ? 32 : 0,
    bytesBefore: 1_048_576,
    bytesAfter: index === 0 ? 2_097_152 : 0,
  })),
  moves: [{ from: B, to: A, units: 16, bytes: 1_048_576 }],
  units: 16,
  bytes: 1_048_576,
  waves: 1,
  warnings: [],
};

export class FakeRing implements RebalanceControl {
  readonly asked: unknown[][] = [];
  /** Used in order. The last one repeats. */
  views: RebalanceView[] = [SETTLED];
  planned: PlanOutcome = { status: "planned", plan: PLAN };
  ordered: OrderOutcome = { status: "ordered", layoutVersion: 4 };
  missed: readonly AddressedNode[] = [];

  gone: NamedNode[] = [];

  departed(): readonly NamedNode[] {
    return this.gone;
  }

  view(): Promise<RebalanceView> {
    const next = this.views.length > 1 ? this.views.shift() : this.views[0];
    return Promise.resolve(next ?? SETTLED);
  }

  plan(order: RebalanceOrder): Promise<PlanOutcome> {
    this.asked.push(["plan", order]);
    return Promise.resolve(this.planned);
  }

  order(order: RebalanceOrder, planId: string | null): Promise<OrderOutcome> {
    this.asked.push(["order", order, planId]);
    return Promise.resolve(this.ordered);
  }

  abort(): Promise<OrderOutcome> {
    this.asked.push(["abort"]);
    return Promise.resolve(this.ordered);
  }

  force(lost: readonly NodeId[]): Promise<OrderOutcome> {
    this.asked.push(["force", lost]);
    return Promise.resolve(this.ordered);
  }

  setCopyRate(bytesPerSecond: number): Promise<CopyRateOutcome> {
    this.asked.push(["setCopyRate", bytesPerSecond]);
    const { ordered, missed } = this;
    return Promise.resolve(ordered.status === "ordered" ? { ...ordered, missed } : ordered);
  }
}
