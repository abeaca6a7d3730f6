/**
 * An adaptive failure detector: it judges a member's silence by that member's usual heartbeat intervals (Hayashibara et
 * al. 2004), and by the local node's own health (Dadgar et al. 2018, "Lifeguard").
 *
 * This file only reports "overdue". Gossip then probes the member indirectly, suspects it, and declares it down. That
 * status is used to route requests, never to move data. All times are milliseconds of a monotonic clock.
 */
import type { NodeId } from "../base/ids.ts";

/** Heartbeat intervals kept per member: 16 s at one heartbeat per 500 ms. */
const GAPS_MAX = 32;
/** A member is overdue when its silence exceeds its mean interval by this many mean deviations. */
const DEVIATIONS = 8;
/** No member is overdue sooner, however regular it is: a garbage collection or a slow disk can take this long. */
export const OVERDUE_MIN_MS = 2_000;
/** A healthy node finds any member overdue after this time. Also the limit until an interval has been measured. */
export const OVERDUE_MAX_MS = 10_000;
/** A timer or a commit that is later than this means that this process was stalled. */
const STALL_MIN_MS = 250;
/** Time for a suspect to refute the suspicion, per decimal digit of the cluster size, if this node is healthy. */
const SUSPICION_MS = 3_000;
export const HEALTH_WORST = 7;

interface Heartbeats {
  lastRiseMs: number;
  /** A ring buffer of the last GAPS_MAX intervals. */
  readonly gaps: Float64Array;
  /** Total number of intervals recorded. */
  count: number;
  /** The member is overdue after this much silence, if this node is healthy. */
  limitMs: number;
}

export class FailureDetector {
  readonly #members = new Map<NodeId, Heartbeats>();

  /** Starts monitoring a member as if it had just sent a heartbeat. Does nothing if it is already monitored. */
  monitor(node: NodeId, nowMs: number): void {
    if (this.#members.has(node)) return;
    this.#members.set(node, {
      lastRiseMs: nowMs,
      gaps: new Float64Array(GAPS_MAX),
      count: 0,
      limitMs: OVERDUE_MAX_MS,
    });
  }

  /** Records that the member's heartbeat counter has risen, whichever node reported it. */
  rise(node: NodeId, nowMs: number): void {
    const beats = this.#members.get(node);
    if (beats === undefined) {
      this.monitor(node, nowMs);
      return;
    }
    // A longer gap is an outage. Without the cap, one outage would inflate the mean for the next 32 intervals.
    const gapMs = Math.min(Math.max(0, nowMs - beats.lastRiseMs), OVERDUE_MAX_MS);
    beats.gaps[beats.count % GAPS_MAX] = gapMs;
    beats.count++;
    beats.lastRiseMs = nowMs;
    beats.limitMs = limitOf(beats);
  }

  /** Always false for a member that is not monitored. `health` is this node's OwnHealth, 0 to 7. */
  overdue(node: NodeId, nowMs: number, health: number): boolean {
    const beats = this.#members.get(node);
    if (beats === undefined) return false;
    return nowMs - beats.lastRiseMs > beats.limitMs * (1 + health);
  }

  /** When this node last saw the member's counter rise; undefined if it is not monitored. */
  lastRiseMs(node: NodeId): number | undefined {
    return this.#members.get(node)?.lastRiseMs;
  }

  /**
   * Call after this process has stalled for `delayMs`. It could not receive heartbeats, so that time counts against no
   * member. Buffered heartbeats may already have been recorded before this call.
   */
  shift(delayMs: number, nowMs: number): void {
    for (const beats of this.#members.values()) {
      beats.lastRiseMs = Math.min(beats.lastRiseMs + delayMs, nowMs);
    }
  }

  forget(node: NodeId): void {
    this.#members.delete(node);
  }
}

function limitOf(beats: Heartbeats): number {
  const known = Math.min(beats.count, GAPS_MAX);
  let sum = 0;
  for (let i = 0; i < known; i++) sum += beats.gaps[i] as number;
  const mean = sum / known;
  let deviations = 0;
  for (let i = 0; i < known; i++) deviations += Math.abs((beats.gaps[i] as number) - mean);
  const limit = mean + (DEVIATIONS * deviations) / known;
  return Math.min(Math.max(limit, OVERDUE_MIN_MS), OVERDUE_MAX_MS);
}

/**
 * How much this node distrusts its own judgement, from 0 (healthy) to 7. In a single-threaded runtime the accuser is
 * often the faulty node. The value rises when no peer responds to an indirect probe, and falls with each good round.
 */
export class OwnHealth {
  #value = 0;

  get value(): number {
    return this.#value;
  }

  worsen(): void {
    this.#value = Math.min(HEALTH_WORST, this.#value + 1);
  }

  recover(): void {
    this.#value = Math.max(0, this.#value - 1);
  }
}

/** Decimal digits of a count: 1 for 0 to 9, 2 for 10 to 99. */
export function digits(count: number): number {
  let digitCount = 1;
  for (let rest = Math.floor(count / 10); rest > 0; rest = Math.floor(rest / 10)) digitCount++;
  return digitCount;
}

/** Time for a suspect to refute the suspicion before it is down. Gossip takes longer in a larger cluster. */
export function suspicionTimeoutMs(members: number, health: number): number {
  return SUSPICION_MS * digits(members) * (1 + health);
}

/** How long this process stalled, or 0 for an ordinary delay. The caller shifts all deadlines by the result. */
export function stallMs(dueMs: number, nowMs: number): number {
  const lateMs = nowMs - dueMs;
  return lateMs > STALL_MIN_MS ? lateMs : 0;
}
