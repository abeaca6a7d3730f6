/**
 * Above its quota, a namespace takes only writes that do not enlarge their key. A sign-out or a limiter must go on
 * working there. Size is judged last: a retry gets the result of its first attempt, and a failed condition gets 412.
 * Each check costs a read, so it runs only above the quota.
 */
import { etagOfRevision } from "../core/atomic/revision.ts";
import { isBytes, utf8Length } from "../core/base/bytes.ts";
import { LARGE_VALUE_BYTES, RECEIPT_LIFE_MS } from "../core/base/limits.ts";
import { covers } from "../core/records/context.ts";
import { liveSiblings } from "../core/records/record.ts";
import {
  firstAttempt,
  isConditional,
  preconditionHolds,
  presentEtag,
} from "../replication/replica/precondition.ts";
import type {
  ChangeOutcome,
  ChangeRequest,
  Failure,
  GetFound,
  GetOutcome,
  GetRequest,
  PutOutcome,
  PutRequest,
} from "../replication/replica/requests.ts";
import type {
  TransactionOperation,
  TransactOutcome,
  TransactRequest,
} from "../replication/replica/transaction-requests.ts";
import type { PutInput } from "./inputs.ts";
import type { ServiceParts } from "./parts.ts";
import {
  atomicConditionsHold,
  atomicRead,
  conditionsHoldFor,
  refuseByReceipt,
  refuseTransaction,
} from "./receipts.ts";
import { NOT_ADMITTED, quotaExceeded, type Refusal, refusalOfFailure } from "./refusal.ts";
import type { NamespaceView } from "./targets.ts";
import type { ValueAllowance } from "./value-intake.ts";

type Parts = Pick<ServiceParts, "env" | "store" | "usedBytes" | "nowForExpiryMs" | "receiptLifeMs">;
type Write = Omit<PutRequest, "content">;
type Refuse = (indeterminate?: boolean) => Refusal;

/** Null unless the namespace is above its quota. */
export function checkQuota(parts: Parts, { entry, settings }: NamespaceView): QuotaGuard | null {
  const { bytesMax } = settings;
  if (bytesMax === null) return null;
  const bytes = parts.usedBytes(entry.id);
  if (bytes <= bytesMax) return null;
  return new QuotaGuard(parts, (indeterminate = false) =>
    quotaExceeded(entry.name, bytes, bytesMax, indeterminate),
  );
}

/** Whether the value may be large, and nothing but its size decides the put. */
export function isRefusableEarly({ entry }: NamespaceView, put: PutInput): boolean {
  if (entry.kind !== undefined) return false;
  if ((put.idempotencyKey ?? put.ifMatch ?? put.ifNoneMatch ?? null) !== null) return false;
  return (put.announcedBytes ?? Number.POSITIVE_INFINITY) > LARGE_VALUE_BYTES;
}

/** Takes the store's place for one write. Its reads count against the write's timeout. All methods throw a Refusal. */
class QuotaGuard {
  readonly #parts: Parts;
  readonly #refuse: Refuse;
  #readMs = 0;

  constructor(parts: Parts, refuse: Refuse) {
    this.#parts = parts;
    this.#refuse = refuse;
  }

  /** Lets an upload be refused before it is on disk. REQUIRES: `isRefusableEarly`. */
  async allowance(request: GetRequest, context: Write["context"]): Promise<ValueAllowance> {
    const found = await this.#read({ ...request, conflict: "latest" });
    if (found.status !== "ok") throw refusalOfFailure(found, request.namespace.name);
    return { bytesMax: this.#replacedBytes({ ...request, context }, found), refuse: this.#refuse };
  }

  /** The first read has the put's own consistency, so a put that fits needs no more owners than below the quota. */
  async put(request: PutRequest, consistency = request.consistency): Promise<PutOutcome> {
    const { env, store } = this.#parts;
    const { content } = request;
    const hasKey = content.idempotencyKey !== "";
    const conflict = isConditional(request) ? request.conflict : "latest";
    const found = await this.#read({ ...request, consistency, conflict });
    // An earlier attempt may be stored at an owner that did not respond.
    if (found.status === "quorum-not-reached") return { ...found, indeterminate: hasKey };
    if (found.status !== "ok") return found;
    const { value, metadata } = content;
    const valueBytes = isBytes(value) ? value.length : value.valueBytes;
    const fits = valueBytes + utf8Length(metadata) <= this.#replacedBytes(request, found);
    const first = firstAttempt(content, found.record);
    if (fits || first?.bodyDigest === content.bodyDigest) {
      return await store.put(this.#inTimeLeft(request));
    }
    // The store would take it as a new write, if the first were replaced meanwhile.
    if (first !== undefined) return { status: "idempotency-mismatch" };
    if (request.namespace.kind === "atomic") {
      return await this.#refuseAtomic(request, found, (write) => store.put(write));
    }
    // Retries and conditions are judged by a quorum, whatever the put's consistency.
    const isWeak = consistency === request.consistency && 2 * found.acks.primary <= found.acks.of;
    if (isWeak && (hasKey || isConditional(request)))
      return await this.put(request, { level: "quorum" });
    const etag = presentEtag(env.hasher, found);
    // A plain key cannot rule out an earlier attempt: it may have been replaced, or be stored outside this quorum.
    if (preconditionHolds(request, found, etag)) throw this.#refuse(hasKey);
    return { status: "precondition-failed", etag };
  }

  /** An add may change a number, but not create one. An add to a sliding window makes its log longer. */
  async change(request: ChangeRequest): Promise<ChangeOutcome> {
    const { store } = this.#parts;
    if (!mayGrow(request)) return await store.change(request);
    const found = await this.#read(request);
    if (found.status !== "ok") return found;
    if (found.chosen.length > 0 && request.change.op === "add") {
      return await store.change(this.#inTimeLeft(request));
    }
    if (request.namespace.kind !== "atomic") throw this.#refuse();
    return await this.#refuseAtomic(request, found, (write) => store.change(write));
  }

  /** A transaction is refused if it would enlarge any key, even if it frees more elsewhere. */
  async transact(request: TransactRequest): Promise<TransactOutcome> {
    const { env, store } = this.#parts;
    const startMs = env.clock.monotonicMs();
    const growth = await Promise.all(request.operations.map((one) => this.#grows(request, one)));
    this.#readMs += env.clock.monotonicMs() - startMs;
    const failure = growth.find((one) => typeof one !== "boolean");
    if (failure !== undefined) return failure;
    const index = growth.indexOf(true);
    const rest = this.#inTimeLeft(request);
    if (index < 0) return await store.transact(rest);
    return await refuseTransaction(this.#parts, rest, index, this.#refuse());
  }

  async #grows(
    request: TransactRequest,
    { key, change }: TransactionOperation,
  ): Promise<boolean | Failure> {
    if (change.op === "check" || change.op === "delete") return false;
    if (change.op === "add" && !mayGrow({ change })) return false;
    const read = atomicRead(request, key);
    const found = await this.#parts.store.get(read);
    if (found.status !== "ok") return found;
    if (change.op === "add") return found.chosen.length === 0;
    const bytes = change.value.length + utf8Length(change.metadata);
    return bytes > this.#replacedBytes({ ...read, context: null }, found);
  }

  async #refuseAtomic<Request extends Write, Outcome extends PutOutcome | ChangeOutcome>(
    request: Request,
    found: GetFound,
    send: (request: Request) => Promise<Outcome>,
  ): Promise<Outcome | Failure> {
    const [value] = found.chosen;
    if (this.#needsReceipt(request, found)) {
      return await refuseByReceipt(this.#inTimeLeft(request), send, this.#refuse(), value);
    }
    const etag = value === undefined ? null : etagOfRevision(value.stamp);
    if (conditionsHoldFor(request, value)) throw this.#refuse();
    return { status: "precondition-failed", etag };
  }

  /** A key without a revision has stored no recent write. A receipt would add a row for each refused key. */
  #needsReceipt(write: Write, { record }: GetFound): boolean {
    const { retry } = write;
    if (retry === undefined) return false;
    // Otherwise a late copy of a write that got 412 could still be applied.
    if (!atomicConditionsHold(write, null)) return true;
    const nowMs = this.#parts.nowForExpiryMs();
    const { receiptLifeMs = RECEIPT_LIFE_MS } = this.#parts;
    return record !== null || nowMs - (retry.issuedMs ?? nowMs) > receiptLifeMs;
  }

  /** The bytes of the values that a put replaces, which it may take. -1 if it would create the key. */
  #replacedBytes(
    { namespace, session, context }: Pick<Write, "namespace" | "session" | "context">,
    { chosen, record }: GetFound,
  ): number {
    const nowMs = this.#parts.nowForExpiryMs(session?.newestStamp);
    const isPlain = namespace.kind === undefined;
    const live = isPlain && record !== null ? liveSiblings(record, nowMs) : chosen;
    let bytes = 0;
    for (const sibling of live) {
      // The context of an atomic key is only a condition.
      if (isPlain && context !== null && !covers(context.entries, sibling.dot)) continue;
      bytes += sibling.valueBytes + utf8Length(sibling.metadata);
    }
    return live.length === 0 ? -1 : bytes;
  }

  async #read(request: GetRequest): Promise<GetOutcome> {
    const { env, store } = this.#parts;
    const startMs = env.clock.monotonicMs();
    const found = await store.get(this.#inTimeLeft(request));
    this.#readMs += env.clock.monotonicMs() - startMs;
    return found;
  }

  #inTimeLeft<Request extends Pick<GetRequest, "timeoutMs">>(request: Request): Request {
    const timeoutMs = Math.floor(request.timeoutMs - this.#readMs);
    if (timeoutMs <= 0) throw NOT_ADMITTED;
    return { ...request, timeoutMs };
  }
}

/** An add whose bounds exclude its own amount fails on an absent key. */
function mayGrow({ change }: Pick<ChangeRequest, "change">): boolean {
  if (change.op === "slide") return change.by > 0;
  if (change.op !== "add") return false;
  const { by, min, max } = change;
  return by >= (min ?? by) && by <= (max ?? by);
}
