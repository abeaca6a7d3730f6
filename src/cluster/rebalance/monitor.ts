/** Polls the members for their rebalance reports, and tracks how long each has been silent. */

import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import type { MemberFacts } from "../../core/rebalance/next-step.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import {
  REBALANCE_AWAY_MS,
  REBALANCE_SILENT_MS,
  VOTER_REQUEST,
} from "../members/cluster-limits.ts";
import { RING } from "./proposal.ts";
import { decodeReport, type RebalanceReport, type RebalanceReports } from "./report.ts";
import type { RebalanceTracker } from "./tracker.ts";
import type { RebalanceWorker } from "./work.ts";

export interface RebalanceMonitorParts
  extends Uses<"env" | "channel" | "self" | "layouts" | "members" | "reachability"> {
  readonly worker: RebalanceWorker;
  readonly tracker: RebalanceTracker;
  readonly mayVote: () => boolean;
  readonly awayMs: number | undefined;
  /** Free space on this node's disk; 0 if unknown. */
  readonly freeBytes: () => number;
}

export class RebalanceMonitor {
  readonly #parts: RebalanceMonitorParts;
  /** The monotonic time since which each silent member has been silent. */
  readonly #silentSinceMs = new Map<NodeId, number>();

  constructor(parts: RebalanceMonitorParts) {
    this.#parts = parts;
  }

  /** This node's own report. */
  report(): RebalanceReport {
    const { layouts, worker, mayVote, freeBytes, tracker } = this.#parts;
    const version = layouts.current()?.document.version ?? 0;
    return {
      generation: layouts.generation,
      version,
      mayVote: version > 0 && layouts.abstainsThrough <= version && mayVote(),
      work: worker.work(),
      freeBytes: freeBytes(),
      observation: tracker.observation(version),
    };
  }

  /** Handles a `ring` copy rate. */
  setCopyRate(bytesPerSecond: number): void {
    this.#parts.worker.setCopyRate(bytesPerSecond);
  }

  /** Asks all nodes in parallel. Never rejects. */
  async poll(nodes: readonly NodeId[]): Promise<RebalanceReports> {
    const reports = await Promise.all(nodes.map(async (id) => [id, await this.#ask(id)] as const));
    const nowMs = this.#parts.env.clock.monotonicMs();
    for (const [id, report] of reports) {
      if (report !== null || this.#mayBeReached(id)) this.#silentSinceMs.delete(id);
      else if (!this.#silentSinceMs.has(id)) this.#silentSinceMs.set(id, nowMs);
    }
    return new Map(reports);
  }

  /** The nodes that respond, or of which gossip has recent news. */
  async alive(nodes: readonly NodeId[]): Promise<ReadonlySet<NodeId>> {
    const reports = await this.poll(nodes);
    return new Set(nodes.filter((id) => reports.get(id) != null || this.#isAlive(id)));
  }

  /** Like `alive`, without the nodes that run but that no member reaches. Those can take no part in a rebalance. */
  async reachable(nodes: readonly NodeId[]): Promise<ReadonlySet<NodeId>> {
    const reports = await this.poll(nodes);
    return new Set(nodes.filter((id) => reports.get(id) != null || this.#mayBeReached(id)));
  }

  facts(document: LayoutDocument, reports: RebalanceReports): (node: NodeId) => MemberFacts {
    const nowMs = this.#parts.env.clock.monotonicMs();
    const awayMs = this.#parts.awayMs ?? REBALANCE_AWAY_MS;
    return (node) => {
      const report = reports.get(node) ?? null;
      const sinceMs = this.#silentSinceMs.get(node);
      // A report from another generation refers to other owners.
      const known = report?.generation === document.generation ? report : null;
      return {
        isUp: sinceMs === undefined,
        hasResponded: report !== null,
        isAway: sinceMs !== undefined && nowMs - sinceMs >= awayMs,
        version: known?.version ?? 0,
        copied: known?.work.copied ?? 0,
        emptyUnder: known?.work.holdsNothing === true ? known.version : 0,
        deliveredUnder: known?.work.deliveredUnder ?? 0,
        mayVote: known?.mayVote ?? false,
      };
    };
  }

  async #ask(node: NodeId): Promise<RebalanceReport | null> {
    const { env, self, channel, reachability } = this.#parts;
    if (node === self) return this.report();
    try {
      const question = RING.request.encode({ act: "report" });
      const response = await channel.send(node, RING, question, VOTER_REQUEST);
      reachability.note(node, true);
      return decodeReport(response);
    } catch (error) {
      reachability.note(node, false);
      env.logger.debug("ring-report-missing", { node, error: String(error) });
      return null;
    }
  }

  #mayBeReached(node: NodeId): boolean {
    return this.#isAlive(node) && this.#parts.reachability.problem(node) === null;
  }

  /**
   * Other nodes may reach a member that this one cannot. The failure detector's state is not enough, because an
   * isolated node suspects no one.
   */
  #isAlive(node: NodeId): boolean {
    const { env, members } = this.#parts;
    const member = members.get(node);
    if (member === undefined || member.state === "down") return false;
    return env.clock.monotonicMs() - member.roseMs < REBALANCE_SILENT_MS;
  }
}
