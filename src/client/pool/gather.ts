/** Makes a batch of the attempts at the front of a flow. */

import { Batch, type Member } from "../coalesce/batch.ts";
import { type OnTimeout, watchMember } from "../coalesce/member.ts";
import type { Operation } from "../coalesce/operation.ts";
import type { BatchSizes } from "../coalesce/sizes.ts";
import type { ClientWorld } from "../contract/http.ts";
import { sharedTimers } from "../transport/system-world.ts";
import type { Place } from "./flows.ts";
import { attemptNow, type Waiter } from "./waiter.ts";

/** Deadlines are rounded up to this, so that the members of a batch share a few timers. */
const TIMER_STEP_MS = 10;

export interface Gathering {
  readonly sizes: BatchSizes;
  readonly needMs: number;
  /** Ends the wait of a place that has joined the batch. */
  take(place: Place): void;
  /** For an attempt that the batch has not served, and has certainly not executed if it is a write. */
  sendAlone(waiter: Waiter): void;
}

/** Stops at the first place that does not fit. Undefined if there are none. REQUIRES: each has an operation. */
export function gather(places: Iterable<Place>, gathering: Gathering): Batch | undefined {
  let batch: Batch | undefined;
  let onTimeout: OnTimeout | undefined;
  for (const place of places) {
    const { waiter } = place;
    let stop: (() => void) | undefined;
    let isSettled = false;
    const settle = (act: () => void): void => {
      if (isSettled) return;
      isSettled = true;
      stop?.();
      act();
    };
    const member: Member = {
      request: waiter.request,
      operation: place.operation as Operation,
      attempt: attemptNow(waiter, gathering.needMs),
      isPooled: true,
      hasRetries: false,
      resume: waiter.resume,
      resolve: (response) =>
        settle(() => (response ? waiter.resolve(response) : gathering.sendAlone(waiter))),
      reject: (error) => settle(() => waiter.reject(error)),
    };
    if (batch && !batch.add(member)) break;
    batch ??= new Batch(member, gathering.sizes);
    gathering.take(place);
    onTimeout ??= roundedTimers(waiter.world);
    stop = watchMember(member, onTimeout);
  }
  return batch;
}

function roundedTimers(world: ClientWorld): OnTimeout {
  const timers = sharedTimers(world);
  return (delayMs, act) => {
    const roundedMs = Math.ceil(delayMs / TIMER_STEP_MS) * TIMER_STEP_MS;
    return timers(roundedMs, roundedMs, act);
  };
}
