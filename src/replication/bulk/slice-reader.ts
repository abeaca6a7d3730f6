/**
 * Runs the gets of a slice together. Keys that ask the same owners share one message to each, and one timer. A get ends
 * here only if its quorum holds one and the same plain record. Every other goes to Reader, which merges, repairs, and
 * asks further owners and fallbacks.
 */

import { PeerError } from "../../cluster/peers/peer-channel.ts";
import type { NamespaceId, NodeId } from "../../core/base/ids.ts";
import { type AckCounts, QuorumTally } from "../../core/layout/quorum.ts";
import { resolve } from "../../core/records/conflict.ts";
import { equalRecords } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { lacksValue } from "../get/fetch-values.ts";
import type { Reader } from "../get/reader.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import type { GetFound, GetOutcome, GetRequest } from "../replica/requests.ts";
import { ownerPatienceMs } from "../routing/peer-patience.ts";
import { type Plan, planOf } from "../routing/plan.ts";
import { nearestFirst } from "../routing/route.ts";
import {
  decodeReadSliceResponse,
  encodeReadSlice,
  type PlainRead,
  plainRead,
  READ_SLICE,
  READ_SLICE_KEYS_MAX,
  type SliceRead,
} from "./read-slice-message.ts";

type Deps = LocalRead &
  Needs<
    "adoptRefusal" | "channel" | "clock" | "isSilent" | "patienceMs" | "lag" | "region" | "self"
  >;

/** A node that did not know the message is asked again after this time, since it may have been upgraded. */
const RELEASED_FOR_MS = 60_000;

interface Get extends SliceRead {
  readonly request: GetRequest;
  readonly acks: AckCounts;
  readonly resolve: (outcome: GetOutcome | Promise<GetOutcome>) => void;
}

interface Group {
  readonly layoutVersion: number;
  readonly namespace: NamespaceId;
  /** Nearest first. The first has the values. */
  readonly asked: readonly NodeId[];
  readonly beganMs: number;
  readonly gets: Get[];
}

export class SliceReader {
  readonly #r: Deps;
  readonly #reader: Reader;
  /** By node, the monotonic time until which it gets single reads only. */
  readonly #releasedUntilMs = new Map<NodeId, number>();
  /** Sent after the present promise job, in which a whole slice starts. */
  #groups: Group[] = [];

  constructor(r: Deps, reader: Reader) {
    this.#r = r;
    this.#reader = reader;
  }

  get(request: GetRequest): GetOutcome | Promise<GetOutcome> {
    const r = this.#r;
    const plan = planOf(r, request);
    if ("status" in plan) return plan;
    const asked = nearestQuorum(r, plan);
    const tally = new QuorumTally(plan.requirement);
    for (const node of asked) if (this.#takesSlices(node)) tally.ack(node);
    const isPlain = tally.outcome() === "won" && request.session?.minimum == null;
    if (!isPlain) return this.#reader.get(request);
    const { key } = request;
    const known = asked[0] === r.self ? plainRead(r, key) : null;
    if (known === undefined) return this.#reader.get(request);
    const acks = tally.counts();
    if (asked.length === 1 && asked[0] === r.self) return this.#found(request, known, acks);
    const { gets } = this.#groupOf(plan.route.layout.version, key.namespace, asked);
    return new Promise((resolve) => gets.push({ key, known, request, acks, resolve }));
  }

  #takesSlices(node: NodeId): boolean {
    const { env, isSilent, membership, self } = this.#r;
    if (node === self) return true;
    if (membership.liveness(node) === "down" || isSilent(node)) return false;
    const untilMs = this.#releasedUntilMs.get(node);
    return untilMs === undefined || untilMs <= env.clock.monotonicMs();
  }

  #groupOf(layoutVersion: number, namespace: NamespaceId, asked: readonly NodeId[]): Group {
    for (const group of this.#groups) {
      if (group.layoutVersion !== layoutVersion || group.namespace !== namespace) continue;
      if (group.gets.length === READ_SLICE_KEYS_MAX || group.asked.length !== asked.length)
        continue;
      if (group.asked.every((node, at) => node === asked[at])) return group;
    }
    if (this.#groups.length === 0) void Promise.resolve().then(() => this.#flush());
    const beganMs = this.#r.env.clock.monotonicMs();
    const group: Group = { layoutVersion, namespace, asked, beganMs, gets: [] };
    this.#groups.push(group);
    return group;
  }

  #flush(): void {
    const groups = this.#groups;
    this.#groups = [];
    for (const group of groups) this.#run(group);
  }

  #run(group: Group): void {
    const { env, self } = this.#r;
    const peers = group.asked.filter((node) => node !== self);
    const timeoutMs = Math.min(...group.gets.map(({ request }) => request.timeoutMs));
    const waitMs = Math.max(...peers.map((node) => ownerPatienceMs(this.#r, node, timeoutMs)));
    let isOver = false;
    const end = (responses: readonly (readonly PlainRead[])[] | null): void => {
      if (isOver) return;
      isOver = true;
      timer.cancel();
      this.#end(group, responses);
    };
    const timer = env.clock.after(waitMs, () => end(null));
    const asking = peers.map((node) => this.#ask(group, node, timeoutMs));
    Promise.all(asking).then(end, (error: unknown) => {
      end(null);
      if (!(error instanceof PeerError)) throw error;
    });
  }

  async #ask(group: Group, node: NodeId, timeoutMs: number): Promise<readonly PlainRead[]> {
    const { adoptRefusal, channel, env } = this.#r;
    const { layoutVersion, namespace, asked, gets } = group;
    const fields = encodeReadSlice(layoutVersion, namespace, node === asked[0], gets);
    try {
      const response = await channel.send(node, READ_SLICE, fields, { timeoutMs, lane: "batch" });
      return decodeReadSliceResponse(env.hasher, response, node, gets);
    } catch (error) {
      if (error instanceof PeerError && error.code === "stale_layout") adoptRefusal(error.detail);
      if (error instanceof PeerError && error.code === "unknown_kind") {
        this.#releasedUntilMs.set(node, env.clock.monotonicMs() + RELEASED_FOR_MS);
      }
      throw error;
    }
  }

  /** `responses`: by peer and key. Null if a peer has failed or is late. */
  #end({ asked, beganMs, gets }: Group, responses: readonly (readonly PlainRead[])[] | null): void {
    const tookMs = this.#r.env.clock.monotonicMs() - beganMs;
    const isOwner = asked[0] === this.#r.self;
    gets.forEach(({ request, known, acks, resolve }, at) => {
      const record = isOwner ? known : responses?.[0]?.[at];
      const isAgreed = responses?.every((ofPeer) => isSame(record, ofPeer[at])) === true;
      if (isAgreed && record !== undefined && record?.siblings.some(lacksValue) !== true) {
        resolve(this.#found(request, record, acks));
        return;
      }
      const timeoutMs = Math.max(1, request.timeoutMs - tookMs);
      resolve(this.#reader.getFromAll({ ...request, timeoutMs }));
    });
  }

  /** REQUIRES: the record has at most one sibling, so there is nothing to vote on. */
  #found(request: GetRequest, record: CausalRecord | null, acks: AckCounts): GetFound {
    if (record === null) {
      return { status: "ok", record, chosen: [], liveSiblings: 0, deletedSiblings: 0, acks };
    }
    const nowMs = this.#r.clock.nowForExpiryMs(request.session?.newestStamp);
    const policy = request.conflict;
    const { chosen, live, deletedOrExpired } = resolve({
      record,
      responses: [],
      owners: acks.of,
      policy,
      nowMs,
    });
    return {
      status: "ok",
      record,
      chosen,
      liveSiblings: live,
      deletedSiblings: deletedOrExpired,
      acks,
    };
  }
}

/** The nearest owners that each group of the quorum needs, nearest first. */
function nearestQuorum(r: Deps, { route, requirement: { groups } }: Plan): readonly NodeId[] {
  const nearest = nearestFirst(r, route.layout, route.owners.reads);
  const wanted = groups.map(({ needed }) => needed);
  return nearest.filter((node) => {
    const at = groups.findIndex(({ owners }) => owners.includes(node));
    return at >= 0 && (wanted[at] as number)-- > 0;
  });
}

function isSame(a: PlainRead, b: PlainRead): boolean {
  if (a === undefined || b === undefined) return false;
  return a === b || (a !== null && b !== null && equalRecords(a, b));
}
