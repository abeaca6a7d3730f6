/**
 * Makes a silent peer owe a response in the batch queue, where its lag is measured. A direct message waits for other
 * nodes too, so its own delay proves nothing, and two nodes may exchange no other message than an occasional gossip.
 */
import { type Listed, NO_POSITION, Roster } from "../../../core/collections/roster.ts";
import type { Clock } from "../../../env/clock.ts";
import { DeadlineTimer } from "../../../env/deadline-timer.ts";
import { LatencyRing } from "./latency-ring.ts";

/** The silence that causes a ping, beyond the peer's distance. The cap bounds how late a frozen peer is noticed. */
const SILENCE_MIN_MS = 20;
const SILENCE_MAX_MS = 100;
/** How often a peer that lags is asked whether it is back, if it gets no other message. */
const RETRY_EVERY_MS = 1_000;

export interface PingerParts {
  readonly clock: Clock;
  readonly caller: { readonly distanceMs: number; readonly heardMs: number };
  /** Sends a ping, unless the batch queue has a request queued or in flight. */
  readonly ping: () => void;
}

/** A direct request that a client waits for. */
export interface Awaited extends Listed {
  readonly sentMs: number;
}

export class Pinger {
  readonly #parts: PingerParts;
  readonly #timer: DeadlineTimer;
  readonly #awaited = new Roster<Awaited>();
  readonly #latencies = new LatencyRing();
  #pingedMs = Number.NEGATIVE_INFINITY;

  constructor(parts: PingerParts) {
    this.#parts = parts;
    this.#timer = new DeadlineTimer(parts.clock, (nowMs) => this.#check(nowMs));
  }

  begin(sentMs: number): Awaited {
    const awaited = { sentMs, position: NO_POSITION };
    this.#awaited.add(awaited);
    this.#timer.arm(sentMs + this.#silenceMs());
    return awaited;
  }

  end(awaited: Awaited): void {
    this.#awaited.delete(awaited);
    this.#latencies.add(this.#parts.clock.monotonicMs() - awaited.sentMs);
  }

  /** Call while requests avoid the peer because it lags. Nothing else might show that it is back. */
  retry(nowMs: number): void {
    if (nowMs - this.#pingedMs >= RETRY_EVERY_MS) this.#ping(nowMs);
  }

  close(): void {
    this.#timer.close();
  }

  /** Longer than nine such requests in ten take, so that a healthy peer gets few pings. */
  #silenceMs(): number {
    const { distanceMs } = this.#parts.caller;
    const usualMs = this.#latencies.percentile(90) + SILENCE_MIN_MS / 2;
    return Math.min(Math.max(usualMs, distanceMs + SILENCE_MIN_MS), distanceMs + SILENCE_MAX_MS);
  }

  #check(nowMs: number): number {
    let oldestMs = Number.POSITIVE_INFINITY;
    for (const { sentMs } of this.#awaited.items) oldestMs = Math.min(oldestMs, sentMs);
    const silenceMs = this.#silenceMs();
    const dueMs = Math.max(oldestMs, this.#parts.caller.heardMs) + silenceMs;
    if (dueMs - nowMs >= 1) return dueMs;
    this.#ping(nowMs);
    return nowMs + silenceMs;
  }

  #ping(nowMs: number): void {
    this.#pingedMs = nowMs;
    this.#parts.ping();
  }
}
