/**
 * Finds a link that carries small packets and drops large ones, as a tunnel does if its MTU is below that of the hosts
 * and ICMP is filtered. Gossip and probes pass there, but no value of a few kilobytes does.
 *
 * A lost large probe proves little, because the member may have stalled, or the whole link may be down. So each further
 * one is sent together with an ordinary probe, and counts only if that gets its response. Only the request is large:
 * the member checks the opposite direction itself.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { stallMs } from "../../core/layout/failure-detector.ts";
import { PeerError, type WireFields } from "../peers/wire/peer-channel.ts";
import { PROBE } from "../peers/wire/probe-message.ts";
import {
  GOSSIP_RECENT_ENTRIES,
  LARGE_PROBE_BYTES,
  LARGE_PROBE_INTERVAL_MS,
  LARGE_PROBE_MS,
  LARGE_PROBES_LOST,
  LINK_RESTORED_PROBES,
  REACH_PROBE_MS,
  SHORT_PROBE_BYTES,
} from "./cluster-limits.ts";
import type { MemberParts } from "./member-list.ts";

/** Every version ignores a further field of a probe. The bytes do not repeat, since a tunnel may compress. */
const PADDING = Uint8Array.from(
  { length: LARGE_PROBE_BYTES },
  (_, at) => Math.imul(at * at, 0x9e37_79b1) >>> 24,
);

export interface ProbeParts extends Pick<MemberParts, "env" | "channel"> {
  /** The other members of the layout. */
  readonly peers: () => readonly NodeId[];
  /** Rises whenever this process is found to have stalled. */
  readonly stalls: () => number;
}

/** `unknown`: it was refused, or this process has stalled meanwhile. */
type Fate = "arrived" | "lost" | "unknown";

/** The large probes on the link to one process of a member. */
export class LargeProbes {
  state: "unconfirmed" | "passing" | "dropped" = "unconfirmed";
  /** When the next one is due. Infinite while one is under way. */
  dueMs = 0;
  readonly #parts: ProbeParts;
  readonly #node: NodeId;
  #sentMs = Number.NEGATIVE_INFINITY;
  /** A probe before this time is a short one. */
  #fullDueMs = 0;
  /** Large probes in a row that were lost while the small one arrived. */
  #losses = 0;
  /** Responses in a row. */
  #responses = 0;

  constructor(parts: ProbeParts, node: NodeId) {
    this.#parts = parts;
    this.#node = node;
  }

  /** Call when another message was lost, perhaps because of its size. */
  hasten(): void {
    this.#fullDueMs = 0;
    if (!Number.isFinite(this.dueMs)) return;
    this.dueMs = Math.min(this.dueMs, this.#sentMs + LARGE_PROBE_MS);
  }

  /** Sends one, and updates `state`. Never rejects. */
  async probe(): Promise<void> {
    const { env } = this.#parts;
    const request = PROBE.request.encode(this.#node);
    const isInDoubt = this.#responses === 0 && Number.isFinite(this.#sentMs);
    this.#sentMs = env.clock.monotonicMs();
    this.dueMs = Number.POSITIVE_INFINITY;
    const small = isInDoubt ? this.#send(request, REACH_PROBE_MS) : "unknown";
    const isFull = this.#sentMs >= this.#fullDueMs;
    const padding = isFull ? PADDING : PADDING.subarray(0, SHORT_PROBE_BYTES);
    const large = await this.#send([...request, padding], LARGE_PROBE_MS);
    this.#judge(large, await small);
    this.#schedule(isFull, large === "arrived" && this.state === "passing");
  }

  #schedule(wasFull: boolean, isWell: boolean): void {
    const peers = this.#parts.peers().length;
    // However large the cluster is, a node sends one routine probe of full size per LARGE_PROBE_MS on average.
    const routineMs = Math.max(LARGE_PROBE_INTERVAL_MS, peers * LARGE_PROBE_MS);
    if (!isWell) this.#fullDueMs = this.#sentMs + LARGE_PROBE_MS;
    else if (wasFull) this.#fullDueMs = this.#sentMs + routineMs;
    // With this many heartbeats, even idle gossip fills a packet, and its loss hastens the probe.
    if (peers >= GOSSIP_RECENT_ENTRIES) this.dueMs = this.#fullDueMs;
    else this.dueMs = Math.min(this.#fullDueMs, this.#sentMs + LARGE_PROBE_INTERVAL_MS);
  }

  #judge(large: Fate, small: Fate): void {
    this.#responses = large === "arrived" ? this.#responses + 1 : 0;
    this.#losses = large === "lost" && small === "arrived" ? this.#losses + 1 : 0;
    if (this.state === "dropped") {
      if (this.#responses >= LINK_RESTORED_PROBES) this.state = "passing";
    } else if (large === "arrived") this.state = "passing";
    else if (this.#losses >= LARGE_PROBES_LOST) this.state = "dropped";
    else if (large === "lost") this.state = "unconfirmed";
  }

  async #send(fields: WireFields, timeoutMs: number): Promise<Fate> {
    const { env, channel, stalls } = this.#parts;
    const deadlineMs = env.clock.monotonicMs() + timeoutMs;
    const stallsBefore = stalls();
    try {
      await channel.send(this.#node, PROBE, fields, { timeoutMs, queue: "direct" });
      return "arrived";
    } catch (error) {
      if (error instanceof PeerError && error.outcome === "refused") {
        // A node that is starting refuses, which is a response too.
        return error.code === "not_ready" ? "arrived" : "unknown";
      }
      const isLate = stallMs(deadlineMs, env.clock.monotonicMs()) > 0;
      return isLate || stalls() !== stallsBefore ? "unknown" : "lost";
    }
  }
}
