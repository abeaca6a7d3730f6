/** Runs a get: quorum read, conflict resolution, a fetch of the chosen value if it is missing, and read repair. */

import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { type ConflictPolicy, resolve } from "../../core/records/conflict.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import { within } from "../../env/worker.ts";
import type { ReadResponse } from "../messages/data-messages.ts";
import type { LocalRead, Needs, RecordMerge } from "../replica/context.ts";
import { ownerPatienceMs } from "../replica/peer-times.ts";
import type { Failure, GetOutcome, GetRequest } from "../replica/requests.ts";
import { type Plan, planOf } from "../routing/plan.ts";
import { type Route, votersOf } from "../routing/route.ts";
import { fetchValues, lacksValue } from "./fetch-values.ts";
import { mergeResponses } from "./merge-responses.ts";
import { ReadRepair } from "./read-repair.ts";
import { type Asked, ReadRound, type ReadRoundResult } from "./read-round.ts";
import { type Copies, searchOf, widened, withHolders } from "./session-reads.ts";
import { SpareBudget } from "./spare-budget.ts";
import { withStrays } from "./stray-writes.ts";

type Deps = RecordMerge &
  LocalRead &
  Needs<"adoptRefusal" | "clock" | "hints" | "region"> &
  Needs<"peerTimes" | "scheduler" | "sessionLostMs" | "deadlines">;

/** One get in this many asks every owner, so that a replica too far away for any quorum is repaired too. */
const ASK_ALL_ONE_IN = 16;
/**
 * All gets within this interval share one draw, so that they share a peer request. With a draw for each, they caused
 * nearly as many requests as all other reads of a busy node.
 */
const ASK_ALL_LOT_MS = 2;
/**
 * Attempts of a get. It is retried under a newer layout, or when a value could not be fetched. A rebalance round that
 * moves little data makes three layouts in a second.
 */
const ROUNDS_MAX = 5;

/** Whether the caller needs values that are missing from the merged record or the chosen siblings. */
type Lacks = (record: CausalRecord, chosen: readonly Sibling[]) => boolean;

const lacksChosen: Lacks = (_record, chosen) => chosen.some(lacksValue);

export class Reader {
  readonly #r: Deps;
  readonly #repair: ReadRepair;
  readonly spares = new SpareBudget();
  #asked: "all" | "enough" = "enough";
  #nextLotMs = Number.NEGATIVE_INFINITY;

  constructor(r: Deps) {
    this.#r = r;
    this.#repair = new ReadRepair(r);
  }

  /** Continues a get whose first requests were sent together with others. */
  resume(request: GetRequest, asked: Asked): Promise<GetOutcome> {
    return this.get(request, lacksChosen, asked);
  }

  async get(request: GetRequest, lacks: Lacks = lacksChosen, asked?: Asked): Promise<GetOutcome> {
    const beganMs = asked?.beganMs ?? this.#r.env.clock.monotonicMs();
    const deadlineMs = beganMs + request.timeoutMs;
    let acks: AckCounts = { primary: 0, fallback: 0, of: 0 };
    this.spares.earn();
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const first = round === 0 ? asked : undefined;
      const planned = first?.plan ?? planOf(this.#r, request);
      if ("status" in planned) return planned;
      let { session } = request;
      const search = searchOf(session, planned.route);
      const plan = widened(planned, search);
      if (search === "any" && session !== null) {
        session = await withStrays(this.#r, plan.route, request.key, session, deadlineMs);
        if (this.#r.membership.layout() !== plan.route.layout) continue;
        if (session === null)
          return this.#sessionNotReached({ ...acks, of: plan.requirement.needed });
      }
      const asking = new ReadRound(this.#r, plan, request.key, deadlineMs, session);
      const result = await asking.run(first ?? this.whomToAsk(beganMs), this.spares);
      if (result.outcome === "stale-layout") continue;
      const isFirst = request.session !== null && result.outcome === "won";
      const copies = isFirst
        ? await this.#repairFirst(request, plan.route, result.responses, beganMs, deadlineMs)
        : null;
      if (!isFirst || !result.isSettled)
        this.#repairBehind(request.key, plan.route, result, beganMs);
      if (result.outcome === "lost") return this.#notReached(plan, result);
      if (result.outcome === "behind") {
        // A fallback may have handed the write off to an owner during this read, so read once more.
        if (round === 0 && this.#r.env.clock.monotonicMs() < deadlineMs) continue;
        return this.#sessionNotReached(result.tally.counts());
      }
      const response = await this.#respond(request, plan.route, result, deadlineMs, lacks);
      if (response !== null) return withHolders(response, plan.route, copies);
      acks = result.tally.counts();
      if (this.#r.env.clock.monotonicMs() >= deadlineMs) break;
    }
    this.#r.counters.getsWithoutQuorum++;
    return {
      status: "quorum-not-reached",
      acks,
      needed: acks.primary + 1,
      indeterminate: false,
    };
  }

  /** Resolves when the running repairs have finished: for tests and a clean stop. */
  idle(): Promise<void> {
    return this.#repair.idle();
  }

  /** Decided by lot. */
  whomToAsk(nowMs: number): "all" | "enough" {
    if (nowMs >= this.#nextLotMs) {
      this.#nextLotMs = nowMs + ASK_ALL_LOT_MS;
      this.#asked = this.#r.env.random.below(ASK_ALL_ONE_IN) === 0 ? "all" : "enough";
    }
    return this.#asked;
  }

  #notReached({ requirement, isWidened }: Plan, result: ReadRoundResult): Failure {
    if (isWidened) return this.#sessionNotReached(result.tally.counts());
    this.#r.counters.getsWithoutQuorum++;
    return {
      status: "quorum-not-reached",
      acks: result.tally.counts(),
      needed: requirement.needed,
      indeterminate: false,
    };
  }

  /** Only fallbacks have responded, with nothing live. An owner may still have a value, so this is no 404. */
  #noOwner(acks: AckCounts): Failure {
    this.#r.counters.getsWithoutQuorum++;
    return { status: "quorum-not-reached", acks, needed: 1, indeterminate: false };
  }

  #sessionNotReached(acks: AckCounts): Failure {
    this.#r.counters.sessionsNotReached++;
    return { status: "session-not-reached", acks };
  }

  /**
   * Null when a chosen value cannot be fetched: its holders are down or have a newer layout. The caller reads again.
   */
  async #respond(
    request: GetRequest,
    route: Route,
    result: ReadRoundResult,
    deadlineMs: number,
    lacks: Lacks,
  ): Promise<GetOutcome | null> {
    const acks = result.tally.counts();
    let record = mergeResponses(result.responses);
    if (record === null) {
      return { status: "ok", record, chosen: [], liveSiblings: 0, deletedSiblings: 0, acks };
    }
    const nowMs = this.#r.clock.nowForExpiryMs(request.session?.newestStamp);
    let resolved = this.#resolve(record, result.responses, route, request.conflict, nowMs);
    if (lacks(record, resolved.chosen)) {
      if (result.overtaken !== null) {
        // A response with values takes longer. Wait for it, instead of transferring them again from the spare owner.
        const { clock } = this.#r.env;
        const { values, untilMs } = result.overtaken;
        await within(clock, Math.max(0, untilMs - clock.monotonicMs()), values);
        return this.#respond(request, route, { ...result, overtaken: null }, deadlineMs, lacks);
      }
      // Later responses are not in the merged record, so they must not vote: one that has seen a sibling without
      // holding it would seem to have replaced it.
      const responses = new Map(result.responses);
      const resolveAgain = (whole: CausalRecord) =>
        this.#resolve(whole, responses, route, request.conflict, nowMs);
      const isLacking = (whole: CausalRecord) => lacks(whole, resolveAgain(whole).chosen);
      const { key } = request;
      record = await fetchValues(this.#r, route, key, record, responses, deadlineMs, isLacking);
      resolved = resolveAgain(record);
      if (lacks(record, resolved.chosen)) return null;
    }
    if (acks.primary === 0 && resolved.chosen.length === 0) return this.#noOwner(acks);
    return {
      status: "ok",
      record,
      chosen: resolved.chosen,
      liveSiblings: resolved.live,
      deletedSiblings: resolved.deletedOrExpired,
      acks,
    };
  }

  #resolve(
    record: CausalRecord,
    heard: ReadonlyMap<NodeId, ReadResponse>,
    route: Route,
    policy: ConflictPolicy,
    nowMs: number,
  ): ReturnType<typeof resolve> {
    const { reads } = route.owners;
    const responses: (CausalRecord | null)[] = [];
    if (policy === "majority" && record.siblings.length > 1) {
      // A fallback has no vote: its absent owner may hold more than the hint.
      for (const [node, response] of heard) {
        if (response.counts && reads.includes(node)) responses.push(response.record);
      }
    }
    return resolve({ record, responses, ...votersOf(route.layout, reads), policy, nowMs });
  }

  /**
   * Repairs the replicas that responded before a session gets its result, so that its next read does not depend on one
   * replica. The guarantee itself rests on the minimum context, so a slow repair is awaited only briefly.
   */
  async #repairFirst(
    { key, session }: GetRequest,
    route: Route,
    heard: ReadonlyMap<NodeId, ReadResponse>,
    beganMs: number,
    deadlineMs: number,
  ): Promise<Copies> {
    // Late responses are repaired in the background.
    const responses = new Map(heard);
    if (session?.needsMajority === true) this.#addOtherSet(route, responses);
    const copies = { heard, sent: mergeResponses(responses), repaired: new Set<NodeId>() };
    if (agree(responses)) return copies;
    const repaired = this.#repair.after(Promise.resolve(), () =>
      this.#repair.run(key, route, responses, beganMs, copies.repaired),
    );
    const leftMs = deadlineMs - this.#r.env.clock.monotonicMs();
    let patienceMs = 0;
    for (const node of responses.keys()) {
      patienceMs = Math.max(patienceMs, ownerPatienceMs(this.#r.peerTimes, node, leftMs));
    }
    await within(this.#r.env.clock, patienceMs, repaired);
    return copies;
  }

  /** A moving shard has a second set of owners, which is not read. They are repaired as if they had nothing. */
  #addOtherSet({ owners }: Route, responses: Map<NodeId, ReadResponse>): void {
    if (owners.writes.length === 1) return;
    for (const owner of owners.all) {
      const isAway =
        this.#r.membership.liveness(owner) === "down" || this.#r.peerTimes.isSilent(owner);
      if (!isAway && !responses.has(owner)) responses.set(owner, { record: null, counts: false });
    }
  }

  /** Repairs in the background, once every node that was asked has responded or failed. */
  #repairBehind(key: Key, route: Route, result: ReadRoundResult, beganMs: number): void {
    if (result.isSettled && agree(result.responses)) return;
    void this.#repair.after(result.settled, () =>
      this.#repair.run(key, route, result.responses, beganMs),
    );
  }
}

/** Compares by identity: a replica with the same record says only that, which decodes to this node's own object. */
function agree(responses: ReadonlyMap<NodeId, ReadResponse>): boolean {
  let first: CausalRecord | null | undefined;
  for (const { record } of responses.values()) {
    if (first === undefined) first = record;
    else if (record !== first) return false;
  }
  return true;
}
