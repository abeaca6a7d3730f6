/**
 * Asks whether a node is there, on behalf of a write that must not be repeated (decision 63), or of a call that is slow
 * (liveness.ts). No probe is sent while the endpoints respond promptly.
 */

import { type ClientError, GyreConnectionError, isTimeout, ownError } from "../contract/errors.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import { exchange } from "./attempt.ts";
import type { Endpoints } from "./endpoints.ts";
import { isDown, noteOutcome, serverErrorOf } from "./failures.ts";
import type { Health } from "./health.ts";
import { unlessAborted } from "./signals.ts";

/** Nodes of every version serve this without a token, and to the origins that they allow. */
const PROBE = {
  method: "GET",
  target: "/readyz",
  repeatable: true,
  fresh: true,
  accept: [],
} as const;

/** A system may take 3 s to find that a host is gone. A probe that takes longer than this confirms nothing. */
const CONFIRM_MS_MAX = 5_000;
/** A probe that no call waits for keeps a process from exiting for at most this long. */
const BACKGROUND_MS = 2_000;

export interface Prober {
  readonly health: Health;
  readonly world: ClientWorld;
  readonly endpoints: Endpoints;
  readonly headers: Readonly<Record<string, string>>;
}

/** By the error, so that the calls of a coalesced batch share one probe. They all belong to one request of a Worker. */
const confirmations = new WeakMap<ClientError, Promise<boolean>>();

/** It never waits for a connection of the pool. @throws as `exchange` does. */
export function sendProbe(
  { world, headers }: Pick<Prober, "world" | "headers">,
  endpoint: string,
  leftMs: number,
  signal?: AbortSignal,
): Promise<HttpResponse> {
  return exchange(world, { ...PROBE, signal }, { endpoint, headers, leftMs, othersLeft: 0 });
}

/** What the response to a probe says about the node's peers. Null up to version 0.6.0. */
export function majorityOf({ headers }: HttpResponse): string | null {
  return headers.get("gyre-majority");
}

export function isCutOff(response: HttpResponse): boolean {
  return majorityOf(response) === "lost";
}

/** Resolves with the failure, or undefined if the node is ready. Rejects only like `exchange` does for an abort. */
export async function probe(
  prober: Pick<Prober, "world" | "headers">,
  endpoint: string,
  leftMs: number,
  signal?: AbortSignal,
): Promise<ClientError | undefined> {
  try {
    const response = await sendProbe(prober, endpoint, leftMs, signal);
    if (!isCutOff(response)) return serverErrorOf(response);
    return ownError(503, endpoint, { type: "/docs#not_ready", code: "not_ready" });
  } catch (error) {
    if (error instanceof GyreConnectionError) return error;
    throw error;
  }
}

/**
 * Whether the endpoint of `error` is unreachable now. If it responds, the write has probably arrived and lost its
 * response. If it is silent, it may be paused, and execute the write at any later time.
 */
export function confirmUnreachable(
  prober: Prober,
  error: ClientError,
  leftMs: number,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const confirmed =
    confirmations.get(error) ??
    probe(prober, error.endpoint, Math.min(leftMs, CONFIRM_MS_MAX)).then(
      (failure) => !!failure && isDown(failure) && !isTimeout(failure.cause),
      () => false,
    );
  confirmations.set(error, confirmed);
  return unlessAborted(confirmed, signal);
}

/**
 * For a write that has only endpoints left that were down. Leaves it time to return to one that has refused it.
 * @throws GyreConnectionError if this one is still down.
 */
export async function requireUp(
  prober: Prober,
  endpoint: string,
  leftMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  const waitMs = Math.min(leftMs / 2, CONFIRM_MS_MAX);
  const failure = await probe(prober, endpoint, waitMs, signal);
  if (!(failure && isDown(failure))) return;
  // With a short timeout a healthy node can be too far away for this probe, and for that of every later write.
  if (waitMs < BACKGROUND_MS && isTimeout(failure.cause)) probeInBackground(prober, endpoint);
  const cause = failure instanceof GyreConnectionError ? failure.cause : failure;
  throw Object.assign(new GyreConnectionError(endpoint, { cause }), { maybeSent: false });
}

/**
 * Tries the endpoint that a read would try now, if writes avoid it. A program that only writes would otherwise never
 * return to its nearest node. A Worker may end before the response, which leaves the endpoint to the next trial.
 */
export function probeAvoided(prober: Prober): void {
  const { endpoints } = prober;
  const endpoint = endpoints.order(true)[0] as string;
  if (endpoint === endpoints.order(false)[0]) return;
  endpoints.attempted(endpoint);
  probeInBackground(prober, endpoint);
}

function probeInBackground(prober: Prober, endpoint: string): void {
  probe(prober, endpoint, BACKGROUND_MS).then(
    (failure) => noteOutcome(prober.endpoints, endpoint, failure),
    () => undefined,
  );
}
