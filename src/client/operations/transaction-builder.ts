/** Collects the operations of a transaction, in their wire form. */
import { cannotUse, checkString, checkWrite, wrongType } from "../contract/checks.ts";
import { TRANSACTION_ADD_OPTIONS, TRANSACTION_PUT_OPTIONS } from "../contract/option-names.ts";
import type {
  CommitOptions,
  Transaction,
  TransactionAddOptions,
  TransactionPutOptions,
  TransactionResult,
} from "../contract/transaction-types.ts";
import type { PutValue } from "../contract/value.ts";
import { type Known, warnOfUnknown } from "../contract/warnings.ts";
import { JSON_TYPE, toBase64, toBytes } from "../contract/wire.ts";
import { pickKnown } from "../encoding/inherited.ts";

export interface WireOperation {
  readonly op: "get" | "check" | "put" | "delete" | "add";
  readonly key: string;
  readonly ifMatch?: string;
  readonly ifNoneMatch?: string;
}

/** By key, because the server takes each key once. A check is merged into the write of its key. */
export type Operations = Map<string, WireOperation>;

type Commit = (operations: WireOperation[], options: CommitOptions) => Promise<TransactionResult>;

export class TransactionBuilder implements Transaction {
  readonly #commit: Commit;
  readonly #operations: Operations;

  constructor(commit: Commit, operations: Operations = new Map()) {
    this.#commit = commit;
    this.#operations = operations;
  }

  check(key: string, etag: string | null): this {
    checkString("a key", key);
    // Undefined is usually an accident, and must not turn into "missing" or into no check.
    if (etag !== null && typeof etag !== "string")
      throw wrongType("an ETag", etag, "a string, or null for a missing key");
    const earlier = this.#operations.get(key);
    if (earlier && ("ifMatch" in earlier || "ifNoneMatch" in earlier))
      throw usedTwice("checks", key);
    const condition = etag === null ? { ifNoneMatch: "*" } : { ifMatch: etag };
    this.#operations.set(key, { op: "check", key, ...earlier, ...condition });
    return this;
  }

  put(key: string, value: PutValue, options: TransactionPutOptions = {}): this {
    const fields = optionFields("put", options, TRANSACTION_PUT_OPTIONS);
    return this.#write("put", key, { ...fields, value: toBase64(toBytes(value)) });
  }

  putJson(key: string, value: unknown, options: TransactionPutOptions = {}): this {
    const fields = optionFields("putJson", options, TRANSACTION_PUT_OPTIONS);
    const contentType = options.contentType ?? JSON_TYPE;
    return this.put(key, JSON.stringify(value), { ...fields, contentType });
  }

  delete(key: string, options: object = {}): this {
    return this.#write("delete", key, optionFields("delete", options, {}));
  }

  add(key: string, by = 1, options: TransactionAddOptions = {}): this {
    if (typeof by !== "number") throw wrongType("the amount", by, "a number");
    const fields = optionFields("add", options, TRANSACTION_ADD_OPTIONS);
    return this.#write("add", key, { ...fields, by });
  }

  commit(options: CommitOptions = {}): Promise<TransactionResult> {
    return this.#commit([...this.#operations.values()], options);
  }

  #write(op: WireOperation["op"], key: string, fields: object): this {
    checkString("a key", key);
    const earlier = this.#operations.get(key);
    if (earlier && earlier.op !== "check") throw usedTwice("writes", key);
    this.#operations.set(key, { ...earlier, op, key, ...fields });
    return this;
  }
}

function usedTwice(what: string, key: string): TypeError {
  return cannotUse(`two ${what} of ${JSON.stringify(key)} in one transaction`);
}

/** The conditions of a single write are refused, because ignoring one would overwrite what the caller meant to keep. */
function optionFields(method: string, options: object, known: Known): object {
  checkWrite(options);
  for (const name of ["ifMatch", "ifNoneMatch", "context"])
    if (name in options) throw cannotUse(`${name} in a transaction: use check(key, etag)`);
  warnOfUnknown(`a transaction's ${method}`, options, known);
  return pickKnown(options, known);
}
