/** The reads before a delete, or a put that has a condition or an idempotency key. They decide what it may write. */
import type { Key } from "../../core/base/key.ts";
import { isBelowQuorum } from "../../core/layout/consistency.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { covers, descends, mergeContexts } from "../../core/records/context.ts";
import { EMPTY_RECORD, newestStamp } from "../../core/records/record.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import { lacksValue } from "../get/fetch-values.ts";
import { mayHaveHints, OwnerPoll, type PollDeps } from "../get/owner-poll.ts";
import { PollSlices } from "../get/poll-slices.ts";
import type { Asked } from "../get/read-round.ts";
import type { Reader } from "../get/reader.ts";
import { searchOf } from "../get/session-reads.ts";
import type { Needs, RecordMerge } from "../replica/context.ts";
import { sideRowsIfHints, withHints } from "../replica/hint-rows.ts";
import {
  firstAttempt,
  isConditional,
  preconditionHolds,
  presentEtag,
  readConsistency,
  type Shown,
  shownWith,
} from "../replica/precondition.ts";
import type { Failure, GetRequest, PutRequest } from "../replica/requests.ts";
import { planOf } from "../routing/plan.ts";
import type { Route } from "../routing/route.ts";
import { ownCopy } from "../values/merge-shown.ts";
import { hasForeignValue } from "../values/own-values.ts";
import { isOnlyHolder, isReadingDelete, listedContextOf, readBeforeDelete } from "./delete-read.ts";

type Deps = RecordMerge & PollDeps & Needs<"clock">;

type Seen = NonNullable<PutRequest["context"]>;

const NOTHING_SEEN: Seen = { entries: [], newestStamp: 0 };
/** An earlier attempt is searched with a quorum: the put's own consistency only says where its own copies go. */
const ANY_QUORUM = { consistency: { level: "quorum" }, session: null } as const;
/** Timeout of the search for an earlier attempt, so that unresponsive owners do not use up the put's deadline. */
const ATTEMPT_SEARCH_MAX_MS = 1_000;

export type CheckedPut = PutRequest & {
  /** See CoordinatedPut. */
  readonly elsewhere?: CausalRecord;
  /** The record against which the condition was evaluated. */
  readonly judged?: CausalRecord;
  /** What the read before a delete has found. `confirm` makes its context of that and the local row. */
  readonly found?: Seen;
};

export function needsCheck(r: Needs<"self">, request: PutRequest, route: Route): boolean {
  const { deleted, idempotencyKey } = request.content;
  if (isConditional(request) || idempotencyKey !== "") return true;
  return deleted && isReadingDelete(request) && !isOnlyHolder(r, route);
}

export class PutCheck {
  readonly #r: Deps;
  readonly #reader: Reader;
  readonly #slices: PollSlices;

  constructor(r: Deps, reader: Reader) {
    this.#r = r;
    this.#reader = reader;
    this.#slices = new PollSlices(r);
  }

  /** Reads the key, recognizes a retry by its idempotency key, and otherwise evaluates the condition. */
  async read(request: PutRequest, route: Route, deadlineMs: number): Promise<CheckedPut | Failure> {
    if (isConditional(request)) return await this.#readWhole(request, route, deadlineMs);
    if (isReadingDelete(request)) {
      const listed = listedContextOf(request, route);
      if (listed !== null) return { ...request, found: listed };
      const slices = request.isBulk === true ? this.#slices : null;
      const { found, hasQuorum } = await readBeforeDelete(this.#r, request, deadlineMs, slices);
      // While owners are away, only fallbacks may have the first attempt.
      const known =
        hasQuorum || request.content.idempotencyKey === ""
          ? firstAttempt(request.content, found)
          : await this.#earlierAttempt(request);
      const seen = { entries: found.context, newestStamp: newestStamp(found) };
      if (known === undefined) return { ...request, found: seen };
      return await this.#readWhole(request, route, deadlineMs, known);
    }
    const known = await this.#earlierAttempt(request);
    return known === undefined ? request : await this.#readWhole(request, route, deadlineMs, known);
  }

  /** The read for a condition, or for a retry whose first attempt `known` a search has just found. */
  async #readWhole(
    request: PutRequest,
    route: Route,
    deadlineMs: number,
    known?: Sibling,
  ): Promise<CheckedPut | Failure> {
    const get: GetRequest = {
      ...request,
      ...(known === undefined
        ? { consistency: readConsistency(request.consistency, route.owners.reads.length) }
        : ANY_QUORUM),
      timeoutMs: Math.max(1, deadlineMs - this.#r.env.clock.monotonicMs()),
    };
    const isPolled = !isBelowQuorum(request.consistency) && mayHaveHints(route);
    const found = await this.#reader.get(
      get,
      (record) =>
        firstAttempt(request.content, record) !== undefined && record.siblings.some(lacksValue),
      isPolled ? await this.#poll(get) : undefined,
    );
    // An earlier attempt may be stored at an owner that did not respond.
    if (request.content.idempotencyKey !== "" && found.status === "quorum-not-reached") {
      return { ...found, indeterminate: true };
    }
    if (found.status !== "ok") return found;
    // A retry gets the outcome of its first attempt and no dot of its own, even at an owner that the first attempt
    // never reached. As the newer of the two it would hide or replace what was written since.
    if (found.record !== null && firstAttempt(request.content, found.record) !== undefined) {
      const elsewhere = hasForeignValue(found.record)
        ? await ownCopy(this.#r, { key: request.key, record: found.record, diesMs: deadlineMs })
        : found.record;
      return elsewhere === null ? indeterminate(found.acks) : { ...request, elsewhere };
    }
    if (known === undefined) return this.#evaluate(request, found);
    // The first attempt was replaced a moment ago, or this read reached other owners, which never had it.
    return found.record !== null && covers(found.record.context, known.dot)
      ? { ...request, context: request.context ?? NOTHING_SEEN }
      : indeterminate(found.acks);
  }

  /** Asks all owners ahead of the get, whose quorum alone could miss a write that fallbacks helped to acknowledge. */
  async #poll(get: GetRequest): Promise<Asked | undefined> {
    const plan = planOf(this.#r, get);
    // Such a session reads all owners anyway, and must ask the other nodes before them.
    if ("status" in plan || searchOf(get.session, plan.route) === "any") return undefined;
    const nowMs = this.#r.env.clock.monotonicMs();
    const poll = new OwnerPoll(this.#r, {
      key: get.key,
      plan,
      untilMs: nowMs + get.timeoutMs / 2,
      deadlineMs: nowMs + get.timeoutMs,
      wantsAll: true,
      isContinued: true,
      slices: get.isBulk === true ? this.#slices : null,
    });
    await poll.run();
    return poll.asked();
  }

  /**
   * Evaluates the condition again if the key was written here after sequence `before` and `read` missed that write.
   * Returns null when it no longer holds: another read must decide. Reading again after every write would starve a put
   * on a hot key.
   */
  confirm(
    request: PutRequest,
    checked: CheckedPut,
    before: number,
    { owners: { reads } }: Route,
  ): CheckedPut | null {
    const { judged, found } = checked;
    if (found !== undefined) return this.#replacing(request, found);
    if (judged === undefined) return checked;
    // The write of a delete may roll the open batch back, and the condition must not rest on a row of that batch.
    if (request.content.deleted) this.#r.store.settle();
    const { record, sequence } = this.local(request.key);
    if (sequence === before || descends(judged.context, record?.context ?? [])) return checked;
    const nowMs = this.#r.clock.nowForExpiryMs(request.session?.newestStamp);
    const again = this.#evaluate(request, shownWith(request, judged, record, reads.length, nowMs));
    return "status" in again ? null : again;
  }

  /** This node's record of the key, merged with its hints for other nodes. */
  local(key: Key): ReturnType<typeof withHints> {
    const { store } = this.#r;
    const stored = store.read(key);
    const record = stored.state === "record" ? stored.record : null;
    return withHints(record, stored.sequence, sideRowsIfHints(store, key));
  }

  /** The delete replaces all that was read, and like a blind one all that this node holds by now. */
  #replacing(request: PutRequest, found: Seen): CheckedPut {
    // The write may roll the open batch back, and the context must not cover a row of that batch.
    this.#r.store.settle();
    const own = this.local(request.key).record ?? EMPTY_RECORD;
    const entries = mergeContexts(found.entries, own.context);
    return { ...request, context: { entries, newestStamp: found.newestStamp } };
  }

  #evaluate(request: PutRequest, found: Shown): CheckedPut | Failure {
    const etag = presentEtag(this.#r.env.hasher, found);
    if (!preconditionHolds(request, found, etag)) return { status: "precondition-failed", etag };
    // After a read that found nothing the context is empty, not null: a blind put would replace later writes.
    const judged = found.record ?? EMPTY_RECORD;
    const entries = request.context?.entries ?? judged.context;
    // The winner must be the value that gets show, also beside a tombstone that its client has not seen.
    const stamp = Math.max(request.context?.newestStamp ?? 0, newestStamp(judged));
    return { ...request, context: { entries, newestStamp: stamp }, judged };
  }

  /** The sibling that was written under the same idempotency key. Without a quorum the put counts as a new one. */
  async #earlierAttempt(request: PutRequest): Promise<Sibling | undefined> {
    const timeoutMs = Math.min(ATTEMPT_SEARCH_MAX_MS, request.timeoutMs / 4);
    const found = await this.#reader.get({ ...request, ...ANY_QUORUM, timeoutMs }, () => false);
    return found.status === "ok" ? firstAttempt(request.content, found.record) : undefined;
  }
}

/** One read found the first attempt of a retry and the next one did not, so the write may be stored. */
function indeterminate(acks: AckCounts): Failure {
  return { status: "quorum-not-reached", acks, needed: 1, indeterminate: true };
}
