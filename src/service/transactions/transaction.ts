/** Runs a transaction or a read of several keys, with each key under the rules of the single operation. */

import { hasClusterVersion } from "../../cluster/members/new-features.ts";
import type { Caller } from "../../core/access/fair-shares.ts";
import type { Permit } from "../../core/access/permit.ts";
import { ADMISSION_FINISH_PERCENT } from "../../core/base/limits.ts";
import type { Session } from "../../core/records/session.ts";
import type { GetFound } from "../../replication/replica/requests.ts";
import type {
  OperationRefused,
  TransactOutcome,
  TransactRequest,
} from "../../replication/replica/transaction-requests.ts";
import type { Running } from "../entry.ts";
import type {
  Arrival,
  NamespaceInput,
  Options,
  RetryFields,
  TransactionItemInput,
} from "../inputs.ts";
import { checkRetryFields, refuseIfLate } from "../kinds.ts";
import type { Sender } from "../operation.ts";
import { auditWrite, type ConditionFailed, failedWrite, type Read } from "../outcomes.ts";
import type { ServiceParts } from "../parts.ts";
import { checkQuota } from "../quota.ts";
import { receiptOr } from "../receipts.ts";
import { atOperation, NOT_ADMITTED, type Refusal, refusalOfFailure } from "../refusal.ts";
import {
  closedMeanwhile,
  type KeyTarget,
  keyTarget,
  type NamespaceView,
  sessionOf,
  termsOf,
} from "../targets.ts";
import { allowIntents, findAtomicNamespace } from "./transaction-namespace.ts";
import {
  keyOperationsOf,
  type PreparedOperation,
  prepareOperations,
  transactionRetryOf,
} from "./transaction-operations.ts";

export interface TransactionInput extends NamespaceInput, Sender {
  /** Called once the permit and the session have passed. */
  open(): TransactionSource;
}

export interface TransactionSource extends Arrival {
  readonly reads?: Options;
  readonly writes?: Options;
  /** Gets need only the values to be of one instant. */
  readonly ignoresTouches?: boolean;
  /** Gets ignore them. */
  readonly retry?: RetryFields;
  /** Receives all operations. The interface limits their size. */
  receive(caller: Caller): Promise<readonly TransactionItemInput[]>;
}

/** Atomic keys are linearizable, so they leave the session as it is. */
interface TransactionCommitted {
  readonly kind: "committed";
  /** Of every written key. */
  readonly revision: number;
  readonly etag: string;
  readonly session: Session | null;
}

interface ReadTogether {
  readonly kind: "read-together";
  /** In the order of the operations. */
  readonly reads: readonly Read[];
  readonly session: Session | null;
}

export interface TransactionConditionFailed extends ConditionFailed {
  readonly index: number;
}

export type TransactionOutcome =
  TransactionCommitted | ReadTogether | TransactionConditionFailed | Refusal;

/** A request whose keys have passed the entry. */
interface Admitted {
  readonly view: NamespaceView;
  readonly source: TransactionSource;
  readonly session: Session | null;
  readonly items: readonly TransactionItemInput[];
  /** One for each item. */
  readonly targets: readonly KeyTarget[];
  readonly timeoutMs: number;
}

/** The keys pass the entry together, as parts of `parent`. @throws Refusal */
export async function runTransaction(
  parts: ServiceParts,
  parent: Running,
  permit: Permit,
  input: TransactionInput,
): Promise<TransactionOutcome> {
  const { clock } = parts.env;
  const session = sessionOf(parts, input);
  const source = input.open();
  const found = await findAtomicNamespace(parts, input.namespace, parent);
  // Only to refuse options that an atomic namespace does not have.
  termsOf(source.reads, found, "r");
  termsOf(source.writes, found, "w");
  // The parent stays idle to its end: after the body, the keys have a ticket of their own. A transaction that waits
  // for a contended key then keeps no batch from starting.
  parent.receiving();
  const items = await source.receive({ namespace: found.entry.name, tokenId: permit.id });
  const deadlineMs = clock.monotonicMs() + parent.leftMs(parts.requestTimeoutMs);
  const startByMs =
    deadlineMs - (parent.timeoutMs(parts.requestTimeoutMs) * ADMISSION_FINISH_PERCENT) / 100;
  const client = {
    waitMaxMs: () => startByMs - clock.monotonicMs(),
    isGone: () => input.isGone?.() === true,
    remote: () => input.remote?.() ?? { address: null },
  };
  const operations = keyOperationsOf({ permit, namespace: found.entry.name, client }, items);
  parent.chargeItems(operations.length);
  return await parts.entry.runTogether(operations, parent, async (keys) => {
    // Only now, so that a request which is malformed or forbidden changes no layout.
    const view = found.entry.transactions ? found : await allowIntents(parts, found, startByMs);
    const timeoutMs = Math.floor(deadlineMs - clock.monotonicMs());
    if (timeoutMs <= 0) throw NOT_ADMITTED;
    parts.store.noteSingleRequest();
    const targets = keys.map((running) => keyTarget(parts, view, running, session));
    const admitted = { view, source, session, items, targets, timeoutMs };
    const isRead = operations.every(({ kind }) => kind === "get");
    const outcome = await (isRead ? getTogether(parts, admitted) : transact(parts, admitted));
    return closedMeanwhile(parts.membership, view.entry, permit, !isRead) ?? outcome;
  });
}

async function getTogether(
  parts: ServiceParts,
  { view, source, session, targets, timeoutMs }: Admitted,
): Promise<ReadTogether | Refusal> {
  const keys = targets.map(({ key }) => key);
  const request = { namespace: view.entry, keys, timeoutMs };
  const ignoresTouches = source.ignoresTouches === true && hasClusterVersion(parts.membership, 9);
  const done = await parts.store.getTogether(
    ignoresTouches ? { ...request, ignoresTouches } : request,
  );
  if (done.status !== "ok") return refusalOfFailure(done, view.entry.name, "atomic");
  const reads = targets.map(
    (target, index): Read => ({
      kind: "read",
      target,
      found: done.found[index] as GetFound,
      session,
    }),
  );
  return { kind: "read-together", reads, session };
}

async function transact(parts: ServiceParts, admitted: Admitted): Promise<TransactionOutcome> {
  const { view, source, session, items, targets, timeoutMs } = admitted;
  const retryFields = source.retry ?? {};
  checkRetryFields(retryFields);
  const prepared = prepareOperations(parts, targets, items);
  const retry = transactionRetryOf(parts.env, retryFields, prepared);
  const request: TransactRequest = {
    namespace: view.entry,
    operations: prepared.map(({ operation }) => operation),
    timeoutMs,
    ...(retry !== null && { retry }),
  };
  refuseIfLate(request, source);
  let done: TransactOutcome;
  try {
    done = await send(parts, admitted, request);
  } finally {
    // Also after a failure, and for checks: the writes may be stored all the same, or a key has been seen to differ.
    for (const { key } of targets) parts.staleCache.evict(key);
  }
  if (view.settings.auditWrites) {
    const written = targets.filter(({ operation }) => operation.kind !== "check");
    for (const target of written) auditWrite(parts.audit, target, done, { transaction: true });
  }
  if (done.status === "refused") return failedOperation(request, prepared, done);
  if (done.status !== "committed")
    return refusalOfFailure(done, view.entry.name, "atomic", retry?.issuedMs);
  return { kind: "committed", revision: done.revision, etag: done.etag, session };
}

/** @throws Refusal */
function send(
  parts: ServiceParts,
  { view, targets }: Admitted,
  request: TransactRequest,
): Promise<TransactOutcome> {
  for (const [index, { deferred }] of targets.entries()) {
    if (deferred === null) continue;
    return receiptOr(atOperation(deferred, index), request, (one) => parts.store.transact(one));
  }
  return (checkQuota(parts, view) ?? parts.store).transact(request);
}

/** A receipt has the digest of the request, so its index is that of the same operation, whose rights were checked. */
function failedOperation(
  { retry }: TransactRequest,
  prepared: readonly PreparedOperation[],
  { index, failure }: OperationRefused,
): TransactionConditionFailed | Refusal {
  const { target, conditions } = prepared[index] as PreparedOperation;
  const failed = failedWrite(target, { ...conditions, ...(retry && { retry }) }, failure);
  return failed.kind === "refused" ? atOperation(failed, index) : { ...failed, index };
}
