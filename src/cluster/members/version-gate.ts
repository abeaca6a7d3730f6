/**
 * Keeps out nodes whose release is too old for this one, or for the cluster version.
 *
 * A node is judged only by the entry that it sends about itself, in `join` or `gossip`. A relayed or stored entry may
 * be that of a process which has since been upgraded. The verdict is kept in memory, and ends with the judged process.
 *
 * Of two nodes the newer one judges, because only it knows which releases it runs beside. The older one responds as
 * usual, so that it can be judged, and reports the refusal that it then gets.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { clusterVersionOf, firstReleaseOf } from "../../core/layout/cluster-version.ts";
import type { Env } from "../../env/env.ts";
import { type MessageKind, PeerError } from "../peers/wire/peer-channel.ts";
import type { MemberEntry } from "./member-entry.ts";
import type { MemberList } from "./member-list.ts";

/** The one code whose text every release logs as the final refusal of its `join`. */
const REFUSAL_CODE = "cluster_holds_data";
/** Of a request that was not sent, or whose response was dropped, because the peer is too old. */
export const PEER_TOO_OLD = "peer_too_old";
/** The first two bring a new verdict. A starting process needs probes to learn whether its id is in use. */
const ALWAYS_PASSED = new Set(["gossip", "join", "probe"]);

export interface VersionGateParts {
  readonly env: Pick<Env, "clock" | "logger">;
  readonly members: MemberList;
  /** The lowest cluster version whose release is let in. */
  readonly oldestAllowed: () => number;
  /** Called whenever a node is found too old. */
  readonly onTooOld: (entry: MemberEntry) => void;
}

/** Undefined if the entry has no report: it is from the address book, or its release predates reports. */
export function releaseOf({ report }: MemberEntry): string | undefined {
  return report?.process?.version;
}

/** Such as "runs 0.7.0". REQUIRES: the entry is not from the address book. */
export function runsRelease(entry: MemberEntry): string {
  return `runs ${releaseOf(entry) ?? "a release before 0.3.0"}`;
}

/** Why the node is too old, worded for its operator. Null if it is not. REQUIRES: as `runsRelease`. */
export function whyTooOld(entry: MemberEntry, clusterVersion: number): string | null {
  if (clusterVersionOf(releaseOf(entry)) >= clusterVersion) return null;
  return `It ${runsRelease(entry)}, and this cluster needs ${firstReleaseOf(clusterVersion)} or later: upgrade it`;
}

export class VersionGate {
  readonly #parts: VersionGateParts;
  /** The members that have refused this node's latest gossip, with their reasons. */
  readonly #refusedBy = new Map<NodeId, string>();

  constructor(parts: VersionGateParts) {
    this.#parts = parts;
  }

  /** Call before anything of a request is merged. @throws PeerError if its sender is too old */
  checkRequest(from: NodeId, entries: readonly MemberEntry[]): void {
    const reason = this.#judge(from, entries);
    if (reason !== null) throw refusalFor(reason);
  }

  /** Call before anything of a response is merged. @throws PeerError if its sender is too old */
  checkResponse(from: NodeId, entries: readonly MemberEntry[]): void {
    this.#refusedBy.delete(from);
    const reason = this.#judge(from, entries);
    if (reason !== null) throw peerTooOld(reason);
  }

  /** A message without its sender's entry leaves the verdict as it is. */
  #judge(from: NodeId, entries: readonly MemberEntry[]): string | null {
    const { env, members, oldestAllowed, onTooOld } = this.#parts;
    const entry = entries.find(({ id }) => id === from);
    if (entry === undefined) return members.refused(from)?.reason ?? null;
    const reason = whyTooOld(entry, oldestAllowed());
    if (reason === null) {
      members.endRefusal(from);
      return null;
    }
    if (members.refused(from)?.entry.nonce !== entry.nonce)
      env.logger.error("peer-too-old", { node: from, peerUrl: entry.peerUrl, reason });
    members.refuse(entry, reason, env.clock.monotonicMs());
    onTooOld(entry);
    return reason;
  }

  /** The error with which a message from the node is refused. Null if it may be served. */
  incomingRefusal(from: NodeId, kind: MessageKind): PeerError | null {
    const reason = this.#barrier(from, kind);
    return reason === null ? null : refusalFor(reason);
  }

  /** The error with which a message to the node fails. Null if it may be sent. */
  outgoingRefusal(to: NodeId, kind: MessageKind): PeerError | null {
    const reason = this.#barrier(to, kind);
    return reason === null ? null : peerTooOld(reason);
  }

  #barrier(node: NodeId, kind: MessageKind): string | null {
    const refused = this.#parts.members.refused(node);
    return refused === undefined || ALWAYS_PASSED.has(kind.name) ? null : refused.reason;
  }

  /** Records why gossip with the node has failed. A later release refuses it if this node is too old. */
  noteFailure(node: NodeId, error: unknown): void {
    if (!(error instanceof PeerError) || error.code !== REFUSAL_CODE) return;
    if (!this.#refusedBy.has(node))
      this.#parts.env.logger.error("refused-by-peer", { node, reason: error.message });
    this.#refusedBy.set(node, error.message);
  }

  /** Call when the node has restarted, perhaps with another release. */
  forget(node: NodeId): void {
    this.#refusedBy.delete(node);
  }

  /** Why a running node refuses this one. Null if it does not. */
  refusalBy(node: NodeId): string | null {
    const reason = this.#refusedBy.get(node);
    const isRunning = this.#parts.members.get(node)?.state !== "down";
    return reason !== undefined && isRunning ? reason : null;
  }

  /**
   * Why clients should not be sent to this node, or null. Most of the `others` must refuse it, so that one node of a
   * much later release does not take a cluster out of service.
   */
  trouble(others: readonly NodeId[]): string | null {
    const reasons = others.flatMap((node) => this.refusalBy(node) ?? []);
    return 2 * reasons.length > others.length ? (reasons[0] ?? null) : null;
  }
}

function refusalFor(reason: string): PeerError {
  return new PeerError("refused", REFUSAL_CODE, `This node is too old. ${reason}`);
}

function peerTooOld(reason: string): PeerError {
  return new PeerError("unreachable", PEER_TOO_OLD, `The peer is too old. ${reason}`);
}
