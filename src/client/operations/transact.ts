/** Read-modify-write for several keys: implements GyreClient.transact. */
import { cannotUse, checkFunction } from "../contract/checks.ts";
import { ownError } from "../contract/errors.ts";
import { CALL_OPTIONS } from "../contract/option-names.ts";
import type {
  Entries,
  TransactionOperations,
  TransactionResult,
} from "../contract/transaction-types.ts";
import type { CallOptions } from "../contract/types.ts";
import { warnOfUnknown } from "../contract/warnings.ts";
import { pickKnown } from "../encoding/inherited.ts";
import type { Requester } from "../transport/request.ts";
import type { Defaults } from "./defaults.ts";
import { type Operations, TransactionBuilder } from "./transaction-builder.ts";
import { commit, readTogether } from "./transaction-requests.ts";

/** Errors are never repeated: after a commit that may have taken effect, that could apply `change` twice. */
export async function transact<Keys extends readonly string[]>(
  defaults: Defaults,
  sender: Requester,
  keys: Keys,
  change: (entries: Entries<Keys>, transaction: TransactionOperations) => unknown,
  options: CallOptions,
): Promise<TransactionResult | undefined> {
  checkFunction("the transaction's function", change);
  warnOfUnknown("transact", options, CALL_OPTIONS);
  const { pacer } = defaults;
  const leftMs = pacer.countdown(options.timeoutMs);
  const call = () => ({ ...pickKnown(options, CALL_OPTIONS), timeoutMs: leftMs() });
  /**
   * A refusal of a check or a bound that `change` has added. A node names only one failure, so the keys that were read
   * may have changed too, and `change` might then decide otherwise. The refusal stands if the next read is the same.
   */
  let refused: { readonly etags: string; readonly result: TransactionResult } | undefined;
  for (let attempt = 0; ; attempt++) {
    const entries = await readTogether(defaults, sender, keys, call(), true);
    const etags = entries.map(({ etag }) => etag).join();
    if (refused?.etags === etags) return refused.result;
    const operations: Operations = new Map();
    const transaction = new TransactionBuilder(refuseCommit, operations);
    for (const { key, etag } of entries) transaction.check(key, etag);
    await change(entries as Entries<Keys>, transaction);
    const all = [...operations.values()];
    if (all.every(({ op, key }) => op === "check" && keys.includes(key))) return undefined;
    const result = await commit(defaults, sender, all, call());
    if (result.ok) return result;
    const { key, reason } = result;
    const isConflict = keys.includes(key) && reason !== "out_of_range";
    refused = isConflict ? undefined : { etags, result };
    if (isConflict) await pacer.pause(attempt, options.signal);
    if (leftMs() <= 0)
      throw ownError(412, defaults.endpoints[0] as string, {
        code: "precondition_failed",
        detail: `Cannot commit before the timeout: the last attempt failed on ${JSON.stringify(key)}`,
        ...result,
      });
  }
}

function refuseCommit(): never {
  throw cannotUse("commit in transact, which commits when the function returns");
}
