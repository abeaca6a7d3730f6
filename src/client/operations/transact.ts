/** Read-modify-write for several keys: implements GyreClient.transact. */

import { cannotUse, checkFunction } from "../contract/checks.ts";
import { GyreConnectionError, GyreError } from "../contract/errors.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { CALL_OPTIONS } from "../contract/option-names.ts";
import type {
  Entries,
  TransactionOperations,
  TransactionResult,
} from "../contract/transaction-types.ts";
import type { CallOptions } from "../contract/types.ts";
import { pickKnown } from "../encoding/inherited.ts";
import type { Requester } from "../transport/request.ts";
import { Attempts } from "./attempts.ts";
import type { Defaults } from "./defaults.ts";
import { isOwnError, isOwnGyreError } from "./own-errors.ts";
import { type Draft, TransactionBuilder } from "./transaction-builder.ts";
import { commit, readTogether } from "./transaction-requests.ts";

/** A commit takes up to four round trips between replicas, and a read two. */
const READS_PER_COMMIT = 2;

/** Nothing is repeated after a commit that may have taken effect, because that could apply `change` twice. */
export async function transact<Keys extends readonly string[]>(
  defaults: Defaults,
  sender: Requester,
  keys: Keys,
  change: (entries: Entries<Keys>, transaction: TransactionOperations) => unknown,
  options: CallOptions,
): Promise<TransactionResult | undefined> {
  checkFunction("the transaction's function", change);
  refuseUnknown("transact", options, CALL_OPTIONS);
  const namespace = options.namespace ?? defaults.namespace;
  const attempts = new Attempts(defaults, options, READS_PER_COMMIT);
  const partOf = { hasWaited: false };
  const steps: Requester = { send: (request) => sender.send({ ...request, partOf }) };
  const call = () => ({ ...pickKnown(options, CALL_OPTIONS), timeoutMs: attempts.leftMs() });
  /**
   * A refusal of a check or a bound that `change` has added. A node names only one failure, so the keys that were read
   * may have changed too, and `change` might then decide otherwise. The refusal stands if the next read is the same.
   * So does the error for an expiry that was kept, which may only mean that its value has expired since the read.
   */
  let refused:
    | { readonly etags: string; readonly result: TransactionResult | GyreError }
    | undefined;
  try {
    for (;;) {
      const entries = await attempts.read(() =>
        readTogether(defaults, steps, keys, call(), true).catch(failBeforeCommit(call())),
      );
      const etags = entries.map(({ etag }) => etag).join();
      if (refused?.etags === etags) {
        if (refused.result instanceof GyreError) throw refused.result;
        return refused.result;
      }
      const draft: Draft = { operations: new Map(), namespace };
      const transaction = new TransactionBuilder(refuseCommit, draft);
      for (const { key, etag } of entries) transaction.check(key, etag);
      try {
        await change(entries as Entries<Keys>, transaction);
      } finally {
        draft.isClosed = true;
      }
      const all = [...draft.operations.values()];
      if (all.every(({ op, key }) => op === "check" && keys.includes(key))) return undefined;
      const written = keys.filter((key) => draft.operations.get(key)?.op !== "check");
      if (!(await attempts.mayWrite(written))) continue;
      const kept = entries.find(
        ({ value }) => value && all.some(({ expires }) => expires === value.expires),
      );
      const result = await attempts
        .write(() => commit(defaults, steps, all, call()))
        .catch(kept && returnInvalid(call()));
      if (result instanceof GyreError) {
        refused = { etags, result };
        attempts.afterRefusal({ key: kept?.key });
        continue;
      }
      if (result.ok) return result;
      const { key, reason } = result;
      const isConflict = keys.includes(key) && reason !== "out_of_range";
      refused = isConflict ? undefined : { etags, result };
      if (isConflict) await attempts.afterConflict(result, written.includes(key) ? key : undefined);
      else attempts.afterRefusal(result);
    }
  } finally {
    attempts.end();
  }
}

/** After a lost read the outcome is known: no commit is open, and any earlier one was refused. */
function failBeforeCommit(call: CallOptions): (error: unknown) => never {
  return (error) => {
    const isLost = isOwnError(error, call) && error instanceof GyreConnectionError;
    throw isLost ? Object.assign(error, { maybeSent: false }) : error;
  };
}

/** Passes on any error but a 400 that has written nothing. */
function returnInvalid(call: CallOptions): (error: unknown) => GyreError {
  return (error) => {
    if (isOwnGyreError(error, call) && error.status === 400 && !error.indeterminate) return error;
    throw error;
  };
}

function refuseCommit(): never {
  throw cannotUse("commit in transact, which commits when the function returns");
}
