/**
 * Finds the members that are up, but that this node cannot reach. The failure detector never does, because other
 * members vouch for them. The result is for the operator only (docs/internals/membership.md#cut-links).
 */
import type { NodeId } from "../../core/base/ids.ts";
import { stallMs } from "../../core/layout/failure-detector.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import { PROBE } from "../peers/wire/probe-message.ts";
import {
  LARGE_PROBE_BYTES,
  LARGE_PROBES_PER_ROUND_MAX,
  LINK_CUT_MS,
  LINK_IDLE_MS,
  LINK_PROBES_PER_ROUND_MAX,
  LINK_RESTORED_PROBES,
  LINKS_NAMED_MAX,
  REACH_PROBE_MS,
  UNCONFIRMED_NAMED_MAX,
  UNREACHABLE_PROBES,
} from "./cluster-limits.ts";
import { LargeProbes, type ProbeParts } from "./large-probes.ts";
import type { Member, MemberParts } from "./member-list.ts";
import type { LinksReport } from "./member-report.ts";
import type { ProbeBudget } from "./probe-budget.ts";

const ADVICE =
  "that member is up, but this node cannot reach it: check firewalls, routes, MTU and DNS between the two, and stop no " +
  "other node until then (docs/operations/troubleshooting.md#a-cut-link)";

const DROPS_LARGE = {
  reason: `small probes arrive, but those of ${LARGE_PROBE_BYTES} bytes do not`,
  advice:
    "the link drops large packets, so writes and repair fail on it: check the MTU of both machines and of any tunnel " +
    "between them, and stop no other node until then (docs/operations/troubleshooting.md#a-cut-link)",
};

const REQUEST = { timeoutMs: REACH_PROBE_MS, queue: "direct" } as const;

export interface LinkMonitorParts extends MemberParts, ProbeParts {
  /** Rises whenever a request to the member gets no response. */
  readonly lostRequests: (node: NodeId) => number;
  readonly budget: ProbeBudget;
  readonly largeBudget: ProbeBudget;
}

/** The way from this node to one process of a member. */
interface Link {
  readonly nonce: number;
  /** For small messages. */
  state: "unconfirmed" | "working" | "cut";
  readonly large: LargeProbes;
  /** Infinite while a probe is under way. */
  probeAtMs: number;
  /** Failed probes in a row, and when the first was sent. */
  failures: number;
  failingSinceMs: number;
  /** When the failures had lasted long enough. Only a later sign of life shows that the member is not just down. */
  suspectedMs: number;
  /** Responses in a row, while it is cut. */
  responses: number;
  /** That of the parts, at the last tick. */
  lostRequests: number;
  /** A request has been lost since the last gossip exchange began. */
  hasLoss: boolean;
}

export class LinkMonitor {
  readonly #parts: LinkMonitorParts;
  readonly #links = new Map<NodeId, Link>();

  constructor(parts: LinkMonitorParts) {
    this.#parts = parts;
  }

  report(): LinksReport {
    const cut: NodeId[] = [];
    const dropsLarge: NodeId[] = [];
    const unconfirmed: NodeId[] = [];
    for (const node of this.#parts.peers()) {
      const member = this.#parts.members.get(node);
      const link = member && this.#linkTo(member);
      if (link?.state === "cut") cut.push(node);
      else if (link?.large.state === "dropped") dropsLarge.push(node);
      else if (link?.state !== "working" || link.large.state !== "passing") unconfirmed.push(node);
    }
    return {
      cut: [...dropsLarge, ...cut].slice(0, LINKS_NAMED_MAX),
      cutCount: dropsLarge.length + cut.length,
      unconfirmed: unconfirmed.slice(0, UNCONFIRMED_NAMED_MAX),
      ...(dropsLarge.length > 0 && { dropsLarge: dropsLarge.slice(0, LINKS_NAMED_MAX) }),
    };
  }

  /** Records a gossip exchange. A response saves a probe. A failure only causes one: the batch queue may be full. */
  note(member: Member, hasResponded: boolean): void {
    const link = this.#linkTo(member);
    if (link === undefined || link.state === "cut") return;
    if (hasResponded) {
      this.#onResponse(member, link);
      return;
    }
    if (link.failures === 0 && Number.isFinite(link.probeAtMs)) {
      link.probeAtMs = Math.min(link.probeAtMs, this.#parts.env.clock.monotonicMs());
    }
    this.#onLoss(link);
  }

  /** Whether a request to the member has been lost since the last call. */
  takeLoss(member: Member): boolean {
    const link = this.#linkTo(member);
    if (link?.hasLoss !== true) return false;
    link.hasLoss = false;
    return true;
  }

  /** The member has missed something from this node. Only the sender can check a direction for large packets. */
  noteMissed(node: NodeId): void {
    this.#links.get(node)?.large.hasten();
  }

  /** Starts the probes that are due, without waiting for them. Call once per gossip round. */
  tick(): void {
    const { env, members, peers, lostRequests, budget, largeBudget } = this.#parts;
    const nowMs = env.clock.monotonicMs();
    const current = new Set(peers());
    for (const node of this.#links.keys()) if (!current.has(node)) this.#links.delete(node);
    const due: [Member, Link][] = [];
    const largeDue: [Member, Link][] = [];
    for (const node of current) {
      const member = members.get(node);
      const link = member && this.#linkTo(member);
      if (member === undefined || link === undefined) continue;
      const lost = lostRequests(node);
      if (lost > link.lostRequests) this.#onLoss(link);
      link.lostRequests = lost;
      if (link.probeAtMs <= nowMs) due.push([member, link]);
      if (link.state === "working" && link.large.dueMs <= nowMs) largeDue.push([member, link]);
    }
    due.sort(([, a], [, b]) => a.probeAtMs - b.probeAtMs);
    budget.start(due.slice(0, LINK_PROBES_PER_ROUND_MAX), (target) => this.#probe(...target));
    largeDue.sort(([, a], [, b]) => a.large.dueMs - b.large.dueMs);
    const largeTargets = largeDue.slice(0, LARGE_PROBES_PER_ROUND_MAX);
    largeBudget.start(largeTargets, (target) => this.#probeLarge(...target));
  }

  /** Undefined for a member that is down. Its return or restart begins a new link. */
  #linkTo({ entry: { id, nonce }, state }: Member): Link | undefined {
    if (state === "down") {
      this.#links.delete(id);
      return undefined;
    }
    const known = this.#links.get(id);
    if (known?.nonce === nonce) return known;
    const link: Link = {
      nonce,
      state: "unconfirmed",
      large: new LargeProbes(this.#parts, id),
      // In a small cluster, gossip confirms it before that.
      probeAtMs: this.#parts.env.clock.monotonicMs() + REACH_PROBE_MS,
      failures: 0,
      failingSinceMs: 0,
      suspectedMs: Number.POSITIVE_INFINITY,
      responses: 0,
      lostRequests: this.#parts.lostRequests(id),
      hasLoss: false,
    };
    this.#links.set(id, link);
    return link;
  }

  async #probe(member: Member, link: Link): Promise<void> {
    const { env, channel, stalls } = this.#parts;
    const { id } = member.entry;
    const sentMs = env.clock.monotonicMs();
    const stallsBefore = stalls();
    // A failed probe counts only if the member showed a sign of life before it was sent: it may just have woken up.
    const isAlive = member.roseMs > link.suspectedMs;
    link.probeAtMs = Number.POSITIVE_INFINITY;
    let failure: Error | null = null;
    try {
      await channel.send(id, PROBE, PROBE.request.encode(id), REQUEST);
    } catch (error) {
      failure = error instanceof Error ? error : new Error(String(error));
    }
    if (this.#linkTo(member) !== link) return;
    link.probeAtMs = sentMs + REACH_PROBE_MS;
    const code = failure instanceof PeerError ? failure.code : "";
    // A node that is starting refuses, which is a response too.
    if (failure === null || code === "not_ready") {
      this.#onResponse(member, link);
      return;
    }
    const lateMs = stallMs(sentMs + REACH_PROBE_MS, env.clock.monotonicMs());
    const isOwnFault = code === "overloaded" || lateMs > 0 || stalls() !== stallsBefore;
    if (isOwnFault) return;
    this.#onFailure(link, sentMs);
    const isStillSuspected = Number.isFinite(link.suspectedMs);
    if (!isAlive || !isStillSuspected || member.state !== "up" || link.state === "cut") return;
    link.state = "cut";
    const address = member.entry.peerUrl;
    env.logger.warn("link-cut", { node: id, address, reason: failure.message, advice: ADVICE });
  }

  async #probeLarge(member: Member, link: Link): Promise<void> {
    const { logger } = this.#parts.env;
    const wasDropped = link.large.state === "dropped";
    await link.large.probe();
    const isDropped = link.large.state === "dropped";
    if (this.#linkTo(member) !== link || isDropped === wasDropped) return;
    const fields = { node: member.entry.id, address: member.entry.peerUrl };
    if (isDropped) logger.warn("link-cut", { ...fields, ...DROPS_LARGE });
    else logger.info("link-restored", fields);
  }

  /** The cause may be the size of the request or of its response. Idle gossip is too small to show that. */
  #onLoss(link: Link): void {
    link.hasLoss = true;
    link.large.hasten();
  }

  #onFailure(link: Link, sentMs: number): void {
    const nowMs = this.#parts.env.clock.monotonicMs();
    if (link.state === "working") link.state = "unconfirmed";
    link.responses = 0;
    if (link.failures++ === 0) link.failingSinceMs = sentMs;
    if (link.failures >= UNREACHABLE_PROBES && nowMs - link.failingSinceMs >= LINK_CUT_MS) {
      link.suspectedMs = Math.min(link.suspectedMs, nowMs);
    }
  }

  #onResponse({ entry }: Member, link: Link): void {
    const { clock, logger } = this.#parts.env;
    link.failures = 0;
    link.suspectedMs = Number.POSITIVE_INFINITY;
    if (link.state === "cut") {
      if (++link.responses < LINK_RESTORED_PROBES) return;
      if (link.large.state !== "dropped") {
        logger.info("link-restored", { node: entry.id, address: entry.peerUrl });
      }
    }
    link.state = "working";
    if (Number.isFinite(link.probeAtMs)) link.probeAtMs = clock.monotonicMs() + LINK_IDLE_MS;
  }
}
