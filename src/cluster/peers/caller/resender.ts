/**
 * Rescues requests from connections that a NAT or firewall has silently forgotten. An overdue request is sent once more
 * on a new connection, as TCP's tail loss probe does for a segment (RFC 8985). The other overdue requests are repeated
 * only if that trial wins, so a peer that is slow or stopped gets one extra request a second.
 */
import {
  RESEND_AFTER_MIN_MS,
  RESEND_TRIAL_EVERY_MS,
  THIN_LINK_BYTES_PER_MS,
} from "../../../core/base/limits.ts";
import { type Listed, NO_POSITION, Roster } from "../../../core/collections/roster.ts";
import type { Clock } from "../../../env/clock.ts";
import type { ConnectionUse, PeerResponse } from "../../../env/transport.ts";
import { PeerError } from "../wire/peer-channel.ts";
import { refusesForLoad } from "../wire/peer-codec.ts";
import { AwakeTimer } from "./awake-timer.ts";

export interface RacedResponse extends PeerResponse {
  /** Two copies were sent, so a refusal does not show that nothing was executed. */
  readonly isRepeated?: true;
}

/** A stream could not deliver the response. That is no fault of the peer, so the request is repeated at once. */
export class StreamLoss extends PeerError {
  constructor(reason: string) {
    super("timeout", "timeout", `The stream to the peer gave no response: ${reason}`);
  }
}

/** Sends one copy of a request. Only the first has `onHeard`. @throws PeerError */
export type SendCopy = (use: ConnectionUse) => Promise<PeerResponse>;

/** Exactly one of these is called, once. Callbacks save two promises for each request. */
export interface Outcome {
  readonly onResponse: (response: RacedResponse) => void;
  readonly onFailure: (error: unknown) => void;
}

/** A request of whose response no byte has arrived, and that has not been repeated. */
interface Unheard extends Listed {
  readonly sentMs: number;
  readonly afterMs: number;
  readonly resend: (isTrial: boolean) => void;
}

/** When a request is overdue. A large one is not while it may still be travelling. */
export function resendAfterMs(medianMs: number, bytes: number): number {
  const usualMs = Math.max(RESEND_AFTER_MIN_MS, 2 * medianMs + RESEND_AFTER_MIN_MS / 2);
  return usualMs + bytes / THIN_LINK_BYTES_PER_MS;
}

export class Resender {
  readonly timer: AwakeTimer;
  readonly #clock: Clock;
  readonly #onResend: () => void;
  readonly #unheard = new Roster<Unheard>();
  #trialMs = Number.NEGATIVE_INFINITY;
  /** A trial has won, so the connections of requests from before this time are presumed dead. */
  #deadBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, onResend: () => void) {
    this.#clock = clock;
    this.#onResend = onResend;
    this.timer = new AwakeTimer(clock, () => this.#resendOverdue());
  }

  /** Reports the first response, or that all copies have failed. REQUIRES: executing the request twice is harmless. */
  race(sentMs: number, afterMs: number, send: SendCopy, outcome: Outcome): void {
    let copies = 1;
    let failures = 0;
    let isHeard = false;
    let isAnswered = false;
    let refusedTrial: PeerResponse | undefined;
    const onHeard = (): void => {
      isHeard = true;
      this.#unheard.delete(unheard);
    };
    const responded = (response: PeerResponse): void => {
      if (isAnswered) return;
      isAnswered = true;
      if (!isHeard) onHeard();
      outcome.onResponse(copies === 1 ? response : { ...response, isRepeated: true });
    };
    const failed = (cause: unknown): void => {
      this.#unheard.delete(unheard);
      if (copies === 1 && cause instanceof StreamLoss) resend(false);
      if (refusedTrial !== undefined) responded(refusedTrial);
      else if (++failures === copies) {
        // Even if the second copy certainly was not executed, the first may have been.
        outcome.onFailure(
          copies === 1 ? cause : new PeerError("timeout", "timeout", String(cause), { cause }),
        );
      }
    };
    const resend = (isTrial: boolean): void => {
      const resentMs = this.#clock.monotonicMs();
      copies++;
      const hasOvertaken = ({ body }: PeerResponse): boolean => !isHeard && !refusesForLoad(body);
      send(isTrial ? { deadForMs: resentMs - sentMs, hasOvertaken } : {}).then((response) => {
        if (isTrial && failures === 0 && refusesForLoad(response.body)) {
          // An overloaded peer refuses at once, and may still be working on the first copy.
          refusedTrial = response;
          return;
        }
        if (isTrial && !isHeard) this.#presumeDead(resentMs);
        responded(response);
      }, failed);
    };
    const unheard: Unheard = { position: NO_POSITION, sentMs, afterMs, resend };
    this.#unheard.add(unheard);
    this.timer.arm(sentMs + afterMs, sentMs);
    send({ onHeard }).then(responded, failed);
  }

  close(): void {
    this.timer.close();
    for (const unheard of [...this.#unheard.items]) this.#unheard.delete(unheard);
  }

  #presumeDead(beforeMs: number): void {
    this.#deadBeforeMs = beforeMs;
    this.#resendOverdue();
  }

  #resendOverdue(): void {
    if (this.#unheard.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    for (const unheard of [...this.#unheard.items]) {
      const isTrial = unheard.sentMs > this.#deadBeforeMs;
      const leftMs = Math.max(
        unheard.afterMs - this.timer.awakeMs(unheard.sentMs, nowMs),
        isTrial ? this.#trialMs + RESEND_TRIAL_EVERY_MS - nowMs : 0,
      );
      if (leftMs >= 1) {
        this.timer.arm(nowMs + leftMs, nowMs);
        continue;
      }
      if (isTrial) this.#trialMs = nowMs;
      this.#unheard.delete(unheard);
      this.#onResend();
      unheard.resend(isTrial);
    }
  }
}
