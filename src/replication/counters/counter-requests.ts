/** The requests of a counters namespace, built from ordinary reads and writes (docs/internals/counters.md). */
import { assert } from "../../core/base/assert.ts";
import { actorIdFromBytes } from "../../core/base/ids.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { isReversal, NO_VALUE, shownCounter, withReversals } from "../../core/records/counter.ts";
import { counterTimeMs } from "../../core/records/counter-time.ts";
import { EMPTY_RECORD, newestStamp } from "../../core/records/record.ts";
import type { Reader } from "../get/reader.ts";
import { writeRecord } from "../put/write-record.ts";
import type { Replication } from "../replica/context.ts";
import type {
  ChangeOutcome,
  ChangeRequest,
  Failure,
  GetOutcome,
  GetRequest,
  PutOutcome,
  PutRequest,
} from "../replica/requests.ts";

/** The part of a request path that counters use. */
interface CounterPath {
  readonly r: Replication;
  readonly reader: Reader;
}

/** The service refuses such requests with a better message. */
const WRONG_USE: Failure = { status: "not-a-number" };

const NOTHING_WRITTEN = {
  dot: { actor: actorIdFromBytes(new Uint8Array(16)), epoch: 0, counter: 1 },
  stamp: 0,
} as const;

/** An add is a put whose coordinator fills in its share (Replica.coordinate). */
const UNFILLED_SHARE = {
  content: {
    deleted: false,
    value: NO_VALUE,
    contentType: "",
    metadata: "",
    expiresAtMs: 0,
    idempotencyKey: "",
    bodyDigest: "",
  },
  context: null,
  ifMatch: null,
  ifNoneMatch: null,
} as const;

/** `put` must try another coordinator only if the previous one certainly did nothing. */
export async function addToCounter(
  { change, ...request }: ChangeRequest,
  put: (request: PutRequest) => Promise<PutOutcome>,
): Promise<ChangeOutcome> {
  if (change.op !== "add" || !Number.isSafeInteger(change.by)) return WRONG_USE;
  const conditions = [change.min, change.max, request.ifMatch, request.ifNoneMatch];
  if (conditions.some((condition) => condition !== null)) return WRONG_USE;
  const outcome = await put({ ...request, ...UNFILLED_SHARE, addBy: change.by });
  if (outcome.status !== "ok") return outcome;
  const { sum, acks, dot, stamp } = outcome;
  assert(sum !== undefined, "the coordinator of an add reports the sum");
  return { status: "added", ...sum, revision: 0, etag: null, acks, share: { dot, stamp } };
}

export function counterReader(path: CounterPath): {
  get(request: GetRequest): Promise<GetOutcome>;
} {
  return { get: (request) => getCounter(path, request) };
}

async function getCounter({ r, reader }: CounterPath, request: GetRequest): Promise<GetOutcome> {
  // The numbers are in the heads, so no value needs fetching.
  const found = await reader.get({ ...request, conflict: "siblings" }, () => false);
  if (found.status !== "ok" || found.record === null) return found;
  const nowMs = counterTimeMs(r.clock, found.record, request.session);
  const chosen = shownCounter(r.env.hasher, found.record, nowMs);
  if (chosen.length === 0 && found.acks.primary === 0) return noOwner(found.acks);
  return { ...found, chosen, liveSiblings: chosen.length, deletedSiblings: 0 };
}

/** Reverses the shares that a read finds. Adds that it misses survive. */
export async function deleteCounter(
  { r, reader }: CounterPath,
  request: PutRequest,
): Promise<PutOutcome> {
  const isConditional = request.ifMatch !== null || request.ifNoneMatch !== null;
  if (!request.content.deleted || isConditional) return WRONG_USE;
  const deadlineMs = r.env.clock.monotonicMs() + request.timeoutMs;
  const found = await reader.get({ ...request, conflict: "siblings" }, () => false);
  if (found.status !== "ok") return found;
  // A fallback's hint, like the row of a rebuilding owner, may lack most of the shares.
  if (found.acks.primary === 0) return noOwner(found.acks);
  const seen = found.record ?? EMPTY_RECORD;
  const record = withReversals(seen, counterTimeMs(r.clock, seen, request.session));
  const [newest] = record.siblings.filter(isReversal).sort((a, b) => b.stamp - a.stamp);
  const done = { status: "ok", context: null, liveSiblings: 0, etag: "" } as const;
  if (newest === undefined) return { ...done, ...NOTHING_WRITTEN, acks: found.acks };
  r.counters.counterDeletes++;
  // Reversals that the read has found are sent again too: an earlier delete may have missed its quorum.
  const written = await writeRecord(r, request, record, deadlineMs);
  if (written.status !== "ok") return written;
  return { ...done, dot: newest.dot, stamp: newestStamp(record), acks: written.acks };
}

/** Only fallbacks have responded. */
function noOwner(acks: AckCounts): Failure {
  return { status: "quorum-not-reached", acks, needed: 1, indeterminate: false };
}
