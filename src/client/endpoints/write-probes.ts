/**
 * The probes on behalf of a write that must not be repeated (docs/internals/client.md#leaving-a-dead-node). None is
 * sent while all is well.
 */

import { type ClientError, GyreConnectionError, isTimeout } from "../contract/errors.ts";
import { failedRequestOf } from "../transport/attempt.ts";
import { isDown } from "../transport/failures.ts";
import type { Link } from "../transport/request.ts";
import { isServerRuntime } from "../transport/runtime.ts";
import { sharedWith } from "../transport/scope.ts";
import { unlessAborted } from "../transport/signals.ts";
import type { EndpointOrder } from "./endpoint-list.ts";
import { type EndpointState, stateOf } from "./endpoint-state.ts";

/** A system may take 3 s to find that a host is gone. A probe that takes longer than this confirms nothing. */
const CONFIRM_MS_MAX = 5_000;
/** A probe that no call waits for keeps a process from exiting for at most this long. */
const BACKGROUND_MS = 2_000;
/** Writes share a probe if they would wait about equally long for it: within a fifth. */
const STEPS_PER_DOUBLING = 4;

/** By the step of their timeout. Probes pass the queue by, so one for each write of a burst would have no bound. */
type OpenProbes = Map<number, Promise<ClientError | undefined>>;

const openProbes = sharedWith<OpenProbes>("probes");

/** By the failed request, so that the calls of a batch share one probe. They all belong to one request of a Worker. */
const confirmations = new WeakMap<object, Promise<boolean>>();

/**
 * Whether the endpoint of `error` is unreachable now. If it responds, the write has probably arrived and lost its
 * response. If it is silent, it may be paused, and execute the write at any later time. REQUIRES: hidesRefusal(error).
 */
export function confirmUnreachable(
  link: Link,
  error: ClientError,
  leftMs: number,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const request = failedRequestOf(error);
  const confirmed =
    confirmations.get(request) ??
    stateOf(link, error.endpoint)
      .probe(link, Math.min(leftMs, CONFIRM_MS_MAX))
      .then(
        (failure) => failure !== undefined && isDown(failure) && !isTimeout(failure.cause),
        () => false,
      );
  confirmations.set(request, confirmed);
  return unlessAborted(confirmed, signal);
}

/**
 * For a write that has only endpoints left that were down. Leaves it time to return to one that has refused it.
 * Resolves with the write's failure if this one is still down.
 */
export async function failureIfDown(
  link: Link,
  endpoint: EndpointState,
  deadlineMs: number,
  signal: AbortSignal | undefined,
): Promise<GyreConnectionError | undefined> {
  const waitMs = Math.min((deadlineMs - link.world.nowMs()) / 2, CONFIRM_MS_MAX);
  const open = openProbesOf(link, endpoint);
  const step = Math.round(STEPS_PER_DOUBLING * Math.log2(waitMs));
  let probe = open.get(step);
  if (probe !== undefined) {
    // The abort or the invalid header of the write that has sent it does not concern this one.
    const [{ status }] = await unlessAborted(Promise.allSettled([probe]), signal);
    if (status === "rejected") return await failureIfDown(link, endpoint, deadlineMs, signal);
  } else {
    probe = probeForWrites(link, endpoint, waitMs, signal).finally(() => open.delete(step));
    open.set(step, probe);
  }
  const failure = await probe;
  if (!(failure && isDown(failure))) return undefined;
  const cause = failure instanceof GyreConnectionError ? failure.cause : failure;
  return Object.assign(new GyreConnectionError(endpoint.url, { cause }), { maybeSent: false });
}

/** In a Worker each write has its own, because one request must not await another's promise. */
function openProbesOf({ scope }: Link, { url }: EndpointState): OpenProbes {
  return isServerRuntime(globalThis) ? openProbes(scope, url, () => new Map()) : new Map();
}

async function probeForWrites(
  link: Link,
  endpoint: EndpointState,
  waitMs: number,
  signal: AbortSignal | undefined,
): Promise<ClientError | undefined> {
  const failure = await endpoint.probe(link, waitMs, signal);
  // With a short timeout a healthy node can be too far away for this probe, and for that of every later write.
  if (waitMs < BACKGROUND_MS && failure && isTimeout(failure.cause))
    endpoint.probeInBackground(link, BACKGROUND_MS);
  return failure;
}

/**
 * Tries the endpoint that a read would try now, if writes avoid it. A program that only writes would otherwise never
 * return to its nearest node.
 */
export function probeAvoided(link: Link, order: EndpointOrder): void {
  const endpoint = order(true)[0] as EndpointState;
  if (endpoint === order(false)[0]) return;
  endpoint.onAttempt();
  endpoint.probeInBackground(link, BACKGROUND_MS);
}
