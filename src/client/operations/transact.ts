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
import { TOUCHES } from "../contract/wire.ts";
import { pickKnown } from "../encoding/inherited.ts";
import type { Requester } from "../transport/request.ts";
import { Attempts } from "./attempts.ts";
import { changedArgument, snapshotOf } from "./changed-argument.ts";
import { isOwnError, isOwnGyreError } from "./own-errors.ts";
import { versionOf, withExpiriesKept } from "./transact-touches.ts";
import { type Draft, TransactionBuilder } from "./transaction-builder.ts";
import { commit, readTogether } from "./transaction-requests.ts";
import type { Updater } from "./update.ts";

/** A commit takes up to four round trips between replicas, and a read two. */
const READS_PER_COMMIT = 2;

/** Nothing is repeated after a commit that may have taken effect, because that could apply `change` twice. */
export async function transact<Keys extends readonly string[]>(
  { defaults, read }: Updater,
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
    | { readonly version: string; readonly result: TransactionResult | GyreError }
    | undefined;
  /** A node that has not heard of the cluster's version yet has refused to ignore touches. */
  let isStrict = false;
  const get = (key: string) =>
    read(key, { ...call(), fresh: true }).catch(failBeforeCommit(call()));
  try {
    for (;;) {
      const reading = await attempts.read(() =>
        readTogether(defaults, steps, keys, call(), true).catch(failBeforeCommit(call())),
      );
      const { entries, response } = reading;
      if (refused && refused.version === versionOf(reading)) {
        if (refused.result instanceof GyreError) throw refused.result;
        return refused.result;
      }
      const draft: Draft = { operations: new Map(), namespace };
      const transaction = new TransactionBuilder(refuseCommit, draft);
      for (const { key, etag } of entries) transaction.check(key, etag);
      const before = snapshotOf(entries);
      try {
        await change(entries as Entries<Keys>, transaction);
      } finally {
        draft.isClosed = true;
      }
      const added = [...draft.operations.values()];
      if (added.every(({ op, key }) => op === "check" && keys.includes(key))) {
        if (snapshotOf(entries) === before) return undefined;
        throw changedArgument("transact", "call put or putJson of its second argument");
      }
      const written = keys.filter((key) => draft.operations.get(key)?.op !== "check");
      const ignoresTouches = response.headers.has(TOUCHES) && !isStrict;
      const all = await withExpiriesKept(added, reading, ignoresTouches, get);
      if (!(await attempts.mayWrite(written))) continue;
      const kept = entries.find(
        ({ value }) => value && all.some(({ expires }) => expires === value.expires),
      );
      const result = await attempts
        .write(() => commit(defaults, steps, all, call()))
        .catch(returnRepeatable(call(), kept !== undefined));
      if (result instanceof GyreError) {
        if (result.status === 400) refused = { version: versionOf(reading), result };
        else isStrict = true;
        attempts.afterRefusal({ key: kept?.key });
        continue;
      }
      if (result.ok) return result;
      const { key, reason } = result;
      const isConflict = keys.includes(key) && reason !== "out_of_range";
      refused = isConflict ? undefined : { version: versionOf(reading), result };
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

/** Passes on any error but those after which another attempt may succeed. They have written nothing. */
function returnRepeatable(
  call: CallOptions,
  hasKeptExpiry: boolean,
): (error: unknown) => GyreError {
  return (error) => {
    if (!isOwnGyreError(error, call) || error.indeterminate) throw error;
    if (error.code === "members_too_old" || (hasKeptExpiry && error.status === 400)) return error;
    throw error;
  };
}

function refuseCommit(): never {
  throw cannotUse("commit in transact, which commits when the function returns");
}
