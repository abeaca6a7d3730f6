/**
 * Brings all conditional writes of a key to one coordinator, which lets only one of a race win (put-check.ts).
 *
 * A key's judge is its first reachable owner in ring order. A write travels in two stages:
 *
 * 1. To the judge. An owner passes it only to earlier owners, so it cannot circle. An owner that receives it looks for
 *    an earlier one too, because the sender may not know that one to be back.
 * 2. From the judge to the coordinator. That is the judge itself, unless it is unfit: it is starting or stopping, or
 *    its disk or clock is in trouble. It then hands the write to a later owner, but all rivals still pass through it.
 *
 * In each stage a write waits while its rivals are under way at another node. The stages have separate turns, because
 * a write that an owner has sent to the judge may be handed back to it.
 */
import { hasClusterVersion } from "../../cluster/members/new-features.ts";
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { MEMBERS_MAX, PEER_SILENT_MS } from "../../core/base/limits.ts";
import { isBelowQuorum } from "../../core/layout/consistency.ts";
import { within } from "../../env/worker.ts";
import { encodeForward, FORWARD } from "../messages/forward-message.ts";
import { failureOf, groupOf, mayTryAnother, outcomeOf, termsOf } from "../put/forward.ts";
import type { PutPath } from "../put/put-path.ts";
import type { Replication } from "../replica/context.ts";
import { isConditional } from "../replica/precondition.ts";
import type { PutOutcome, PutRequest } from "../replica/requests.ts";
import type { PutPlan } from "../routing/plan.ts";
import { isResponsive, type Route } from "../routing/route.ts";
import { LateOwners } from "./late-owners.ts";
import { Turns } from "./turns.ts";

export interface JudgedPut {
  readonly r: Replication;
  readonly putPath: PutPath;
  readonly request: PutRequest;
  /** Why this node must not coordinate a put that a peer has sent, even if no other owner does. */
  readonly refusal?: (() => PeerError | null) | undefined;
}

interface Trip extends JudgedPut {
  readonly deadlineMs: number;
}

interface Stage {
  readonly turns: Turns;
  /** The nodes that may take the write, best first. */
  candidates(route: Route): readonly NodeId[];
  /** Runs the write at this node. REQUIRES: no await since `plan` was made. */
  here(request: PutRequest, plan: PutPlan): Promise<PutOutcome>;
  /** Takes the news that a node has not stored the write. Returns its outcome, or null to try the next node. */
  onRefusal(node: NodeId, refusal: PutOutcome | null): PutOutcome | null;
}

type Absence = "starting" | "stopping";

export class Judge {
  readonly #r: Replication;
  readonly #toJudge: Turns;
  readonly #toCoordinator: Turns;
  readonly #late: LateOwners;
  readonly #absences = new Set<Absence>();
  /** The writes that are in the second stage here. */
  readonly #deciding = new Set<Promise<PutOutcome>>();
  /** How often a member has announced its return. */
  #returns = 0;

  constructor(r: Replication) {
    this.#r = r;
    this.#toJudge = new Turns(r);
    this.#toCoordinator = new Turns(r);
    this.#late = new LateOwners(r, (node) => this.#isReachable(node));
  }

  /** A write below `quorum` stays in its region, and a node of 0.8.0 coordinates whatever it is sent. */
  takes(request: Omit<PutRequest, "namespace" | "timeoutMs">): boolean {
    if (!isConditional(request) || isBelowQuorum(request.consistency)) return false;
    return hasClusterVersion(this.#r.membership, 9);
  }

  /**
   * Runs the put of a client, or of the peer `from`. Null if this node is no owner and none has executed the put.
   * @throws PeerError the put's `refusal`
   */
  put(put: JudgedPut, from: NodeId | null = null): Promise<PutOutcome | null> {
    const { r, putPath, request } = put;
    const plan = putPath.plan(request);
    if ("status" in plan) return Promise.resolve(plan);
    const trip = { ...put, deadlineMs: r.env.clock.monotonicMs() + request.timeoutMs };
    const { reads } = plan.route.owners;
    const isHandedOver = from !== null && reads.includes(from) && isBefore(reads, from, r.self);
    if (isHandedOver) return this.#decide(trip);
    return this.#travel(trip, {
      turns: this.#toJudge,
      candidates: ({ owners }) => owners.reads.filter((owner) => this.#isReachable(owner)),
      here: () => this.#decide(trip),
      // A judge that is overloaded still takes other writes, and one with a full disk has tried the later owners.
      onRefusal: (_node, refusal) => refusal,
    });
  }

  /** From now on, this node hands its writes to later owners. */
  stepAside(reason: Absence): void {
    this.#absences.add(reason);
  }

  resume(reason: Absence): void {
    this.#absences.delete(reason);
  }

  /** Steps aside for good. Resolves when another owner may judge, or when a peer that delays that counts as silent. */
  async leave(): Promise<void> {
    this.stepAside("stopping");
    await within(this.#r.env.clock, PEER_SILENT_MS, this.finished());
  }

  /** Resolves when the writes that this node is judging now have ended. Later ones are not awaited. */
  async finished(): Promise<void> {
    await Promise.allSettled(this.#deciding);
  }

  /** A member is back, so the failures to reach it no longer count for the writes that are under way. */
  noteReturn(): void {
    this.#returns++;
  }

  /** A node that has just started takes every member for down until it has heard of it, so it must try them. */
  #isReachable(node: NodeId): boolean {
    if (this.#absences.has("starting")) return !this.#r.peerTimes.isSilent(node);
    return isResponsive(this.#r, node);
  }

  #decide(trip: Trip): Promise<PutOutcome> {
    const deciding = this.#findCoordinator(trip).finally(() => this.#deciding.delete(deciding));
    this.#deciding.add(deciding);
    return deciding;
  }

  async #findCoordinator(trip: Trip): Promise<PutOutcome> {
    const { r, putPath } = trip;
    /** The messages of the nodes whose disks are full. */
    const full = new Map<NodeId, string>();
    const outcome = await this.#travel(trip, {
      turns: this.#toCoordinator,
      candidates: (route) => {
        // Another owner that reports a full disk has tried those after it.
        const areLaterFull = full.size > Number(full.has(r.self));
        return this.#coordinators(trip, route).filter((node) => node === r.self || !areLaterFull);
      },
      here: (request, plan) => putPath.coordinate(request, false, plan),
      onRefusal: (node, refusal) => {
        if (refusal?.status === "disk-full") full.set(node, refusal.disk ?? `node ${node}`);
        return null;
      },
    });
    if (outcome !== null) return outcome;
    if (full.size > 0) return { status: "disk-full", disk: [...full.values()].join(", ") };
    const refusal = trip.refusal?.() ?? null;
    if (refusal !== null) throw refusal;
    // The shard has moved away. The node that has the client starts again.
    return { status: "not-formed" };
  }

  /** An unfit judge comes last, since a write at a node with a wrong clock is better than none. */
  #coordinators({ r, refusal }: Trip, route: Route): readonly NodeId[] {
    const { reads } = route.owners;
    if (!reads.includes(r.self)) return [];
    const later = reads.filter((one) => isBefore(reads, r.self, one) && this.#isReachable(one));
    if ((refusal?.() ?? null) !== null) return later;
    const isInTrouble = r.clockIsOff() || r.store.isStalled || !r.may.acknowledge(route);
    const isFit = this.#absences.size === 0 && r.may.coordinate && !isInTrouble;
    return isFit ? [r.self, ...later] : [...later, r.self];
  }

  /** Offers the write to one candidate after another. Null if none has executed it. */
  async #travel(trip: Trip, stage: Stage): Promise<PutOutcome | null> {
    const { r, putPath, request, deadlineMs } = trip;
    const tried = new Set<NodeId>();
    let returns = this.#returns;
    const choose = (): Choice | PutOutcome | null => {
      if (returns !== this.#returns) tried.clear();
      returns = this.#returns;
      const plan = putPath.plan(request);
      if ("status" in plan) return plan;
      const node = stage.candidates(plan.route).find((one) => !tried.has(one));
      return node === undefined ? null : { plan, node };
    };
    for (let attempt = 0; attempt < MEMBERS_MAX; attempt++) {
      let choice = choose();
      if (choice === null || "status" in choice) return choice;
      const { node } = choice;
      const turn = stage.turns.take(request.key, node, deadlineMs);
      try {
        if (turn.ready !== null) {
          await turn.ready;
          choice = choose();
          if (choice === null || "status" in choice || choice.node !== node) continue;
        }
        const timeoutMs = deadlineMs - r.env.clock.monotonicMs();
        // After the deadline the client may write again, and this write would hide that one.
        if (timeoutMs <= 0) return { status: "overloaded" };
        const timed = { ...request, timeoutMs };
        const result = await (node === r.self
          ? stage.here(timed, choice.plan)
          : this.#forward(trip, timed, choice));
        if (!(result instanceof PeerError) && result.status !== "disk-full") return result;
        if (result instanceof PeerError && hasNewerLayout(r, choice)) continue;
        tried.add(node);
        const outcome = stage.onRefusal(node, refusalOf(result));
        if (outcome !== null) return outcome;
      } finally {
        turn.end();
      }
    }
    return { status: "overloaded" };
  }

  /** As `forwardTo`, but a node that is overdue must first show that it responds. */
  async #forward(
    { r, deadlineMs }: Trip,
    request: PutRequest,
    choice: Choice,
  ): Promise<PutOutcome | PeerError> {
    if (!r.peerTimes.isOverdue(choice.node)) return await forwardTo(r, request, choice);
    const hangs = await this.#late.hangs(choice.node, deadlineMs);
    const timeoutMs = deadlineMs - r.env.clock.monotonicMs();
    if (timeoutMs <= 0) return { status: "overloaded" };
    if (hangs) return new PeerError("unreachable", "timeout", "Not sent: the owner is silent");
    return await forwardTo(r, { ...request, timeoutMs }, choice);
  }
}

interface Choice {
  readonly plan: PutPlan;
  readonly node: NodeId;
}

/** The outcome, or the error of a node that certainly has not executed the put. */
async function forwardTo(
  r: Replication,
  request: PutRequest,
  { plan, node }: Choice,
): Promise<PutOutcome | PeerError> {
  const { route } = plan;
  const fields = encodeForward(r.env.random.bytes(16), route.layout.version, request, false);
  const group = groupOf(r, request, route);
  const options = { timeoutMs: request.timeoutMs, queue: "direct", group } as const;
  r.counters.forwards++;
  try {
    return outcomeOf(await r.channel.send(node, FORWARD, fields, options), termsOf(plan));
  } catch (error) {
    if (!(error instanceof PeerError)) throw error;
    if (error.code === "stale_layout") r.adoptRefusal(error.detail);
    // A node that waits for its co-owners after a restart says `not_formed`, while the others take writes.
    if (mayTryAnother(error) || error.code === "not_formed") return error;
    return failureOf(error, termsOf(plan));
  }
}

/** What a refusal means for the client if no other node is tried. Null if the node counts as unreachable. */
function refusalOf(result: PutOutcome | PeerError): PutOutcome | null {
  if (!(result instanceof PeerError)) return result;
  return result.code === "overloaded" ? { status: "overloaded" } : null;
}

function hasNewerLayout({ membership }: Replication, { plan }: Choice): boolean {
  return membership.layout()?.version !== plan.route.layout.version;
}

function isBefore(owners: readonly NodeId[], one: NodeId, other: NodeId): boolean {
  return owners.indexOf(one) < owners.indexOf(other);
}
