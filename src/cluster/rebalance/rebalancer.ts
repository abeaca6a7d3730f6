/** Wires up rebalancing: the driver, operators' orders, and the peer message `ring`. */
import type { Admission } from "../layout/admission.ts";
import type { ClusterConfig } from "../layout/cluster-options.ts";
import type { AdoptedLayout } from "../layout/layout-store.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import type { MessageContext, WireFields } from "../peers/peer-channel.ts";
import { readInt } from "../peers/wire-read.ts";
import { RebalanceDecisions, type RebalanceDecisionsParts } from "./decisions.ts";
import { RebalanceDriver, type RebalanceDriverParts } from "./driver.ts";
import { LayoutNotice } from "./layout-notice.ts";
import { RebalanceMonitor, type RebalanceMonitorParts } from "./monitor.ts";
import { RebalanceOrders } from "./orders.ts";
import { REBALANCE_ACTS } from "./proposal.ts";
import { RebalanceTracker } from "./tracker.ts";

export interface RebalanceParts
  extends Omit<RebalanceDecisionsParts, "notice">,
    Pick<RebalanceDriverParts, "takeSettings">,
    Omit<RebalanceMonitorParts, "awayMs" | "tracker"> {
  readonly config: ClusterConfig;
  readonly admission: Admission;
  readonly own: () => MemberEntry;
  readonly announce: (adopted: AdoptedLayout) => void;
}

export class Rebalancer {
  readonly driver: RebalanceDriver;
  readonly orders: RebalanceOrders;
  readonly notice: LayoutNotice;
  readonly #decisions: RebalanceDecisions;
  readonly #monitor: RebalanceMonitor;

  constructor(parts: RebalanceParts) {
    const { rebalanceAwayMs: awayMs, roundShardsMax } = parts.config;
    const tracker = new RebalanceTracker(parts.env);
    const monitor = new RebalanceMonitor({ ...parts, awayMs, tracker });
    const driver = new RebalanceDriver({ ...parts, monitor, tracker, roundShardsMax });
    this.notice = new LayoutNotice(parts);
    const decided = new RebalanceDecisions({ ...parts, notice: this.notice });
    this.#monitor = monitor;
    this.#decisions = decided;
    this.driver = driver;
    this.orders = new RebalanceOrders({
      ...parts,
      awayMs,
      monitor,
      tracker,
      driver,
      decided,
      roundShardsMax,
    });
  }

  /** Handles `ring`: a report request, a layout notice, a new copy rate or a proposal. @throws PeerError */
  respond(fields: WireFields, context: MessageContext): WireFields | Promise<WireFields> {
    switch (readInt(fields, 0, "ring.act", 0, REBALANCE_ACTS.notice)) {
      case REBALANCE_ACTS.report:
        return this.#monitor.respond();
      case REBALANCE_ACTS.notice:
        return this.notice.respond(fields);
      case REBALANCE_ACTS.copyRate:
        return this.#monitor.setCopyRate(fields);
      default:
        return this.#decisions.respond(fields, context);
    }
  }
}
