/**
 * Forwards a put to the key's home member or the nearest owner, or to a fallback when no owner is reachable. Another
 * node is tried only if the previous one certainly did not execute the put.
 */

import { PeerError, type WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import { isBytes } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { MEMBERS_MAX } from "../../core/base/limits.ts";
import { firstOwnerFor, nextFallback } from "../../core/layout/fallbacks.ts";
import { within } from "../../env/worker.ts";
import { decodeOutcome, encodeForward, FORWARD } from "../messages/forward-message.ts";
import type { Needs, RecordSend } from "../replica/context.ts";
import { isConditional } from "../replica/precondition.ts";
import type { PutOutcome, PutRequest } from "../replica/requests.ts";
import { fallbackHealth } from "../routing/fallbacks.ts";
import { otherHomeMember } from "../routing/home-member.ts";
import type { PutPlan } from "../routing/plan.ts";
import { isResponsive, nearestFirst, type Route, routeOf } from "../routing/route.ts";
import { VALUE_NOT_FETCHED } from "../values/own-values.ts";
import type { ConditionalForward, ConditionalForwards } from "./conditional-forwards.ts";
import { isReadingDelete } from "./delete-read.ts";

type Deps = RecordSend &
  Needs<"adoptRefusal" | "hints" | "localChannel" | "may" | "peerTimes" | "region" | "self">;

/** A node that refuses has not executed the put. After these refusals another node may accept it. */
const TRY_ANOTHER = new Set([
  "not_home",
  "stale_layout",
  "overloaded",
  "disk_full",
  "rehello",
  "not_ready",
  // A clock jump at the refusing node made the message seem too old. Another node may not think so.
  "expired",
  // The refusing node has the same layout version, but had no disk space for the namespace.
  "namespace_not_found",
  VALUE_NOT_FETCHED,
]);

/**
 * Puts share an HTTP request if they will take equally long: same options, and responsive owners in the same regions.
 * Any other put travels alone, so that it delays no other.
 */
export function groupOf(r: Deps, request: PutRequest, route: Route): string | undefined {
  if (request.isBulk === true) return bulkGroupOf(r, request, route);
  const { consistency, content, sloppy } = request;
  if (!isBytes(content.value)) return undefined;
  if (!route.owners.all.every((owner) => isResponsive(r, owner))) return undefined;
  const regions = route.owners.all.map((owner) => route.layout.regionOf(owner)).sort();
  const readsFirst =
    content.idempotencyKey !== "" || isReadingDelete(request) || isConditional(request);
  return JSON.stringify([consistency, sloppy, readsFirst, regions]);
}

/**
 * The puts of a slice always share requests, since their batch waits for the slowest anyway. Those with an unresponsive
 * owner are kept apart, so that the others leave the window in time.
 */
function bulkGroupOf(r: Deps, { content }: PutRequest, { owners }: Route): string | undefined {
  if (!isBytes(content.value)) return undefined;
  return owners.all.every((owner) => isResponsive(r, owner)) ? "bulk" : "bulk-degraded";
}

function groupOfAttempt(
  r: Deps,
  request: PutRequest,
  route: Route,
  attempt: number,
): string | undefined {
  if (request.isBulk === true) return groupOf(r, request, route);
  // A conditional put without a judge may have to wait for its rivals.
  return attempt === 0 && !isConditional(request) ? groupOf(r, request, route) : undefined;
}

/**
 * `plan`: under the current layout. `fallback` coordinates the put here; null when only owners may coordinate.
 * REQUIRES: the caller keeps a large value, which the other node fetches in pieces.
 */
export async function forwardPut(
  r: Deps,
  request: PutRequest,
  plan: PutPlan,
  conditionals: ConditionalForwards,
  fallback: ((request: PutRequest) => Promise<PutOutcome>) | null = null,
): Promise<PutOutcome> {
  const { clock } = r.env;
  const deadlineMs = clock.monotonicMs() + request.timeoutMs;
  const requestId = r.env.random.bytes(16);
  let { route } = plan;
  // A database that may be a copy does not act as a fallback.
  const tried = new Set<NodeId>(r.may.coordinate ? [] : [r.self]);
  const sloppy = fallback !== null && plan.sloppy;
  let overloaded = false;
  /** The nodes whose disks are full, each with its message. */
  const full = new Map<NodeId, string>();
  const terms = termsOf(plan);
  let conditional: ConditionalForward | null = null;
  // Bounded: every pass either returns or marks one more node as tried.
  for (let attempt = 0; attempt < MEMBERS_MAX; attempt++) {
    while (conditional?.hasRivalsAt(full) && clock.monotonicMs() < deadlineMs) {
      const leftMs = Math.ceil(deadlineMs - clock.monotonicMs());
      await within(clock, leftMs, conditional.whenRivalEnds());
    }
    if (full.size > 0 && conditional?.isOvertaken) break;
    if (fallback === null && conditionals.areTakenBack(request)) break;
    // A fallback is no help when owners are overloaded or all their disks are full: its hints would only add to that.
    const isFull = route.owners.reads.every((owner) => full.has(owner));
    const home = otherHomeMember(r, route);
    const node =
      settledCoordinator(r, home, conditionals.coordinatorOf(request), route, tried) ??
      nextCoordinator(r, request, route, tried, sloppy && !overloaded && !isFull);
    const timeoutMs = deadlineMs - clock.monotonicMs();
    const here = node === r.self ? fallback : undefined;
    if (node === null || here === null || timeoutMs <= 0) break;
    tried.add(node);
    conditional = conditionals.note(request, node, deadlineMs);
    const { layout, owners } = route;
    const isOwner = owners.reads.includes(node);
    const asFallback = !isOwner && node !== home;
    try {
      const encode = () => encodeForward(requestId, layout.version, request, asFallback);
      const group = groupOfAttempt(r, request, route, attempt);
      const options = { timeoutMs, queue: "direct", group } as const;
      const outcome = here
        ? await here({ ...request, timeoutMs })
        : outcomeOf(await r.channel.send(node, FORWARD, encode(), options), terms);
      conditional?.end(outcome);
      // That node stored nothing, and others may have free space.
      if (outcome.status !== "disk-full") return outcome;
      full.set(node, outcome.disk ?? `node ${node}`);
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      const failure = failureOf(error, terms);
      conditional?.end(failure);
      if (!mayTryAnother(error)) return failure;
      // The home member responds, and still coordinates the puts that it has accepted.
      if (node === home && error.code === "overloaded") return { status: "overloaded" };
      overloaded ||= isOwner && error.code === "overloaded";
      if (error.code === "disk_full" || error.code === "namespace_not_found") {
        full.set(node, `node ${node}`);
      }
      if (error.code === "stale_layout") {
        r.adoptRefusal(error.detail);
        const newer = r.membership.layout();
        const again = newer === undefined ? undefined : routeOf(newer, request.key);
        if (again === undefined) return { status: "namespace-not-found" };
        if (again.layout.version > layout.version) tried.delete(node);
        route = again;
      }
    }
  }
  if (overloaded) return { status: "overloaded" };
  if (full.size === 0) return notReached(terms, false);
  return { status: "disk-full", disk: [...full.values()].join(", ") };
}

/** The node that decides on the key's other puts, if it can take this one: the home member, or else `earlier`. */
function settledCoordinator(
  r: Deps,
  home: NodeId | null,
  earlier: NodeId | null,
  { owners }: Route,
  tried: ReadonlySet<NodeId>,
): NodeId | null {
  if (home !== null && !tried.has(home)) return home;
  if (earlier === null || tried.has(earlier)) return null;
  return owners.reads.includes(earlier) && isResponsive(r, earlier) ? earlier : null;
}

/**
 * The node to try next, or null. The order is: responsive owners, nearest first; if fallbacks are allowed, this node
 * and then the next healthy one on the ring; last the owners that are believed down.
 */
function nextCoordinator(
  r: Deps,
  { content: { value: given } }: PutRequest,
  route: Route,
  tried: ReadonlySet<NodeId>,
  sloppy: boolean,
): NodeId | null {
  const { layout, policy, partition, owners } = route;
  const untried = nearestFirst(r, layout, owners.reads).filter((owner) => !tried.has(owner));
  // The owner that has received the upload may no longer be the nearest.
  if (!isBytes(given)) {
    const holder = untried.find((owner) => r.underWay.pushedTo(owner, given.value) !== undefined);
    if (holder !== undefined && isResponsive(r, holder)) return holder;
  }
  const responsive = untried.find((owner) => isResponsive(r, owner));
  if (responsive !== undefined) return responsive;
  const [nearest] = untried;
  if (!sloppy) return nearest ?? null;
  const here =
    !tried.has(r.self) && !r.hints.isFull && firstOwnerFor(layout, route, owners.all, r.self);
  if (typeof here === "string") return r.self;
  for (const owner of owners.all) {
    const node = nextFallback(
      layout.fallbacks(policy, partition, owner),
      (one) => one === r.self || tried.has(one),
      (one) => fallbackHealth(r, one),
    );
    if (node !== null) return node;
  }
  return nearest ?? null;
}

/** The counts to report when no coordinator has responded. */
interface Terms {
  readonly owners: number;
  readonly needed: number;
}

export function termsOf({ route, needed }: PutPlan): Terms {
  return { owners: route.owners.all.length, needed };
}

/** A node that responds has executed the put. If the response cannot be decoded, the put is indeterminate. */
export function outcomeOf(response: WireFields, terms: Terms): PutOutcome {
  try {
    return decodeOutcome(response);
  } catch (error) {
    if (error instanceof PeerError) return notReached(terms, true);
    throw error;
  }
}

function notReached({ owners, needed }: Terms, indeterminate: boolean): PutOutcome {
  return {
    status: "quorum-not-reached",
    acks: { primary: 0, fallback: 0, of: owners },
    needed,
    indeterminate,
  };
}

export function mayTryAnother({ outcome, code }: PeerError): boolean {
  return outcome === "refused" ? TRY_ANOTHER.has(code) : outcome !== "timeout";
}

export function failureOf(error: PeerError, terms: Terms): PutOutcome {
  if (error.outcome === "timeout") return notReached(terms, true);
  if (error.code === "not_formed") return { status: "not-formed" };
  // "duplicate" and "internal" do not say whether the first attempt took effect.
  return notReached(terms, error.code === "internal" || error.code === "duplicate");
}
