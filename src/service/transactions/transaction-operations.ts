/** Checks the operations of a transaction, and turns them into those of the store. Checks throw a Refusal. */

import type { RetryId } from "../../core/atomic/operations.ts";
import { AssertionError, assert } from "../../core/base/assert.ts";
import { concatBytes, isBytes } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX } from "../../core/base/limits.ts";
import type { Env } from "../../env/env.ts";
import type { TransactionOperation } from "../../replication/replica/transaction-requests.ts";
import { changeOf } from "../changes.ts";
import type { ChangeFields, RetryFields, TransactionItemInput } from "../inputs.ts";
import {
  type Conditions,
  conditionsAsked,
  expiryAsked,
  retriedBytesMaxOf,
  retryOf,
  ttlMsOf,
} from "../kinds.ts";
import type { KeyOperation } from "../operation.ts";
import type { ServiceParts } from "../parts.ts";
import { allowKey, authorize } from "../permissions.ts";
import { atOperation, invalid, Refusal } from "../refusal.ts";
import type { KeyTarget } from "../targets.ts";
import { touchTermsOf } from "../touches.ts";
import { digest128, valueTooLarge } from "../value-intake.ts";
import { contextOf, PutDraft } from "../writes.ts";

export interface PreparedOperation {
  readonly target: KeyTarget;
  readonly conditions: Conditions;
  readonly operation: TransactionOperation;
  /** As the client gave it. */
  readonly expiry: string;
}

const NO_CONDITIONS: Conditions = { context: null, ifMatch: null, ifNoneMatch: null };

/** Checks all that needs only the kinds and keys: the caller's rights, and which operations may go together. */
export function keyOperationsOf(
  request: Pick<KeyOperation, "permit" | "namespace" | "client">,
  items: readonly TransactionItemInput[],
): readonly KeyOperation[] {
  if (items.length === 0 || items.length > TRANSACTION_KEYS_MAX) {
    throw invalid(
      `Cannot take ${counted(items.length, "operation")}: want 1 to ${TRANSACTION_KEYS_MAX}`,
    );
  }
  const operations = mapItems(items, (item, index): KeyOperation => {
    const { kind, key, valueBytes = 0 } = item;
    if (key === null) throw invalid('Cannot read "key": want a string');
    const operation = { ...request, kind, key, valueBytes };
    authorize(operation);
    // The refusal of an add shows the value.
    if (kind === "add") allowKey(request.permit, "read", request.namespace, key);
    const first = items.findIndex((other) => other.key === key);
    if (first < index) {
      throw invalid(
        `Operations ${first} and ${index} have the same key: want each key once. A write can have conditions itself`,
      );
    }
    if ((kind === "get") !== (items[0]?.kind === "get")) {
      throw invalid(
        "Cannot mix gets with other operations: get the keys first, and then send their ETags as conditions",
      );
    }
    return operation;
  });
  if (operations.every(({ kind }) => kind === "check")) {
    throw invalid(
      "A transaction needs a put, a delete or an add. To compare keys, get them instead",
    );
  }
  return operations;
}

/** REQUIRES: `keyOperationsOf` has passed, no item is a get, and there is a target for each. */
export function prepareOperations(
  parts: ServiceParts,
  targets: readonly KeyTarget[],
  items: readonly TransactionItemInput[],
): readonly PreparedOperation[] {
  const prepared = mapItems(items, (item, at) => prepare(parts, targets[at] as KeyTarget, item));
  let bytes = 0;
  for (const { operation } of prepared) {
    if (operation.change.op === "put") bytes += operation.change.value.length;
  }
  if (bytes <= TRANSACTION_BYTES_MAX) return prepared;
  throw new Refusal(
    "payload_too_large",
    `The values of the transaction have ${counted(bytes, "byte")} together: want at most ${TRANSACTION_BYTES_MAX}`,
    { bytesMax: TRANSACTION_BYTES_MAX },
  );
}

/** Gives a refusal the index of its item. */
function mapItems<Result>(
  items: readonly TransactionItemInput[],
  convert: (item: TransactionItemInput, index: number) => Result,
): Result[] {
  return items.map((item, index) => {
    try {
      return convert(item, index);
    } catch (error) {
      throw error instanceof Refusal ? atOperation(error, index) : error;
    }
  });
}

function prepare(
  parts: ServiceParts,
  target: KeyTarget,
  item: TransactionItemInput,
): PreparedOperation {
  const context = contextOf(parts, target, item);
  const { ifMatch = null, ifNoneMatch = null } = item;
  const touches = touchTermsOf(parts, target, item);
  const conditions = { context, ifMatch, ifNoneMatch, touches };
  const change = transactionChangeOf(parts, target, item, conditions);
  const ttlMs = "expiresAtMs" in change ? ttlMsOf(target, item) : 0;
  const seenRevision = context?.newestStamp ?? null;
  const operation = { key: target.key, change, ifMatch, ifNoneMatch, seenRevision, ttlMs, touches };
  return { target, conditions, operation, expiry: expiryAsked(item) };
}

function transactionChangeOf(
  parts: ServiceParts,
  target: KeyTarget,
  item: TransactionItemInput,
  { context, ifMatch, ifNoneMatch }: Conditions,
): TransactionOperation["change"] {
  switch (item.kind) {
    case "get":
      throw new AssertionError("a transaction that writes has no gets");
    case "delete":
      return { op: "delete" };
    case "check":
      if ((context ?? ifMatch ?? ifNoneMatch) !== null) return { op: "check" };
      throw invalid("A check needs ifMatch, ifNoneMatch or context");
    case "add": {
      const change = changeOf(parts, target, item as ChangeFields);
      assert(change.op === "add", "a transaction has no sliding windows");
      return change;
    }
    case "put": {
      const draft = new PutDraft(parts, target, context, item);
      const { value: given = [] } = item;
      const value = isBytes(given) ? given : concatBytes(...given);
      const bytesMax = retriedBytesMaxOf(target, value.length);
      if (value.length > bytesMax) throw valueTooLarge(bytesMax);
      const { contentType, metadata, expiresAtMs } = draft.complete({ value, bodyDigest: "" });
      return { op: "put", value, contentType, metadata, expiresAtMs };
    }
  }
}

/**
 * Null without a key or write id. The digest covers each operation after decoding, and its expiry as the client gave
 * it. So a retry has the same digest in either format, at any time, and after the default TTL has changed.
 */
export function transactionRetryOf(
  env: Env,
  fields: RetryFields,
  prepared: readonly PreparedOperation[],
): RetryId | null {
  if ((fields.writeId ?? fields.idempotencyKey ?? null) === null) return null;
  const asked = prepared.map(({ operation: { key, change }, conditions, expiry }) => [
    key.text,
    change.op,
    ...argumentsOf(env, change),
    expiry,
    ...conditionsAsked(conditions),
  ]);
  return retryOf(env, NO_CONDITIONS, fields, ["transaction", ...asked]);
}

function argumentsOf(env: Env, change: TransactionOperation["change"]): readonly unknown[] {
  if (change.op === "put")
    return [digest128(env, change.value), change.contentType, change.metadata];
  return change.op === "add" ? [change.by, change.min, change.max] : [];
}
