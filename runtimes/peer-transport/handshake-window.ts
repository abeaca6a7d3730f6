/**
 * How many TLS handshakes with one peer may be in progress. A handshake costs as much as a hundred requests, so one for
 * each request would slow a busy peer until it serves nothing else. Like TCP's congestion window, the limit collapses
 * when a handshake is slow, and grows again with each prompt one.
 */

const SIZE_MAX = 4;
/** A handshake is prompt within twice the fastest one, which shows the distance, plus this. */
const SLACK_MS = 100;

export class HandshakeWindow {
  size = SIZE_MAX;
  #fastestMs = Number.POSITIVE_INFINITY;

  /** `tookMs` includes the TCP connection. */
  noteHandshake(tookMs: number): void {
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const isPrompt = tookMs <= 2 * this.#fastestMs + SLACK_MS;
    this.size = isPrompt ? Math.min(this.size + 1, SIZE_MAX) : 1;
  }
}
