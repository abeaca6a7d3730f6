/** Asks enough nodes to meet the consistency level in every shard of a list or a count. */

import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { SqliteError } from "../../env/sqlite.ts";
import { ask } from "../messages/ask.ts";
import type { DataMessage } from "../messages/declaration.ts";
import type { Needs } from "../replica/context.ts";
import { LATE } from "../replica/deadlines.ts";
import { ownerPatienceMs } from "../replica/peer-times.ts";
import { type Cover, CoverTally, scanOrder } from "./list-cover.ts";
import type { ScanOutcome } from "./list-failure.ts";

export type GatherDeps = Needs<"adoptRefusal" | "channel" | "counters" | "env" | "may"> &
  Needs<"membership" | "peerTimes" | "region" | "self" | "deadlines">;

interface NodeResponse {
  readonly node: NodeId;
  /** The node may lack rows. */
  readonly rebuilding: boolean;
}

export interface NotCovered {
  readonly status: "not-covered";
  readonly outcomes: ReadonlyMap<NodeId, ScanOutcome>;
}

type Covered<Response> = { readonly status: "ok"; readonly responses: readonly Response[] };

export interface CoverRequest<Response> {
  readonly layout: ActiveLayout;
  readonly cover: Cover;
  /** Earlier responses that still count. */
  readonly kept: readonly Response[];
  /** These nodes are asked before all others. */
  readonly preferred?: Pick<ReadonlySet<NodeId>, "has">;
  /** Nodes that were slow or failed during this list, and are asked last. The gathering adds to them. */
  readonly avoided: Set<NodeId>;
  readonly deadlineMs: number;
  /** Added to the time after which a node counts as slow. */
  readonly extraPatienceMs?: number;
  /** Null if the node has failed. */
  ask(node: NodeId): Promise<Response | null>;
  /** The node is slow or has failed. Others may be asked next. */
  onGivenUp?(node: NodeId): void;
}

export function gatherCover<Response extends NodeResponse>(
  r: GatherDeps,
  request: CoverRequest<Response>,
): Promise<Covered<Response> | NotCovered> {
  return new Promise((resolve, reject) => {
    new Gathering(r, request, resolve, reject).askMore();
  });
}

/** One set of concurrent requests. A slow node is hedged with others, as in a quorum read. */
class Gathering<Response extends NodeResponse> {
  readonly #r: GatherDeps;
  readonly #request: CoverRequest<Response>;
  readonly #resolve: (gathered: Covered<Response> | NotCovered) => void;
  readonly #reject: (error: unknown) => void;
  readonly #candidates: readonly NodeId[];
  readonly #responses: Response[] = [];
  /** Has every node that was asked. */
  readonly #outcomes = new Map<NodeId, ScanOutcome>();
  readonly #responded: CoverTally;
  /** Has responded, or was asked and is not slow yet. */
  readonly #expected: CoverTally;
  #open = 0;
  #ended = false;

  constructor(
    r: GatherDeps,
    request: CoverRequest<Response>,
    resolve: (gathered: Covered<Response> | NotCovered) => void,
    reject: (error: unknown) => void,
  ) {
    const { layout, cover, kept, preferred, avoided } = request;
    this.#r = r;
    this.#request = request;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#responded = new CoverTally(cover);
    this.#expected = new CoverTally(cover);
    for (const response of kept) this.#accept(response);
    const order = scanOrder(r, layout, cover, avoided);
    this.#candidates = [...order.filter((node) => preferred?.has(node)), ...order];
  }

  /**
   * Asks the nodes that are still needed. Ends when all shards are covered, or no node is left to ask. It asks even
   * when some shard cannot be covered any more, so that the failure can say which shards and nodes are affected.
   */
  askMore(): void {
    if (this.#ended) return;
    if (this.#responded.isCovered) {
      this.#end({ status: "ok", responses: this.#responses });
      return;
    }
    for (const node of this.#candidates) {
      if (this.#expected.isCovered) break;
      if (!this.#outcomes.has(node) && this.#expected.needs(node)) this.#ask(node);
    }
    if (this.#open === 0) this.#end({ status: "not-covered", outcomes: this.#outcomes });
  }

  #ask(node: NodeId): void {
    const { deadlineMs, extraPatienceMs = 0 } = this.#request;
    const { env, peerTimes } = this.#r;
    this.#open++;
    this.#outcomes.set(node, "no-response");
    this.#expected.add(node);
    const leftMs = deadlineMs - env.clock.monotonicMs();
    const patienceMs =
      ownerPatienceMs(peerTimes, node, leftMs) + Math.min(extraPatienceMs, Math.max(0, leftMs / 8));
    const patience = env.clock.after(patienceMs, () => {
      this.#giveUp(node);
      this.askMore();
    });
    this.#request.ask(node).then(
      (response) => {
        patience.cancel();
        this.#open--;
        // The list is already merging the responses, so a late one would be out of step.
        if (this.#ended) return;
        if (response?.rebuilding === true) this.#outcomes.set(node, "rebuilding");
        // A node that may lack rows proves nothing about what is absent.
        if (response === null || response.rebuilding) this.#giveUp(node);
        else this.#accept(response);
        this.askMore();
      },
      (error: unknown) => {
        patience.cancel();
        this.#ended = true;
        this.#reject(error);
      },
    );
  }

  #accept(response: Response): void {
    this.#responses.push(response);
    this.#outcomes.set(response.node, "ok");
    this.#responded.add(response.node);
    this.#expected.add(response.node);
  }

  #giveUp(node: NodeId): void {
    this.#expected.delete(node);
    this.#request.avoided.add(node);
    this.#request.onGivenUp?.(node);
  }

  #end(gathered: Covered<Response> | NotCovered): void {
    this.#ended = true;
    this.#resolve(gathered);
  }
}

export interface OwnerRequest<Request, Response, Asked> {
  readonly layout: ActiveLayout;
  readonly deadlineMs: number;
  readonly message: DataMessage<Request, Response, Asked>;
  readonly request: NoInfer<Request & Asked>;
  /** The message's handler, for this node's own rows. */
  here(timeoutMs: number): Promise<Response>;
}

/** An unreadable page, or a local disk that is too slow, counts as a missing response, like a peer's failure. */
export async function askOwner<Request, Response, Asked>(
  r: GatherDeps,
  node: NodeId,
  { layout, deadlineMs, message, request, here }: OwnerRequest<Request, Response, Asked>,
): Promise<Response | null> {
  const timeoutMs = deadlineMs - r.env.clock.monotonicMs();
  if (node !== r.self) {
    return timeoutMs <= 0 ? null : ask(r, node, message, request, { timeoutMs, queue: "direct" });
  }
  if (!r.may.showRows) return null;
  try {
    const response = await r.deadlines.until(deadlineMs, here(timeoutMs));
    // The shard may have moved away during the scan, and its rows with it.
    const hasMoved = r.membership.layout()?.moved !== layout.moved;
    return response === LATE || hasMoved ? null : response;
  } catch (error) {
    if (error instanceof PeerError) return null;
    if (!(error instanceof SqliteError) || error.kind === "other") throw error;
    r.env.logger.warn("own-scan-failed", { error: error.message });
    return null;
  }
}
