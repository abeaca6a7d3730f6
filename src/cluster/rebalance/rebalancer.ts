/** Wires up rebalancing: the driver, operators' orders, and the peer message `ring`. */

import type { ClusterConfig } from "../layout/cluster-options.ts";
import type { MessageContext } from "../peers/wire/peer-channel.ts";
import { RebalanceDecisions, type RebalanceDecisionsParts } from "./decisions.ts";
import { RebalanceDriver, type RebalanceDriverParts } from "./driver.ts";
import { LayoutNotice } from "./layout-notice.ts";
import { RebalanceMonitor, type RebalanceMonitorParts } from "./monitor.ts";
import { RebalanceOrders, type RebalanceOrdersParts } from "./orders.ts";
import type { RingRequest, RingResponse } from "./proposal.ts";
import { RebalanceTracker } from "./tracker.ts";

export interface RebalanceParts
  extends Omit<RebalanceDecisionsParts, "notice">,
    Pick<RebalanceDriverParts, "takeSettings">,
    Omit<RebalanceMonitorParts, "awayMs" | "tracker">,
    Pick<RebalanceOrdersParts, "admission" | "own" | "announce"> {
  readonly config: ClusterConfig;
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
  respond(request: RingRequest, context: MessageContext): RingResponse | Promise<RingResponse> {
    switch (request.act) {
      case "report":
        return this.#monitor.report();
      case "notice":
        this.notice.respond(request.version);
        return null;
      case "copyRate":
        this.#monitor.setCopyRate(request.bytesPerSecond);
        return null;
      default:
        return this.#decisions.respond(request, context);
    }
  }
}
