/** Scans enough nodes to meet the consistency level in every shard, the nearest first. */

import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { ConsistencyLevel, QuorumGroup } from "../../core/layout/consistency.ts";
import { SqliteError } from "../../env/sqlite.ts";
import { ask } from "../messages/ask.ts";
import { SCAN, type ScanMessage, type ScanResponse } from "../messages/data-messages.ts";
import type { Needs } from "../replica/context.ts";
import type { Failure } from "../replica/requests.ts";
import { LATE } from "../replica/sweeper.ts";
import { requirementFor } from "../routing/plan.ts";
import { nearestFirst } from "../routing/route.ts";
import { scanLocal } from "./scan-local.ts";

type Deps = Needs<
  "adoptRefusal" | "channel" | "env" | "may" | "membership" | "patienceMs" | "rebuild"
> &
  Needs<"isSilent" | "region" | "self" | "store" | "sweeper">;

export interface NodeScan extends ScanResponse {
  readonly node: NodeId;
}

export type Gathered = { readonly status: "ok"; readonly scans: readonly NodeScan[] } | Failure;

export interface GatherRequest extends ScanMessage {
  readonly policy: string;
  /** All of them must be met. */
  readonly levels: readonly ConsistencyLevel[];
  readonly deadlineMs: number;
}

export function gatherScans(
  r: Deps,
  layout: ActiveLayout,
  request: GatherRequest,
): Promise<Gathered> {
  return new Promise((resolve, reject) => {
    new Gathering(r, layout, request, resolve, reject).askMore();
  });
}

/** The scans for one page. A slow node is hedged with others, as in a quorum read. */
class Gathering {
  readonly #r: Deps;
  readonly #layout: ActiveLayout;
  readonly #request: GatherRequest;
  readonly #resolve: (gathered: Gathered) => void;
  readonly #reject: (error: unknown) => void;
  readonly #cover: Cover;
  readonly #candidates: readonly NodeId[];
  readonly #scans = new Map<NodeId, NodeScan>();
  /** Asked, and not slow yet. */
  readonly #expected = new Set<NodeId>();
  /** Slow or failed. */
  readonly #givenUp = new Set<NodeId>();
  #open = 0;
  #ended = false;

  constructor(
    r: Deps,
    layout: ActiveLayout,
    request: GatherRequest,
    resolve: (gathered: Gathered) => void,
    reject: (error: unknown) => void,
  ) {
    this.#r = r;
    this.#layout = layout;
    this.#request = request;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#cover = new Cover(quorumsOf(r, layout, request));
    const storage = layout.document.members.filter((member) => member.role === "storage");
    this.#candidates = nearestFirst(
      r,
      layout,
      storage.map((member) => member.id),
    );
  }

  /** Asks the nodes that are still needed. Ends when all shards are covered, or no node is left to ask. */
  askMore(): void {
    if (this.#ended) return;
    if (this.#cover.missing(new Set(this.#scans.keys())) === 0) {
      this.#end({ status: "ok", scans: [...this.#scans.values()] });
      return;
    }
    const counted = new Set([...this.#scans.keys(), ...this.#expected]);
    const chosen = this.#cover.choose(this.#candidates, counted, this.#givenUp);
    for (const node of chosen ?? []) this.#ask(node);
    if (this.#open === 0) this.#end(notCovered(this.#cover, this.#scans));
  }

  #ask(node: NodeId): void {
    this.#open++;
    this.#expected.add(node);
    const { clock } = this.#r.env;
    const leftMs = this.#request.deadlineMs - clock.monotonicMs();
    const patience = clock.after(this.#r.patienceMs(node, leftMs), () => {
      if (!this.#expected.delete(node)) return;
      this.#givenUp.add(node);
      this.askMore();
    });
    scanNode(this.#r, this.#layout, this.#request, node).then(
      (response) => {
        patience.cancel();
        this.#open--;
        this.#expected.delete(node);
        // A scan that may lack rows proves nothing about what is absent.
        if (response === null || response.rebuilding) this.#givenUp.add(node);
        else this.#scans.set(node, { node, ...response });
        this.askMore();
      },
      (error: unknown) => {
        patience.cancel();
        this.#ended = true;
        this.#reject(error);
      },
    );
  }

  #end(gathered: Gathered): void {
    this.#ended = true;
    this.#resolve(gathered);
  }
}

async function scanNode(
  r: Deps,
  layout: ActiveLayout,
  request: GatherRequest,
  node: NodeId,
): Promise<ScanResponse | null> {
  if (node === r.self) {
    const response = r.may.showRows ? await scanSelf(r, request) : null;
    // The shard may have moved away during the scan, and its rows with it.
    return r.membership.layout()?.moved === layout.moved ? response : null;
  }
  const timeoutMs = request.deadlineMs - r.env.clock.monotonicMs();
  if (timeoutMs <= 0) return null;
  return ask(r, node, SCAN, request, { timeoutMs, lane: "direct" });
}

/** An unreadable page on the local disk counts as a missing response, like a peer's failure. */
async function scanSelf(r: Deps, request: GatherRequest): Promise<ScanResponse | null> {
  try {
    const response = await r.sweeper.until(request.deadlineMs, scanLocal(r, request));
    return response === LATE ? null : response;
  } catch (error) {
    if (!(error instanceof SqliteError) || error.kind === "other") throw error;
    r.env.logger.warn("own-scan-failed", { error: error.message });
    return null;
  }
}

/** The quorums that strict gets at these levels would need, in all shards. */
function quorumsOf(
  r: Deps,
  layout: ActiveLayout,
  { policy, levels }: GatherRequest,
): readonly QuorumGroup[] {
  const quorums: QuorumGroup[] = [];
  for (let p = 0; p < layout.partitions; p++) {
    const { reads } = layout.owners(policy, p as PartitionId);
    for (const level of levels) {
      const required = requirementFor(r, { layout, policy }, reads, { level });
      // Only a shard without owners has no requirement, and no response can cover it.
      quorums.push(...(required.ok ? required.requirement.groups : [{ owners: [], needed: 1 }]));
    }
  }
  return quorums;
}

/** Which quorums still lack responses. */
class Cover {
  readonly #quorums: readonly QuorumGroup[];

  constructor(quorums: readonly QuorumGroup[]) {
    this.#quorums = quorums;
  }

  /** The fewest further nodes to ask, nearest first. Null when no choice covers all shards. */
  choose(
    candidates: readonly NodeId[],
    counted: Set<NodeId>,
    givenUp: ReadonlySet<NodeId>,
  ): NodeId[] | null {
    const chosen: NodeId[] = [];
    let missing = this.missing(counted);
    for (const node of candidates) {
      if (missing === 0) return chosen;
      if (counted.has(node) || givenUp.has(node)) continue;
      counted.add(node);
      const left = this.missing(counted);
      if (left === missing) {
        counted.delete(node);
        continue;
      }
      chosen.push(node);
      missing = left;
    }
    return missing === 0 ? chosen : null;
  }

  /** The number of missing responses, summed over all shards. */
  missing(nodes: ReadonlySet<NodeId>): number {
    let missing = 0;
    for (const { owners, needed } of this.#quorums) {
      let answering = 0;
      for (const owner of owners) if (nodes.has(owner)) answering++;
      missing += Math.max(0, needed - answering);
    }
    return missing;
  }
}

function notCovered(cover: Cover, scans: ReadonlyMap<NodeId, NodeScan>): Failure {
  return {
    status: "quorum-not-reached",
    acks: { primary: scans.size, fallback: 0, of: scans.size + 1 },
    needed: scans.size + (cover.missing(new Set(scans.keys())) > 0 ? 1 : 0),
    indeterminate: false,
  };
}
