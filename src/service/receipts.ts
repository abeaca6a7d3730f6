/**
 * Refuses atomic writes that may have been valid at an earlier attempt
 * (docs/internals/atomic.md#a-receipt-comes-before-a-refusal).
 *
 * An invalid write only looks its receipt up, so its idempotency key stays usable. A write above the quota is sent
 * under a condition that never holds. That finds the receipt too, or else leaves one that refuses the attempts still
 * under way.
 */

import { conditionsHold } from "../core/atomic/register.ts";
import { etagOfRevision, revisionOfEtag } from "../core/atomic/revision.ts";
import type { Revised } from "../core/atomic/touches.ts";
import type { Key } from "../core/base/key.ts";
import { isStillMissing } from "../core/records/still-missing.ts";
import type { ReplicatedStore } from "../replication/replica/replicated-store.ts";
import type {
  ChangeOutcome,
  Failure,
  GetRequest,
  PutOutcome,
  PutRequest,
} from "../replication/replica/requests.ts";
import type {
  TransactionOperation,
  TransactOutcome,
  TransactRequest,
} from "../replication/replica/transaction-requests.ts";
import type { ServiceParts } from "./parts.ts";
import { atOperation, NOT_ADMITTED, type Refusal } from "./refusal.ts";
import { CONSISTENCIES, type KeyTarget } from "./targets.ts";

type Write = Pick<PutRequest, "context" | "ifMatch" | "ifNoneMatch" | "retry" | "touches">;

const ABSENT: Revised = { deleted: true, stamp: 0 };

/** No value has one of these tags. */
const NEVER_HOLDS = { ifMatch: { tags: [] } } as const;

/**
 * For a rule that depends on the time, a setting or the cluster's members. The checks of an atomic write go on, and its
 * sender must then refuse it through `receiptOr`. @throws Refusal for other kinds of key, which keep no receipts.
 */
export function defer(target: KeyTarget, refusal: Refusal): void {
  if (target.entry.kind !== "atomic") throw refusal;
  target.deferred ??= refusal;
}

/** The result of an earlier attempt, or why the owners cannot tell. @throws `refusal` if there is no receipt. */
export async function receiptOr<
  Request extends Pick<PutRequest, "namespace" | "retry" | "isLookup">,
  Outcome extends PutOutcome | ChangeOutcome | TransactOutcome,
>(
  refusal: Refusal,
  request: Request,
  send: (request: Request) => Promise<Outcome>,
): Promise<Outcome> {
  if (request.retry === undefined) throw refusal;
  const outcome = await send({ ...request, isLookup: true });
  // A mismatch is the receipt of another request.
  if (outcome.status === "receipt-dropped" || outcome.status === "idempotency-mismatch") {
    throw refusal;
  }
  return outcome;
}

/**
 * The result of an earlier attempt, or a failure of the client's own condition. @throws `refusal` otherwise.
 * @param read the key's value just before. A receipt's tag alone does not tell whether the key was only touched.
 */
export async function refuseByReceipt<
  Request extends Write,
  Outcome extends PutOutcome | ChangeOutcome,
>(
  request: Request,
  send: (request: Request) => Promise<Outcome>,
  refusal: Refusal,
  read: Revised | undefined,
): Promise<Outcome> {
  const outcome = await send({ ...request, ...NEVER_HOLDS });
  if (outcome.status !== "precondition-failed") return outcome;
  if (atomicConditionsHold(request, outcome.etag)) throw refusal;
  if (request.touches?.areIgnored && conditionsHoldFor(request, read)) throw refusal;
  return outcome;
}

/**
 * As `refuseByReceipt`, because of the operation at `index`. It locks nothing: reads judge the conditions, and only the
 * primary is written.
 */
export async function refuseTransaction(
  { env, store }: Pick<ServiceParts, "env" | "store">,
  request: TransactRequest,
  index: number,
  refusal: Refusal,
): Promise<TransactOutcome> {
  const dueMs = env.clock.monotonicMs() + request.timeoutMs;
  const reads = await Promise.all(
    request.operations.map((one) => judgedValue(store, request, one)),
  );
  const values: Revised[] = [];
  for (const read of reads) {
    if ("status" in read) return read;
    values.push(read);
  }
  const failed = request.operations.findIndex(
    (operation, at) => !conditionsHold(operation, values[at] ?? ABSENT),
  );
  const blamed = failed < 0 ? index : failed;
  const revision = values[blamed]?.stamp ?? 0;
  // Without a retry id there is no other attempt to find or to shut out.
  if (request.retry === undefined) {
    if (failed < 0) throw atOperation(refusal, index);
    const etag = revision === 0 ? null : etagOfRevision(revision);
    return { status: "refused", index: failed, failure: { status: "precondition-failed", etag } };
  }
  const timeoutMs = Math.floor(dueMs - env.clock.monotonicMs());
  if (timeoutMs <= 0) throw NOT_ADMITTED;
  const rejection = {
    index: blamed,
    failure: { status: "precondition-failed", revision },
  } as const;
  const done = await store.transact({ ...request, timeoutMs, rejection });
  if (done.status !== "refused" || done.failure.status !== "precondition-failed") return done;
  const operation = request.operations[done.index] as TransactionOperation;
  const isOnlyTouched = failed < 0 && operation.touches?.areIgnored === true;
  if (!isOnlyTouched && !conditionsHold(operation, valueWithTag(done.failure.etag))) return done;
  throw atOperation(refusal, index);
}

/** The value by which to judge the operation's conditions. Without any, the key is not read. */
async function judgedValue(
  store: ReplicatedStore,
  request: TransactRequest,
  { key, ifMatch, ifNoneMatch, seenRevision }: TransactionOperation,
): Promise<Revised | Failure> {
  if ((ifMatch ?? ifNoneMatch ?? seenRevision) === null) return ABSENT;
  const found = await store.get(atomicRead(request, key));
  if (found.status !== "ok") return found;
  return found.chosen[0] ?? ABSENT;
}

/** The get of one key of a transaction. */
export function atomicRead({ namespace, timeoutMs }: TransactRequest, key: Key): GetRequest {
  const terms = { consistency: CONSISTENCIES.quorum, sloppy: false, conflict: "latest" } as const;
  return { key, namespace, timeoutMs, session: null, ...terms };
}

/** Whether the conditions of an atomic write hold for the value with this tag. Null means that there is no value. */
export function atomicConditionsHold(write: Write, etag: string | null): boolean {
  return conditionsHoldFor(write, valueWithTag(etag));
}

/** The same for a value that was read. */
export function conditionsHoldFor(write: Write, value: Revised = ABSENT): boolean {
  // Neither a tag nor a missing value tells which tombstone the key has.
  if (isStillMissing(write.ifMatch)) return value.deleted;
  const seenRevision = write.context?.newestStamp ?? null;
  return conditionsHold({ ...write, seenRevision }, value);
}

function valueWithTag(etag: string | null): Revised {
  return etag === null ? ABSENT : { deleted: false, stamp: revisionOfEtag(etag) };
}
