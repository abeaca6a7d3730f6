/** One attempt of one call in a batch, which keeps its own signal, timeouts and hedge. */

import { GyreConnectionError } from "../contract/errors.ts";
import { headerTimeoutMs, slowAfterMs } from "../transport/attempt.ts";
import { onAbort } from "../transport/signals.ts";
import type { Member } from "./batch.ts";

/** Calls `act` after the delay. The result cancels that. */
export type OnTimeout = (delayMs: number, act: (reason: unknown) => void) => () => void;

/**
 * Rejects the member where `exchange` would fail, and takes it out of its batch. Call the result once it has settled.
 * `onLeave` is told whether the member has lost a race.
 */
export function watchMember(
  member: Member,
  onTimeout: OnTimeout,
  onLeave?: (hasLost: boolean) => void,
): () => void {
  const { request, attempt } = member;
  const leave = (error: unknown, hasLost = false): void => {
    member.reject(error);
    onLeave?.(hasLost);
    member.batch?.leave(member);
  };
  const timeOut = (cause: unknown, hasLost = false): void =>
    leave(new GyreConnectionError(attempt.endpoint, { cause }), hasLost);
  const { leftMs, othersLeft, hedge } = attempt;
  const stops = [onAbort(request.signal, leave), onTimeout(leftMs, timeOut)];
  const waitMs = headerTimeoutMs(request, leftMs, othersLeft);
  if (waitMs < leftMs)
    stops.push(onTimeout(waitMs, (cause) => member.batch?.hasResponded || timeOut(cause)));
  if (hedge) {
    // The timer is shared, but a hedge is a request of this call alone.
    const onSlow = (): void => (member.resume ? member.resume(hedge.onSlow) : hedge.onSlow());
    stops.push(onTimeout(slowAfterMs(leftMs), () => member.batch?.hasResponded || onSlow()));
    hedge.cancel = () => timeOut(undefined, true);
  }
  return () => {
    for (const stop of stops) stop();
  };
}
