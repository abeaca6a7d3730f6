/** Decides the calls of a sliding limiter with adds, which the node applies to the log one after another. */
import type { Decision, WindowLog } from "../../core/atomic/window-log.ts";
import { GyreError } from "../contract/errors.ts";
import type { GyreClient } from "../contract/types.ts";
import type { Call } from "./algorithm.ts";
import { outlastCrowd } from "./crowd.ts";
import { isConflict, msOf } from "./keys.ts";

export interface Waiter {
  readonly method: "limit" | "peek" | "refund";
  readonly cost: number;
  readonly call: Call;
  /** Once it has been resolved or rejected, a call no longer counts. */
  isWaiting: boolean;
  /** Its cost is in a write that may take effect. */
  isInWrite: boolean;
  /** A refund ignores the decision. */
  resolve(decision: Decision): void;
  reject(error: unknown): void;
}

interface Round {
  readonly client: GyreClient;
  readonly key: string;
  readonly limit: number;
  readonly windowMs: number;
  /** As just read. It then follows the sums in the node's responses. */
  readonly log: WindowLog;
  readonly call: Call;
}

/** A group that no longer fits is sent again as up to this many adds at once. */
const PARTS_MAX = 16;

/**
 * The calls that fit into the log share one add. For a single call the node's response is final. A group is refused
 * whole if others have taken some of its room, and that could happen every time. So what still fits is then sent in
 * parts, of which the node takes as many as it can. Only a call that would fit even after that is left waiting, for the
 * next round, in which the room is at most one part.
 *
 * If this rejects with an error that `needsSwap`, no call that is still waiting has been counted.
 */
export async function decideByAdds(round: Round, waiters: readonly Waiter[]): Promise<void> {
  const { log, limit } = round;
  const waiting = (method: Waiter["method"]): Waiter[] =>
    waiters.filter((waiter) => waiter.isWaiting && waiter.method === method);
  const refunds = waiting("refund");
  const refunded = Math.min(costOf(refunds), Number.MAX_SAFE_INTEGER);
  if (refunded > 0 && log.used > 0) log.catchUp((await add(round, refunds, -refunded)).used);
  for (const waiter of refunds) waiter.resolve(log.peek(0, limit));
  if (!(await count(round, fitting(round, waiting("limit"))))) {
    for (const waiter of waiting("limit")) refuseIfLate(waiter);
    const rest = fitting(round, waiting("limit"));
    const size = Math.ceil(rest.length / PARTS_MAX);
    const parts: Promise<boolean>[] = [];
    while (rest.length > 0) parts.push(count(round, rest.splice(0, size)));
    const errors = (await Promise.allSettled(parts)).flatMap((part) =>
      part.status === "rejected" ? [part.reason] : [],
    );
    if (errors.length > 0) throw errors.find((error) => !needsSwap(error)) ?? errors[0];
  }
  for (const waiter of waiters) {
    const decision = log.peek(waiter.cost, limit);
    if (waiter.method === "peek" || !decision.allowed) waiter.resolve(decision);
  }
}

/**
 * Whether an add was refused where a compare-and-swap may work: another window has just taken the key, or the
 * namespace is above its quota.
 * After an attempt that may have counted, a swap could count the request again. After contention, no time is left.
 */
export function needsSwap(error: unknown): boolean {
  if (!(error instanceof GyreError) || error.indeterminate || error.contended) return false;
  return error.status === 409;
}

/** The write has the deadline of the latest call. An earlier one could time out during it, and still be counted. */
export function refuseIfLate(waiter: Waiter): void {
  try {
    waiter.call("write");
  } catch (error) {
    waiter.reject(error);
  }
}

/** In order, each call that the log has room for after the ones before it. */
function fitting({ log, limit }: Round, waiters: readonly Waiter[]): Waiter[] {
  let room = limit - log.used;
  return waiters.filter(({ cost }) => {
    if (cost > room) return false;
    room -= cost;
    return true;
  });
}

/** Counts all of these calls or none. Returns false in that case, and leaves several calls waiting. */
async function count(round: Round, group: readonly Waiter[]): Promise<boolean> {
  if (group.length === 0) return true;
  const { log, limit } = round;
  const total = costOf(group);
  const { allowed, used, resetMs } = await add(round, group, total);
  // The responses to parts arrive in any order.
  log.catchUp(Math.max(used, log.used));
  if (!allowed && group.length > 1) return false;
  let remaining = limit - used + total;
  for (const { cost, resolve } of group) {
    remaining -= cost;
    resolve({ allowed, remaining: Math.max(0, remaining), resetMs });
  }
  return allowed;
}

async function add(
  { client, key, limit, windowMs, log, call }: Round,
  group: readonly Waiter[],
  by: number,
): Promise<Omit<Decision, "remaining"> & { readonly used: number }> {
  // The log's times are those of the clients, as in a swap, so the node's clock must not date it.
  const options = { max: limit, windowMs, atMs: log.nowMs };
  for (const waiter of group) waiter.isInWrite = true;
  try {
    const { value, expires } = await outlastCrowd(call, (next) =>
      client.add(key, by, { ...next, ...options }),
    );
    return { allowed: true, used: value, resetMs: msOf(expires) };
  } catch (error) {
    if (isConflict(error) && error.reason === "out_of_range") {
      const { value, expiresAtMs } = error.problem;
      return { allowed: false, used: Number(value), resetMs: Number(expiresAtMs) };
    }
    // The error of another part would say nothing about this write.
    if (!needsSwap(error)) for (const waiter of group) waiter.reject(error);
    throw error;
  } finally {
    for (const waiter of group) waiter.isInWrite = false;
  }
}

function costOf(waiters: readonly Waiter[]): number {
  return waiters.reduce((sum, { cost }) => sum + cost, 0);
}
