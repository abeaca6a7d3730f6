/** The quorum reads before a put that has a condition or an idempotency key. They decide what the put may write. */
import type { Key } from "../../core/base/key.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { covers, descends } from "../../core/records/context.ts";
import { EMPTY_RECORD, newestStamp } from "../../core/records/record.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import { lacksValue } from "../get/fetch-values.ts";
import type { Reader } from "../get/reader.ts";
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
import type { Failure, PutRequest } from "../replica/requests.ts";
import type { Route } from "../routing/route.ts";
import { ownCopy } from "../values/merge-shown.ts";
import { hasForeignValue } from "../values/own-values.ts";

type Deps = RecordMerge & Needs<"clock">;

const NOTHING_SEEN: NonNullable<PutRequest["context"]> = { entries: [], newestStamp: 0 };
/** An earlier attempt is searched with a quorum: the put's own consistency only says where its own copies go. */
const ANY_QUORUM = { consistency: { level: "quorum" }, session: null } as const;
/** Timeout of the search for an earlier attempt, so that unresponsive owners do not use up the put's deadline. */
const ATTEMPT_SEARCH_MAX_MS = 1_000;

export type CheckedPut = PutRequest & {
  /** See CoordinatedPut. */
  readonly elsewhere?: CausalRecord;
  /** The record against which the condition was evaluated. */
  readonly judged?: CausalRecord;
};

export function needsCheck(request: PutRequest): boolean {
  return isConditional(request) || request.content.idempotencyKey !== "";
}

export class PutCheck {
  readonly #r: Deps;
  readonly #reader: Reader;

  constructor(r: Deps, reader: Reader) {
    this.#r = r;
    this.#reader = reader;
  }

  /** Reads the key, recognizes a retry by its idempotency key, and otherwise evaluates the condition. */
  async read(request: PutRequest, route: Route, deadlineMs: number): Promise<CheckedPut | Failure> {
    const known = isConditional(request) ? undefined : await this.#earlierAttempt(request);
    if (!isConditional(request) && known === undefined) return request;
    const found = await this.#reader.get(
      {
        ...request,
        ...(known === undefined
          ? { consistency: readConsistency(request.consistency, route.owners.reads.length) }
          : ANY_QUORUM),
        timeoutMs: Math.max(1, deadlineMs - this.#r.env.clock.monotonicMs()),
      },
      (record) =>
        firstAttempt(request.content, record) !== undefined && record.siblings.some(lacksValue),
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
    const { judged } = checked;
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

  #evaluate(request: PutRequest, found: Shown): CheckedPut | Failure {
    const etag = presentEtag(this.#r.env.hasher, found);
    if (!preconditionHolds(request, found, etag)) return { status: "precondition-failed", etag };
    // After a read that found nothing the context is empty, not null: a blind put would replace later writes.
    const judged = found.record ?? EMPTY_RECORD;
    const context = { entries: judged.context, newestStamp: newestStamp(judged) };
    return { ...request, context: request.context ?? context, judged };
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
