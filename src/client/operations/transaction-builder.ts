/** Collects the operations of a transaction, in their wire form. */

import {
  cannotUse,
  checkNamespace,
  checkString,
  checkWrite,
  fieldsOf,
  wrongType,
} from "../contract/checks.ts";
import { toJson } from "../contract/json.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import { TRANSACTION_ADD_OPTIONS, TRANSACTION_PUT_OPTIONS } from "../contract/option-names.ts";
import { checkSchema, type SchemaOption, validateNow } from "../contract/schema.ts";
import type {
  CommitOptions,
  Transaction,
  TransactionAddOptions,
  TransactionPutOptions,
  TransactionResult,
} from "../contract/transaction-types.ts";
import type { PutValue } from "../contract/value.ts";
import { JSON_TYPE, toBase64, toBytes } from "../contract/wire.ts";
import { pickKnown } from "../encoding/inherited.ts";
import { withNever } from "../encoding/writes.ts";

export interface WireOperation {
  readonly op: "get" | "check" | "put" | "delete" | "add";
  readonly key: string;
  readonly ifMatch?: string;
  readonly ifNoneMatch?: string;
  readonly ttl?: number;
  readonly expires?: number | undefined;
  readonly ignoreTouches?: boolean;
  readonly keepTtl?: boolean;
}

/** What a builder fills, and its maker controls. */
export interface Draft {
  /** By key, because the server takes each key once. A check is merged into the write of its key. */
  readonly operations: Map<string, WireOperation>;
  readonly namespace: string;
  /** The options of `commit` may name another namespace, so those of the operations are only checked then. */
  readonly mayMove?: true;
  /** No commit would include a further operation. */
  isClosed?: true;
}

type Commit = (operations: WireOperation[], options: CommitOptions) => Promise<TransactionResult>;

export class TransactionBuilder implements Transaction {
  readonly #commit: Commit;
  readonly #draft: Draft;
  readonly #operations: Draft["operations"];
  /** The namespaces that the options of operations have named. */
  readonly #named = new Set<unknown>();
  #isCommitted = false;

  constructor(commit: Commit, draft: Draft) {
    this.#commit = commit;
    this.#draft = draft;
    this.#operations = draft.operations;
  }

  check(key: string, etag: string | null, options?: unknown): this {
    refuseUnknown("a transaction's check", options, { namespace: false });
    this.#admit(key, options);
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
    return this.#write("put", key, options, { ...fields, value: toBase64(toBytes(value)) });
  }

  putJson(key: string, value: unknown, options: TransactionPutOptions & SchemaOption = {}): this {
    const known = { ...TRANSACTION_PUT_OPTIONS, schema: true };
    const { schema, ...fields }: SchemaOption = optionFields("putJson", options, known);
    checkSchema(schema);
    const contentType = options.contentType ?? JSON_TYPE;
    const text = toJson("a value", value);
    if (schema) validateNow(schema, "new value", key, JSON.parse(text));
    const encoded = toBase64(toBytes(text));
    return this.#write("put", key, options, { ...fields, contentType, value: encoded });
  }

  delete(key: string, options: object = {}): this {
    return this.#write("delete", key, options, optionFields("delete", options, {}));
  }

  add(key: string, by = 1, options: TransactionAddOptions = {}): this {
    if (typeof by !== "number") throw wrongType("the amount", by, "a number");
    const fields = optionFields("add", options, TRANSACTION_ADD_OPTIONS);
    return this.#write("add", key, options, { ...fields, by });
  }

  async commit(options: CommitOptions = {}): Promise<TransactionResult> {
    for (const named of this.#named)
      checkNamespace(named, options?.namespace ?? this.#draft.namespace);
    this.#isCommitted = true;
    return await this.#commit([...this.#operations.values()], options);
  }

  /** @throws TypeError for an operation that would be lost, or would act on another key than its caller means. */
  #admit(key: string, options: unknown): void {
    checkString("a key", key);
    const { isClosed, mayMove, namespace } = this.#draft;
    if (isClosed)
      throw cannotUse(
        `${JSON.stringify(key)} after the function of transact has finished: await all that adds operations`,
      );
    if (this.#isCommitted)
      throw cannotUse(
        `${JSON.stringify(key)} after commit(): add it first, or begin a new transaction`,
      );
    const named = (options as CommitOptions | undefined)?.namespace;
    if (mayMove) this.#named.add(named);
    else checkNamespace(named, namespace);
  }

  #write(op: WireOperation["op"], key: string, options: object, fields: object): this {
    this.#admit(key, options);
    // NaN as a bound or an expiry would travel as null, which means none.
    toJson("an operation", { ...fields, value: undefined });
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
  fieldsOf(options, "{ ttl: 60 }");
  for (const name of ["ifMatch", "ifNoneMatch", "context", "nx", "xx"])
    if (name in options)
      throw cannotUse(
        `${name} in a transaction: use check(key, etag), with null for a missing key`,
      );
  checkWrite(options);
  refuseUnknown(`a transaction's ${method}`, options, { ...known, namespace: false });
  const fields: TransactionPutOptions = pickKnown(options, known);
  return withNever(fields);
}
