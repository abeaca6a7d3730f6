/**
 * Watches the node of a slow attempt, to tell one that is merely slow from one that is frozen or cut off from its
 * majority (docs/internals/client.md#a-slow-node-has-not-failed). It polls the result of the shared probe, because a
 * Worker's request must not await another's promise.
 */

import type { Link, Outgoing } from "../transport/request.ts";
import { after } from "../transport/system-world.ts";
import { SERVER_RESPONDS_MS } from "../transport/timeouts.ts";
import { type EndpointState, PROBE_INTERVAL_MS, PROBE_TIMEOUT_MS } from "./endpoint-state.ts";

const POLL_MS = 100;

/**
 * Has the node probed for as long as a request is slow. The result ends that.
 *
 * @param onSuspect is called while nothing shows that the node works, until it returns true. `hasFailed` is false if
 *   nothing shows the opposite either.
 */
export function monitor(
  link: Link,
  endpoint: EndpointState,
  request: Outgoing,
  leftMs: number,
  onSuspect: (hasFailed: boolean) => boolean,
): () => void {
  const { world } = link;
  // A call with a short timeout cannot wait for the probe to fail.
  const patienceMs = Math.ceil(Math.min(PROBE_TIMEOUT_MS, leftMs / 4));
  const patientUntilMs = world.nowMs() + patienceMs;
  // By then a node would have responded, if only with a refusal. So the connection may be dead.
  const overdueMs = world.nowMs() + SERVER_RESPONDS_MS;
  let stop: (() => void) | undefined;
  const poll = (): void => {
    const nowMs = world.nowMs();
    const { probeResult, respondedMs } = endpoint;
    const isProbing = endpoint.probeIfDue(link);
    const isSilent = nowMs >= patientUntilMs && nowMs - respondedMs >= patienceMs;
    const isSuspect = (probeResult !== undefined || isSilent) && !endpoint.isWorking(request);
    if ((isSuspect || nowMs >= overdueMs) && onSuspect(probeResult === "failed")) return;
    const delayMs = probeResult === "passed" && !isProbing ? PROBE_INTERVAL_MS / 2 : POLL_MS;
    stop = after(world, Math.max(1, Math.min(delayMs, patienceMs)), poll);
  };
  poll();
  return () => stop?.();
}
