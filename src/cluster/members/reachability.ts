/**
 * Finds nodes that send heartbeats but cannot be reached at their peer address, because it is wrong or its port is
 * closed. The failure detector considers them up, since they open their own connections.
 */

import type { NodeId } from "../../core/base/ids.ts";
import { call } from "../peers/wire/control-message.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import { PROBE } from "../peers/wire/probe-message.ts";
import { PROBE_HELPERS, REACH_PROBE_MS, UNREACHABLE_PROBES } from "./cluster-limits.ts";
import { compareLiveliness, type Liveliness, type MemberEntry } from "./member-entry.ts";
import { draw, type MemberParts, witnessesAmong } from "./member-list.ts";
import type { ProbeBudget } from "./probe-budget.ts";

export interface ReachabilityParts extends MemberParts {
  /** Whether the node is in the layout. */
  readonly isMember: (node: NodeId) => boolean;
  readonly own: () => MemberEntry;
  readonly budget: ProbeBudget;
}

/** A node that has not responded since a request to it failed. */
interface Unanswered {
  /** Its heartbeat at the last attempt. Without a newer one it is simply down, which the failure detector handles. */
  heartbeat: Liveliness;
  probeAtMs: number;
  failedProbes: number;
  problem: string | null;
}

/** The codes with which two running nodes refuse each other until an operator acts. */
const MISMATCHES = new Set(["unauthorized", "wrong_option", "wrong_cluster"]);

/** The codes of requests that were given up before any attempt to connect had ended. */
const UNTRIED = new Set(["peer_failing", "expired"]);

const REQUEST = { timeoutMs: REACH_PROBE_MS, queue: "direct" } as const;

export class Reachability {
  readonly #parts: ReachabilityParts;
  readonly #unanswered = new Map<NodeId, Unanswered>();
  readonly #refusals = new Map<NodeId, string>();
  readonly #displaced = new Set<NodeId>();
  readonly #dnsFailures = new Map<NodeId, string>();

  constructor(parts: ReachabilityParts) {
    this.#parts = parts;
  }

  /** Why a running node counts as unreachable, worded for its operator. Null for all other nodes. */
  problem(node: NodeId): string | null {
    return this.#unanswered.get(node)?.problem ?? null;
  }

  /** Why the member and this node refused each other at the last attempt. Null if they did not. */
  refusal(node: NodeId): string | null {
    return this.#refusals.get(node) ?? null;
  }

  /** Whether another node responded at the member's address at the last attempt. */
  isDisplaced(node: NodeId): boolean {
    return this.#displaced.has(node);
  }

  /** Why this node found no current address for the member at the last attempt. Null if it did. */
  dnsFailure(node: NodeId): string | null {
    return this.#dnsFailures.get(node) ?? null;
  }

  /** Records whether the node has responded to a request, or else the error. */
  note(node: NodeId, hasResponded: boolean, error?: unknown): void {
    const code = error instanceof PeerError ? error.code : undefined;
    if (code === "wrong_node" && this.#parts.isMember(node)) this.#displaced.add(node);
    // A request that was shed, or whose error is not known, says nothing about the address.
    else if (hasResponded || (code !== undefined && code !== "peer_failing"))
      this.#displaced.delete(node);
    if (error instanceof PeerError && MISMATCHES.has(error.code) && this.#parts.isMember(node)) {
      this.#refusals.set(node, `It and this node refuse each other. ${error.message}`);
    } else this.#refusals.delete(node);
    if (error instanceof PeerError && code === "dns" && this.#parts.isMember(node))
      this.#dnsFailures.set(node, error.message);
    else if (hasResponded || (code !== undefined && !UNTRIED.has(code)))
      this.#dnsFailures.delete(node);
    const heartbeat = this.#parts.members.get(node)?.entry;
    if (hasResponded || heartbeat === undefined) this.#unanswered.delete(node);
    else if (!this.#unanswered.has(node)) {
      const probeAtMs = this.#parts.env.clock.monotonicMs();
      this.#unanswered.set(node, { heartbeat, probeAtMs, failedProbes: 0, problem: null });
    }
  }

  /** Probes the node at its peer address now. True if it responds. */
  async reaches(node: NodeId): Promise<boolean> {
    const isReached = (await this.#probe(node)) === null;
    this.note(node, isReached);
    return isReached;
  }

  /** Starts the probes that are due, without waiting for them. */
  tick(): void {
    const { env, members, budget } = this.#parts;
    const nowMs = env.clock.monotonicMs();
    const due: [MemberEntry, Unanswered][] = [];
    for (const [node, unanswered] of this.#unanswered) {
      const member = members.get(node);
      if (member === undefined || member.state === "down") {
        this.#unanswered.delete(node);
        continue;
      }
      const isRunning = compareLiveliness(member.entry, unanswered.heartbeat) > 0;
      if (isRunning && nowMs >= unanswered.probeAtMs) due.push([member.entry, unanswered]);
    }
    due.sort(([, a], [, b]) => a.probeAtMs - b.probeAtMs);
    budget.start(due, ([entry, unanswered]) => this.#check(entry, unanswered));
  }

  async #check(entry: MemberEntry, unanswered: Unanswered): Promise<void> {
    const { env, isMember } = this.#parts;
    const { id, peerUrl } = entry;
    const sentMs = env.clock.monotonicMs();
    unanswered.heartbeat = entry;
    unanswered.probeAtMs = Number.POSITIVE_INFINITY;
    const failure = await this.#probe(id);
    // A node that asks to join must be reached by the voter that admits it, so no other member can vouch for it.
    const isVouchedFor = failure !== null && isMember(id) && (await this.#mayBeOwnFault(entry));
    if (this.#unanswered.get(id) !== unanswered) return;
    if (failure === null || isVouchedFor) {
      this.#unanswered.delete(id);
      return;
    }
    unanswered.probeAtMs = sentMs + REACH_PROBE_MS;
    unanswered.failedProbes++;
    if (unanswered.failedProbes < UNREACHABLE_PROBES) return;
    const reason =
      `It is running, but cannot be reached at its peer address ${peerUrl}. Check its --advertise-peer and ` +
      `--peer-listen, and the firewall. ${failure}`;
    if (unanswered.problem === null) env.logger.warn("peer-unreachable", { node: id, reason });
    unanswered.problem = reason;
  }

  /** Returns the failure, or null if the node has responded. */
  async #probe(node: NodeId): Promise<string | null> {
    try {
      await this.#parts.channel.send(node, PROBE, PROBE.request.encode(node), REQUEST);
      return null;
    } catch (error) {
      // A node that has no cluster yet refuses, which is a response too.
      if (error instanceof PeerError && error.code === "not_ready") return null;
      return error instanceof Error ? error.message : String(error);
    }
  }

  /** True if another member reaches the node, or if this node reaches none of the members that it asks. */
  async #mayBeOwnFault(target: MemberEntry): Promise<boolean> {
    const { env, channel, members, isMember, own } = this.#parts;
    const node = target.id;
    const others = [...members.others()].filter(
      ({ entry, state }) => entry.id !== node && state === "up" && isMember(entry.id),
    );
    const witnesses = witnessesAmong(others, own(), target).map(({ entry }) => entry.id);
    const helpers = draw(env, witnesses, PROBE_HELPERS);
    const reports = await Promise.allSettled(
      helpers.map((helper) => call(channel, helper, PROBE, node, REQUEST)),
    );
    const reached = reports.flatMap((one) =>
      one.status === "fulfilled" ? [one.value.isReached] : [],
    );
    return reached.includes(true) || (helpers.length > 0 && reached.length === 0);
  }
}
