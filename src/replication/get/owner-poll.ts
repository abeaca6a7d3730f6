/**
 * The read before a write that must find every acknowledged write of its key. It fetches no values.
 *
 * A read quorum is not enough for that. A sloppy quorum may consist of one owner and fallbacks, while the other owners
 * restart or are slow. So all owners are asked at once, and each is awaited for as long as it seems reachable. A key
 * with a single owner may have all its copies at fallbacks, so the first of those are asked too.
 */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { OWNER_POLL_FALLBACKS, OWNER_POLL_WAIT_MS } from "../../core/base/limits.ts";
import { QuorumTally } from "../../core/layout/quorum.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { ReadResponse } from "../messages/data-messages.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import { isUnsynced } from "../replica/rows.ts";
import type { Plan } from "../routing/plan.ts";
import { nearestFirst, type Route } from "../routing/route.ts";
import { localRead, ownReadOr } from "./local-read.ts";
import { mergeResponses } from "./merge-responses.ts";
import type { PollSlices } from "./poll-slices.ts";
import { type Asked, remoteRead } from "./read-round.ts";

export type PollDeps = LocalRead &
  Needs<"adoptRefusal" | "channel" | "deadlines" | "peerTimes" | "region" | "self">;

const UNREADABLE: ReadResponse | Promise<ReadResponse> = { record: null, counts: false };

/**
 * Whether a fallback can have counted for a write of this shard. That takes a node which does not own it, and a second
 * machine (see isOwnedHereAlone). Otherwise every read quorum finds every write that had a quorum.
 */
export function mayHaveHints({
  layout,
  owners: { reads },
}: Pick<Route, "layout" | "owners">): boolean {
  const machine = layout.machineOf(reads[0] as NodeId);
  let hasOther = false;
  let hasSecondMachine = false;
  for (const { id, role } of layout.document.members) {
    hasOther ||= role === "storage" && !reads.includes(id);
    hasSecondMachine ||= layout.machineOf(id) !== machine;
    if (hasOther && hasSecondMachine) return true;
  }
  return false;
}

/** Times are monotonic. */
export interface PollTerms {
  readonly key: Key;
  readonly plan: Plan;
  /** When the poll ends at the latest. */
  readonly untilMs: number;
  /** When its requests time out. */
  readonly deadlineMs: number;
  /** Awaits the remaining owners even if a quorum intersects all others. */
  readonly wantsAll: boolean;
  /**
   * A get goes on from `asked`. It completes the quorum itself, and may need this node's large values. Otherwise the
   * caller must add this node's row to the result.
   */
  readonly isContinued: boolean;
  /** Only for a write of a batch. */
  readonly slices: PollSlices | null;
}

export class OwnerPoll {
  readonly #r: PollDeps;
  readonly #terms: PollTerms;
  readonly #tally: QuorumTally;
  readonly #beganMs: number;
  readonly #asked = new Map<NodeId, ReadResponse | Promise<ReadResponse>>();
  readonly #responses = new Map<NodeId, ReadResponse>();
  /** The nodes that have yet to respond, each with the time at which it counts as unreachable. */
  readonly #open = new Map<NodeId, number>();
  #isStale = false;
  #wake: (() => void) | null = null;

  constructor(r: PollDeps, terms: PollTerms) {
    this.#r = r;
    this.#terms = terms;
    this.#tally = new QuorumTally(terms.plan.requirement);
    this.#beganMs = r.env.clock.monotonicMs();
  }

  /** The merge of all responses. Null when none has the key. */
  get record(): CausalRecord | null {
    return mergeResponses(this.#responses);
  }

  get hasQuorum(): boolean {
    return this.#tally.outcome() === "won";
  }

  /** A node has refused the layout, and this node has adopted the newer one. */
  get isStale(): boolean {
    return this.#isStale;
  }

  /** Never fails. Its result is whatever has arrived by its end. */
  async run(): Promise<void> {
    const r = this.#r;
    const { route } = this.#terms.plan;
    const hasHints = mayHaveHints(route);
    for (const owner of nearestFirst(r, route.layout, route.owners.reads)) this.#ask(owner);
    if (hasHints) for (const fallback of fallbacksToAsk(r.self, route)) this.#ask(fallback);
    const wantsAll = hasHints || this.#terms.wantsAll;
    while (!this.#isStale && (wantsAll || !this.hasQuorum)) {
      const endMs = this.#endMs();
      if (r.env.clock.monotonicMs() >= endMs) return;
      const next = new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      await r.deadlines.until(endMs, next);
    }
  }

  /** The owners' responses, for a get to continue with. A single owner's includes the hints that are kept for it. */
  asked(): Asked {
    const { plan } = this.#terms;
    const { reads } = plan.route.owners;
    const nodes = [...this.#asked.keys()].filter((node) => reads.includes(node));
    const responses = nodes.map((node) => {
      const response = this.#responses.get(node);
      if (response === undefined) return this.#asked.get(node) as Promise<ReadResponse>;
      return reads.length === 1 ? { ...response, record: this.record } : response;
    });
    return { plan, beganMs: this.#beganMs, nodes, responses };
  }

  /** When no outstanding response is worth more waiting. Until there is a quorum, that of a live owner always is. */
  #endMs(): number {
    const { membership } = this.#r;
    const { untilMs, isContinued } = this.#terms;
    let endMs = Number.NEGATIVE_INFINITY;
    for (const [node, unreachableMs] of this.#open) {
      const isNeeded = !isContinued && this.#tally.needs(node);
      if (isNeeded && membership.liveness(node) === "up") return untilMs;
      endMs = Math.max(endMs, unreachableMs);
    }
    return Math.min(endMs, untilMs);
  }

  #ask(node: NodeId): void {
    const r = this.#r;
    const response = this.#read(node);
    this.#asked.set(node, response);
    if (!(response instanceof Promise)) {
      this.#count(node, response);
      return;
    }
    // A silent node is asked in case it is back, but not awaited.
    if (!r.peerTimes.isSilent(node)) {
      const patienceMs = r.peerTimes.patienceMs(node, this.#terms.deadlineMs - this.#beganMs);
      const waitMs = Math.max(patienceMs, OWNER_POLL_WAIT_MS - r.peerTimes.waitedMs(node));
      this.#open.set(node, this.#beganMs + waitMs);
    }
    response.then(
      (late) => {
        this.#count(node, late);
        this.#ended(node);
      },
      (error: unknown) => {
        this.#failed(error);
        this.#ended(node);
      },
    );
  }

  #read(node: NodeId): ReadResponse | Promise<ReadResponse> {
    const r = this.#r;
    if (node === r.self) return ownReadOr(r, UNREADABLE, () => this.#readOwn());
    const { key, plan, deadlineMs, slices } = this.#terms;
    const known = this.#responses.get(r.self)?.record ?? null;
    const { version } = plan.route.layout;
    const read = { version, key, bodyBytesMax: 0, known, deadlineMs };
    const isSliced = slices !== null && this.#tally.has(node);
    return isSliced ? slices.read(node, read) : remoteRead(r, node, read);
  }

  #readOwn(): ReadResponse | Promise<ReadResponse> {
    const r = this.#r;
    const { key, plan, deadlineMs, isContinued } = this.#terms;
    if (isContinued) return localRead(r, key, deadlineMs - this.#beganMs);
    if (!isUnsynced(r, key)) return localRead(r, key);
    // The write takes in this node's row anyway, so the poll need not wait until that row is durable.
    const isReadable = r.may.showRows && r.replica.read(key).state !== "unknown";
    const counts = isReadable && r.may.countForRow(key) && r.may.countForShard(plan.route);
    return { record: null, counts };
  }

  #count(node: NodeId, response: ReadResponse): void {
    this.#responses.set(node, response);
    if (response.counts && this.#tally.has(node)) this.#tally.ack(node);
  }

  #ended(node: NodeId): void {
    this.#open.delete(node);
    this.#wake?.();
  }

  #failed(error: unknown): void {
    if (!(error instanceof PeerError) || error.code !== "stale_layout") return;
    this.#r.adoptRefusal(error.detail);
    this.#isStale = true;
  }
}

/** With several owners, an acknowledged write has reached one of them, unless all were down at once. */
function fallbacksToAsk(self: NodeId, { layout, policy, partition, owners }: Route): NodeId[] {
  const [owner] = owners.reads;
  if (owner === undefined || owners.reads.length > 1) return [];
  const first = layout.fallbacks(policy, partition, owner).slice(0, OWNER_POLL_FALLBACKS);
  return first.filter((node) => node !== self);
}
