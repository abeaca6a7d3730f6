/**
 * Runs the gets of one turn together. Keys that ask the same owners share one message to each, and one timer. A get
 * ends here if its quorum responds in time with one and the same plain record. Every other continues in Reader, which
 * takes over the responses, and then merges, repairs, and asks further owners and fallbacks.
 */

import type { NamespaceId, NodeId } from "../../core/base/ids.ts";
import { DIGEST_INLINE_BYTES } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { majorityOf, type Requirement } from "../../core/layout/consistency.ts";
import { type AckCounts, QuorumTally } from "../../core/layout/quorum.ts";
import { resolve } from "../../core/records/conflict.ts";
import { equalRecords } from "../../core/records/record.ts";
import type { SessionDemand } from "../../core/records/session.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import {
  decodeReadResponse,
  encodeRead,
  READ,
  type ReadResponse,
} from "../messages/data-messages.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import { ownerPatienceMs } from "../replica/peer-times.ts";
import type { GetFound, GetOutcome, GetRequest } from "../replica/requests.ts";
import { type Plan, planOf } from "../routing/plan.ts";
import { nearestFirst } from "../routing/route.ts";
import { lacksValue } from "./fetch-values.ts";
import { type Asked, WHOLE } from "./read-round.ts";
import {
  decodeReadSliceResponse,
  encodeReadSlice,
  isPlain,
  type PlainRead,
  plainRead,
  READ_SLICE,
  READ_SLICE_KEYS_MAX,
  type SliceRead,
  type SliceResponses,
} from "./read-slice-message.ts";
import type { Reader } from "./reader.ts";
import { searchOf, widened } from "./session-reads.ts";

type Deps = LocalRead & Needs<"channel" | "clock" | "peerTimes" | "region" | "self">;

const NO_VOTES: readonly CausalRecord[] = [];

interface Get extends SliceRead {
  readonly request: GetRequest;
  readonly plan: Plan;
  readonly beganMs: number;
  readonly resolve: (outcome: GetOutcome | Promise<GetOutcome>) => void;
}

/** The owners that gets with one requirement ask in this turn. */
interface Quorum {
  /** Nearest first. The first has the values. */
  readonly asked: readonly NodeId[];
  /** The nearest of the other owners. */
  readonly spare: NodeId | undefined;
  readonly acks: AckCounts;
}

interface Group extends Quorum {
  readonly layout: ActiveLayout;
  readonly namespace: NamespaceId;
  readonly gets: Get[];
}

export class SharedReads {
  readonly #r: Deps;
  readonly #reader: Reader;
  readonly #isBulk: boolean;
  /** Of this turn. Null where an owner that is needed does not take shared reads. */
  readonly #quorums = new Map<Requirement, Quorum | null>();
  #groups: Group[] = [];

  /** The gets of a batch's slice all start in one promise job, and never ask all owners by lot. */
  constructor(r: Deps, reader: Reader, traffic: "single" | "bulk") {
    this.#r = r;
    this.#reader = reader;
    this.#isBulk = traffic === "bulk";
  }

  get(request: GetRequest): GetOutcome | Promise<GetOutcome> {
    const r = this.#r;
    const beganMs = r.env.clock.monotonicMs();
    const asksAll = !this.#isBulk && this.#reader.whomToAsk(beganMs) === "all";
    const { key, session } = request;
    if (asksAll || session?.minimum != null) return this.#reader.get(request);
    const asked = planOf(r, request);
    if ("status" in asked) return asked;
    const plan = session === null ? asked : sessionPlan(asked, session);
    if (plan === null) return this.#reader.get(request);
    const quorum = this.#quorumOf(plan);
    if (quorum === null) return this.#reader.get(request);
    const isOwner = quorum.asked[0] === r.self;
    const known = isOwner ? plainRead(r, key) : null;
    if (known === undefined) return this.#reader.get(request);
    if (isOwner && quorum.asked.length === 1) return this.#found(request, known, quorum.acks);
    const { gets } = this.#groupOf(quorum, plan.route.layout, key.namespace);
    return new Promise((resolve) => gets.push({ key, known, request, plan, beganMs, resolve }));
  }

  #quorumOf({ requirement, route }: Plan): Quorum | null {
    const known = this.#quorums.get(requirement);
    if (known !== undefined) return known;
    if (this.#quorums.size === 0) {
      if (this.#isBulk) void Promise.resolve().then(this.#flush);
      else this.#r.env.clock.endOfTurn(this.#flush);
    }
    const nearest = nearestFirst(this.#r, route.layout, route.owners.reads);
    const tally = new QuorumTally(requirement);
    const asked: NodeId[] = [];
    let areResponsive = true;
    for (const node of nearest) {
      if (!tally.needs(node)) continue;
      tally.ack(node);
      asked.push(node);
      areResponsive &&= this.#isResponsive(node);
    }
    const spare = nearest.find((node) => !asked.includes(node));
    const isShared = areResponsive && tally.outcome() === "won";
    const quorum = isShared ? { asked, spare, acks: tally.counts() } : null;
    this.#quorums.set(requirement, quorum);
    return quorum;
  }

  #isResponsive(node: NodeId): boolean {
    const { membership, peerTimes, self } = this.#r;
    return node === self || (membership.liveness(node) !== "down" && !peerTimes.isSilent(node));
  }

  #groupOf(quorum: Quorum, layout: ActiveLayout, namespace: NamespaceId): Group {
    const { asked, spare, acks } = quorum;
    for (const group of this.#groups) {
      if (group.layout !== layout || group.namespace !== namespace || group.spare !== spare)
        continue;
      if (group.gets.length === READ_SLICE_KEYS_MAX || group.acks.of !== acks.of) continue;
      if (group.asked === asked || isSameList(group.asked, asked)) return group;
    }
    const group: Group = { asked, spare, acks, layout, namespace, gets: [] };
    this.#groups.push(group);
    return group;
  }

  readonly #flush = (): void => {
    const groups = this.#groups;
    this.#groups = [];
    this.#quorums.clear();
    for (const group of groups) this.#run(group);
  };

  #run(group: Group): void {
    const { env, self } = this.#r;
    const nowMs = env.clock.monotonicMs();
    let leastMs = Number.POSITIVE_INFINITY;
    let mostMs = 0;
    for (const { beganMs, request } of group.gets) {
      const leftMs = beganMs + request.timeoutMs - nowMs;
      if (leftMs < leastMs) leastMs = leftMs;
      if (leftMs > mostMs) mostMs = leftMs;
    }
    const peers = group.asked[0] === self ? group.asked.slice(1) : group.asked;
    const asking = peers.map((node) => this.#ask(group, node, mostMs));
    const responses: SliceResponses[] = [];
    let isOver = false;
    const end = (isComplete: boolean): void => {
      if (isOver) return;
      isOver = true;
      timer.cancel();
      group.gets.forEach((get, at) => {
        const record = isComplete ? agreed(get, group.asked[0] === self, responses, at) : undefined;
        if (record !== undefined) get.resolve(this.#found(get.request, record, group.acks));
        else get.resolve(this.#reader.resume(get.request, this.#askedOf(group, at, asking)));
      });
    };
    const timer = env.clock.after(this.#patienceMs(group, peers, leastMs), () => end(false));
    for (const response of asking) {
      response.then(
        (ofPeer) => {
          if (responses.push(ofPeer) === asking.length) end(true);
        },
        () => end(false),
      );
    }
  }

  /** Until Reader would ask another node: a spare owner (spare-timer.ts), or any because a peer is late. */
  #patienceMs({ spare }: Group, peers: readonly NodeId[], leftMs: number): number {
    const r = this.#r;
    let lateMs = Number.POSITIVE_INFINITY;
    let usualMs = 0;
    for (const node of peers) {
      lateMs = Math.min(lateMs, ownerPatienceMs(r.peerTimes, node, leftMs));
      usualMs = Math.max(usualMs, r.peerTimes.usualMs(node));
    }
    if (spare === undefined || usualMs === 0) return lateMs;
    return Math.min(lateMs, Math.max(usualMs, r.membership.roundTripMs(spare)));
  }

  /** @throws PeerError */
  #ask(group: Group, node: NodeId, timeoutMs: number): Promise<SliceResponses> {
    const { channel, env } = this.#r;
    const { layout, namespace, asked, gets } = group;
    const bodyBytesMax = node === asked[0] ? WHOLE : DIGEST_INLINE_BYTES;
    const options = { timeoutMs, queue: "batch" } as const;
    const [only] = gets;
    if (only !== undefined && gets.length === 1) {
      return channel
        .send(node, READ, encodeRead(layout.version, only.key, bodyBytesMax, only.known), options)
        .then((response) => [decodeReadResponse(env.hasher, response, node, only.known)]);
    }
    const fields = encodeReadSlice(layout.version, namespace, bodyBytesMax, gets);
    return channel
      .send(node, READ_SLICE, fields, options)
      .then((response) => decodeReadSliceResponse(env.hasher, response, node, gets));
  }

  #askedOf({ asked, gets }: Group, at: number, asking: readonly Promise<SliceResponses>[]): Asked {
    const { plan, beganMs, known } = gets[at] as Get;
    const responses = asking.map((response) => response.then((ofPeer) => ofPeer[at] ?? null));
    const own: ReadResponse[] = asked[0] === this.#r.self ? [{ record: known, counts: true }] : [];
    return { plan, beganMs, nodes: asked, responses: [...own, ...responses] };
  }

  /** REQUIRES: the record has at most one sibling, so there is nothing to vote on. */
  #found(request: GetRequest, record: CausalRecord | null, acks: AckCounts): GetFound {
    this.#reader.spares.earn();
    if (record === null) {
      return { status: "ok", record, chosen: [], liveSiblings: 0, deletedSiblings: 0, acks };
    }
    const nowMs = this.#r.clock.nowForExpiryMs(request.session?.newestStamp);
    const policy = request.conflict;
    const { chosen, live, deletedOrExpired } = resolve({
      record,
      responses: NO_VOTES,
      owners: acks.of,
      policy,
      nowMs,
    });
    const found: GetFound = {
      status: "ok",
      record,
      chosen,
      liveSiblings: live,
      deletedSiblings: deletedOrExpired,
      acks,
    };
    if (request.session === null) return found;
    return { ...found, holders: acks.primary >= majorityOf(acks.of) ? "majority" : "owner" };
  }
}

/** Null if the get must hear from other nodes than a quorum of one set of owners. */
function sessionPlan(asked: Plan, session: SessionDemand): Plan | null {
  const search = searchOf(session, asked.route);
  const isMoving = asked.route.owners.writes.length > 1;
  return search === "any" || isMoving ? null : widened(asked, search);
}

/** The plain record, with its value, that all owners of the quorum hold. Undefined if there is none. */
function agreed(
  { known }: Get,
  isOwner: boolean,
  responses: readonly SliceResponses[],
  at: number,
): PlainRead {
  let found: PlainRead = isOwner ? known : undefined;
  for (const ofPeer of responses) {
    const response = ofPeer[at];
    if (response?.counts !== true) return undefined;
    const { record } = response;
    if (record === found) continue;
    if (found !== undefined && !isSame(found, record)) return undefined;
    if (found === undefined || found?.siblings.some(lacksValue)) found = record;
  }
  if (isOwner || found === undefined || found === null) return found;
  return isPlain(found) && !found.siblings.some(lacksValue) ? found : undefined;
}

function isSame(a: CausalRecord | null, b: CausalRecord | null): boolean {
  return a !== null && b !== null && equalRecords(a, b);
}

function isSameList(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((node, at) => node === b[at]);
}
