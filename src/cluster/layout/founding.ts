/**
 * Creates the cluster among nodes that all have the same `--founders`, or says why not
 * (docs/internals/membership.md#every-founder-reserves-the-cluster). The first founder creates it only after every
 * founder has durably reserved its id. So any founder that keeps its disk prevents a second cluster, even if it never
 * heard that the first was created.
 */

import { decode, encode } from "@msgpack/msgpack";
import { bytesToHex } from "../../core/base/bytes.ts";
import { type ClusterId, type NodeId, parseClusterId } from "../../core/base/ids.ts";
import type { Random } from "../../env/random.ts";
import {
  FOUNDERS_LISTEN_MS,
  FOUNDERS_ORPHANED_MS,
  FOUNDERS_POLL_MS,
  JOIN_REASON_CHARACTERS_MAX,
  JOIN_RETRY_MAX_MS,
  JOIN_TIMEOUT_MS,
} from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { LogLimiter } from "../peers/auth/log-limiter.ts";
import { PeerError, type WireFields } from "../peers/wire/peer-channel.ts";
import type { ClusterOptions } from "./cluster-options.ts";
import {
  FOUNDERS,
  type FounderReport,
  type FoundersRequest,
  failureOf,
  judgeFounders,
  type Reply,
  type Reservation,
  reservationField,
  type Verdict,
} from "./founder-reports.ts";
import type { Joining } from "./joining.ts";
import type { LayoutStore } from "./layout-store.ts";

const RESERVATION = "cluster/reservation";

export interface FoundingParts
  extends Pick<ClusterOptions, "env" | "meta" | "channel" | "self" | "config"> {
  readonly nonce: number;
  readonly layouts: LayoutStore;
  readonly joining: Pick<Joining, "isDone" | "hurry" | "noteCreated">;
  readonly clusterId: () => ClusterId | undefined;
  /** May be called again with the same id, after a crash or an error. @throws DiskFullError */
  readonly create: (clusterId: ClusterId) => void;
}

export function newClusterId(random: Random): ClusterId {
  return parseClusterId(bytesToHex(random.bytes(16)));
}

export class Founding {
  readonly #parts: FoundingParts;
  readonly #founders: readonly string[];
  /** The founders' addresses that lead to this node. */
  readonly #own: Set<string>;
  readonly #logLimiter: LogLimiter;
  /** The address of a member of an existing cluster that has looked for its peers here. */
  #caller: string | null = null;
  #reason: string | null = null;
  #orphanedSinceMs: number | null = null;
  /** When another node first reached this one, or all founders agreed. Its name may not have resolved before. */
  #reachableSinceMs: number | null = null;

  constructor(parts: FoundingParts) {
    const { env, config } = parts;
    this.#parts = parts;
    const isSoleFounder =
      config.listensBeforeCreating === true &&
      config.join.length === 0 &&
      config.role === "storage";
    this.#founders = config.founders ?? (isSoleFounder ? [config.peerUrl] : []);
    this.#own = new Set([config.peerUrl]);
    this.#logLimiter = new LogLimiter(env.clock);
    if (this.isUsed) this.#reason = `no response yet from ${this.#founders.join(", ")}`;
  }

  get isUsed(): boolean {
    return this.#founders.length > 0;
  }

  /** Where to ask to join, besides `--join`. */
  get seeds(): readonly string[] {
    const others = this.#founders.filter((url) => !this.#own.has(url));
    return this.#caller === null ? others : [...others, this.#caller];
  }

  /** For which founders this node waits, and why. Null if it waits for none. */
  get wait(): string | null {
    return this.#isWaiting ? this.#reason : null;
  }

  get #isWaiting(): boolean {
    const { clusterId, layouts } = this.#parts;
    // A crash while it joined has left the cluster's id without a layout, and that cluster may be gone since.
    const isHalfJoined = layouts.known() === undefined && !layouts.recovering;
    return (
      clusterId() === undefined || isHalfJoined || layouts.current()?.document.formed === false
    );
  }

  /**
   * Call when a node asks to join this one, which is in no cluster. If it is a member already, its cluster has outlived
   * this node's disk. After a reservation the caller is ignored, so that the founders cannot join two clusters.
   */
  noteCaller({ wantsToJoin, joinsOnOrder, peerUrl }: MemberEntry): void {
    if (wantsToJoin || joinsOnOrder || !this.isUsed || this.#reservation() !== null) return;
    this.#caller = peerUrl;
  }

  /** Handles `founders`. The response leaves only when the reservation is durable. @throws DiskFullError */
  respond({ founders, reserve }: FoundersRequest, from: NodeId): FounderReport {
    const { env, self, meta, joining } = this.#parts;
    if (from !== self) this.#reachableSinceMs ??= env.clock.monotonicMs();
    const report = this.#report();
    if (reserve === null || report.state !== "empty" || report.reservation !== null) return report;
    if (!this.isUsed || founders.join() !== this.#founders.join()) return report;
    const reservation = { clusterId: reserve, creator: from };
    meta.set(RESERVATION, encode([reservationField.write(reservation)]));
    joining.hurry();
    return { ...report, reservation };
  }

  #report(): FounderReport {
    const { self: id, nonce } = this.#parts;
    const reservation = this.#reservation();
    const state = this.#state();
    return { id, nonce, founders: this.#founders, state, reservation, knowsMachines: true };
  }

  #state(): FounderReport["state"] {
    const { clusterId, layouts, config } = this.#parts;
    if (clusterId() !== undefined) return layouts.known()?.document.formed ? "formed" : "forming";
    if (config.role === "gateway") return "gateway";
    const isTold = config.join.length > 0 || config.replace !== undefined;
    return isTold || this.#caller !== null ? "seeking" : "empty";
  }

  #reservation(): Reservation | null {
    const stored = this.#parts.meta.get(RESERVATION);
    if (stored === undefined) return null;
    return reservationField.read(decode(stored) as WireFields, 0, "reservation");
  }

  /** Asks the founders once, and returns the delay until the next time. @throws DiskFullError */
  async step(): Promise<number> {
    if (!this.#isWaiting) {
      // A member that has found no peer may be waiting for itself, under another name.
      if (!this.#parts.joining.isDone) await this.#askAll(null);
      return JOIN_RETRY_MAX_MS;
    }
    const replies = await this.#askAll(null);
    const verdict = judgeFounders(replies);
    const isFirst = this.#isSelf(replies[0]?.report ?? null);
    if (verdict.kind === "agreed" && isFirst && this.#hasListened()) await this.#create();
    else this.#explain(verdict);
    return FOUNDERS_POLL_MS;
  }

  /** Whether a surviving member has had the time to call. After a reservation, its call would be ignored. */
  #hasListened(): boolean {
    const { env, config } = this.#parts;
    const nowMs = env.clock.monotonicMs();
    this.#reachableSinceMs ??= nowMs;
    const listenMs = config.foundersListenMs ?? FOUNDERS_LISTEN_MS;
    return nowMs - this.#reachableSinceMs >= listenMs || this.#reservation() !== null;
  }

  /** Reserves only after all have agreed: from then on, the loss of this node's disk needs an operator. */
  async #create(): Promise<void> {
    const { env, self, joining, create } = this.#parts;
    const reserve = this.#reservation()?.clusterId ?? newClusterId(env.random);
    const isReserved = (report: FounderReport | null): boolean =>
      report?.state === "empty" && report.reservation?.clusterId === reserve;
    // The requests wait until this is durable, so that a restart continues with the same id.
    if (!isReserved(this.respond({ founders: this.#founders, reserve }, self))) return;
    const replies = await this.#askAll(reserve);
    const verdict = judgeFounders(replies);
    const reports = [this.#report(), ...replies.map(({ report }) => report)];
    if (verdict.kind !== "agreed" || !reports.every(isReserved)) {
      this.#explain(verdict);
      return;
    }
    create(reserve);
    joining.noteCreated();
    this.#reason = null;
  }

  #askAll(reserve: ClusterId | null): Promise<Reply[]> {
    const request = { founders: this.#founders, reserve };
    return Promise.all(this.#founders.map((url) => this.#ask(url, request)));
  }

  /** A node recognises itself by its own response, however the list spells its address. */
  async #ask(url: string, request: FoundersRequest): Promise<Reply> {
    const { channel, config } = this.#parts;
    try {
      const fields = FOUNDERS.request.encode(request);
      const response = await channel.sendTo(url, FOUNDERS, fields, JOIN_TIMEOUT_MS);
      const report = FOUNDERS.response.decode(response, request);
      if (this.#isSelf(report)) this.#own.add(url);
      else this.#own.delete(url);
      return { url, report };
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      // Behind a NAT or a proxy, a node may be unable to reach the address that it advertises.
      const isOwn = url === config.peerUrl && error.outcome !== "refused" && this.#own.has(url);
      if (isOwn) return { url, report: this.#report() };
      return { url, report: null, failure: failureOf(error) };
    }
  }

  #isSelf(report: FounderReport | null): boolean {
    return report?.id === this.#parts.self && report.nonce === this.#parts.nonce;
  }

  /** Logs a reason only if it lasts, because an ordinary start goes through several. */
  #explain(verdict: Verdict): void {
    const { env, joining } = this.#parts;
    const nowMs = env.clock.monotonicMs();
    this.#orphanedSinceMs = verdict.kind === "orphaned" ? (this.#orphanedSinceMs ?? nowMs) : null;
    const before = this.#reason;
    const orphanedMs = nowMs - (this.#orphanedSinceMs ?? nowMs);
    this.#reason =
      this.#reasonOf(verdict, orphanedMs)?.slice(0, JOIN_REASON_CHARACTERS_MAX) ?? null;
    const reason = this.wait;
    if (reason === null) return;
    if (reason !== before && verdict.kind === "exists") joining.hurry();
    if (reason === before && this.#logLimiter.allow(reason)) {
      env.logger[verdict.kind === "agreed" ? "info" : "warn"]("waiting-for-founders", { reason });
    }
  }

  #reasonOf(verdict: Verdict, orphanedMs: number): string | null {
    const [first] = this.#founders;
    if (verdict.kind === "blocked") return verdict.reason;
    if (orphanedMs >= FOUNDERS_ORPHANED_MS) {
      return (
        `the node that began to create the cluster is no longer at ${first}: it has lost its disk, or the list has ` +
        "changed. If any node still holds data of that cluster, start or restart it. If none does, stop all nodes, " +
        "empty their data directories and start them again"
      );
    }
    if (this.#parts.clusterId() !== undefined) return null;
    if (verdict.kind === "exists")
      return `${verdict.url} has a cluster, which this node is joining`;
    return `all respond, but the first, ${first}, has not created the cluster yet. It first waits ${FOUNDERS_LISTEN_MS / 1000} s for a call from a member of an existing one. If this lasts, its log says why`;
  }
}
