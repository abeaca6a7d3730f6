/**
 * Tells a node that is merely slow from one that is frozen or cut off from its majority (decision 109). All slow calls
 * of an isolate share one probe of each node. They poll its result, which is plain data, because a Worker's request
 * must not await another's promise.
 */

import { GyreConnectionError, type GyreError, lacksFiles } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { TIMEOUT } from "../contract/wire.ts";
import { SERVER_RESPONDS_MS } from "./attempt.ts";
import { errorOf } from "./failures.ts";
import { type Health, sharedWith } from "./health.ts";
import { isCutOff, majorityOf, type Prober, sendProbe } from "./probe.ts";
import { after } from "./system-world.ts";
import type { Outgoing } from "./upload.ts";

/** Enough for a new TLS connection at a distance of 200 ms. */
const PROBE_TIMEOUT_MS = 750;
/** The pause between two probes of a node. A node needs some time to notice that it is cut off. */
const PROBE_INTERVAL_MS = 500;
/** A probe without a result by now has ended with the Worker's request that sent it. */
const PROBE_LOST_MS = 1_000;
/** A result holds until the next probe has had its time. */
const RESULT_LIFE_MS = 1_500;
/** A response shows for this long that its node works. */
const RESPONSE_LIFE_MS = 1_000;
const POLL_MS = 100;

/** `unknown`: the node responds, but does not say that it reaches a majority, as none up to 0.6.0 does. */
export type Condition = "healthy" | "unknown" | "failed";

/** The times are on the monotonic clock of the clients. */
export interface Liveness {
  /** Responses to anything but a probe, and the time of the last one. */
  responses: number;
  respondedMs: number;
  /** The last response that needed a majority. */
  decidedMs: number;
  /** When the open probe was sent. */
  probedMs: number | undefined;
  condition: Condition;
  judgedMs: number;
  /** The node has shown that it accepts the header Gyre-Timeout. */
  takesTimeout: boolean;
}

export const livenessOf: (health: Health, endpoint: string) => Liveness = sharedWith(() => ({
  responses: 0,
  respondedMs: -Infinity,
  decidedMs: -Infinity,
  probedMs: undefined,
  condition: "unknown",
  judgedMs: -Infinity,
  takesTimeout: false,
}));

/** A commit, an atomic write or a `getTogether`. It may wait for its keys, and a copy would compete with it. */
export function takesTurns({ confirmAtomic, isTransaction }: Outgoing): boolean {
  return !!(confirmAtomic || isTransaction);
}

export function noteResponse(
  { world, health }: Prober,
  request: Outgoing,
  response: HttpResponse,
): void {
  const { endpoint, status, headers, hidesHeaders } = response;
  const node = livenessOf(health, endpoint);
  if (hidesHeaders || status === 503) node.takesTimeout = headers.has(TIMEOUT);
  // It may be a proxy's, or report a missed quorum.
  if (status > 500 && !isBusy(errorOf(response))) return;
  node.responses++;
  node.respondedMs = world.nowMs();
  if ((status < 300 || status === 412) && takesTurns(request) && !request.mayBeCounter)
    node.decidedMs = node.respondedMs;
}

function isBusy({ contended, code }: GyreError): boolean {
  return contended || code === "overloaded";
}

/** Whether something shows that the node can serve this request, however slowly. */
export function isWorking({ world, health }: Prober, endpoint: string, request: Outgoing): boolean {
  const node = livenessOf(health, endpoint);
  const nowMs = world.nowMs();
  const condition = conditionOf(node, nowMs);
  if (condition === "healthy" || condition === "failed") return condition === "healthy";
  // A node that is cut off still serves what needs no majority.
  return nowMs - (takesTurns(request) ? node.decidedMs : node.respondedMs) < RESPONSE_LIFE_MS;
}

/** Makes later calls avoid the node, and those that wait for it move on. */
export function noteFailure({ world, health, endpoints }: Prober, endpoint: string): void {
  Object.assign(livenessOf(health, endpoint), { condition: "failed", judgedMs: world.nowMs() });
  endpoints.failed(endpoint);
}

/**
 * Has the node probed for as long as a request is slow. The result ends that.
 *
 * @param onSuspect is called while nothing shows that the node works, until it returns true. `hasFailed` is false if
 *   nothing shows the opposite either.
 */
export function monitor(
  prober: Prober,
  endpoint: string,
  request: Outgoing,
  leftMs: number,
  onSuspect: (hasFailed: boolean) => boolean,
): () => void {
  const { world, health } = prober;
  const node = livenessOf(health, endpoint);
  // A call with a short timeout cannot wait for the probe to fail.
  const patienceMs = Math.ceil(Math.min(PROBE_TIMEOUT_MS, leftMs / 4));
  const patientUntilMs = world.nowMs() + patienceMs;
  // By then a node would have responded, if only with a refusal. So the connection may be dead.
  const overdueMs = world.nowMs() + SERVER_RESPONDS_MS;
  let stop: (() => void) | undefined;
  const poll = (): void => {
    const nowMs = world.nowMs();
    const condition = conditionOf(node, nowMs);
    const { probedMs, judgedMs, respondedMs, decidedMs } = node;
    const isDue =
      probedMs === undefined
        ? nowMs - Math.max(judgedMs, decidedMs) >= PROBE_INTERVAL_MS
        : nowMs - probedMs >= PROBE_LOST_MS;
    if (isDue) void probeOnce(prober, endpoint, node);
    const isSilent = nowMs >= patientUntilMs && nowMs - respondedMs >= patienceMs;
    const isSuspect = (condition || isSilent) && !isWorking(prober, endpoint, request);
    if ((isSuspect || nowMs >= overdueMs) && onSuspect(condition === "failed")) return;
    const delayMs = condition === "healthy" && !isDue ? PROBE_INTERVAL_MS / 2 : POLL_MS;
    stop = after(world, Math.max(1, Math.min(delayMs, patienceMs)), poll);
  };
  poll();
  return () => stop?.();
}

/** Undefined without a recent result. */
function conditionOf({ condition, judgedMs }: Liveness, nowMs: number): Condition | undefined {
  return nowMs - judgedMs < RESULT_LIFE_MS ? condition : undefined;
}

async function probeOnce(prober: Prober, endpoint: string, node: Liveness): Promise<void> {
  const { world } = prober;
  const { responses } = node;
  node.probedMs = world.nowMs();
  let condition: Condition = "unknown";
  try {
    const response = await sendProbe(prober, endpoint, PROBE_TIMEOUT_MS);
    if (response.status >= 500 || isCutOff(response)) condition = "failed";
    else if (majorityOf(response) === "reached") condition = "healthy";
  } catch (error) {
    // A node that responds to other requests meanwhile is busy, and so is the probe's way to it.
    if (error instanceof GyreConnectionError && !lacksFiles(error))
      condition = node.responses === responses ? "failed" : "healthy";
  }
  Object.assign(node, { condition, judgedMs: world.nowMs(), probedMs: undefined });
  if (condition === "failed") prober.endpoints.failed(endpoint);
}
