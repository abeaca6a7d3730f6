/** Prepares the forwarding of a conditional put whose session has evicted an entry of its key. */
import { bothOf, minimumOf, type SessionDemand } from "../../core/records/session.ts";
import type { Reader } from "../get/reader.ts";
import type { Needs } from "../replica/context.ts";
import type { Failure, PutRequest } from "../replica/requests.ts";
import type { PutPlan } from "../routing/plan.ts";
import { isResponsive } from "../routing/route.ts";

/**
 * A forwarded put carries only its session's minimum. So the node that has the session makes the wider read itself, and
 * returns the put with a minimum that includes all that the read has found.
 */
export async function withEvictedWrites(
  r: Needs<"env" | "membership" | "peerTimes">,
  reader: Reader,
  { route }: PutPlan,
  request: PutRequest,
  session: SessionDemand,
): Promise<PutRequest | Failure> {
  const { newestStamp } = session;
  const areOwnersUp = route.owners.all.every((owner) => isResponsive(r, owner));
  // A condition is read from a quorum anyway, which is a majority of owners if the put is strict. That saves a round
  // trip, and costs nothing while no owner needs a fallback.
  if (session.evicted?.holders === "majority" && areOwnersUp) {
    return { ...request, sloppy: false, session: { newestStamp, minimum: session.minimum } };
  }
  const { clock } = r.env;
  const deadlineMs = clock.monotonicMs() + request.timeoutMs;
  const found = await reader.get({ ...request, consistency: { level: "one" } }, () => false);
  if (found.status !== "ok") return found;
  const timeoutMs = deadlineMs - clock.monotonicMs();
  // After the deadline the client may write again, and this put would hide that write.
  if (timeoutMs <= 0) return { status: "session-not-reached", acks: found.acks };
  const { record } = found;
  const minimum = record === null ? session.minimum : bothOf(session.minimum, minimumOf(record));
  return { ...request, timeoutMs, session: { newestStamp, minimum } };
}
