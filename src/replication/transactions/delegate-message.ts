/**
 * The peer message delegate: a request on contended keys, for the arbiter to run
 * (docs/internals/protocol/atomic-messages.md).
 */
import { badField } from "../../cluster/peers/wire/wire-read.ts";
import {
  boolean,
  checked,
  count,
  int,
  list,
  mapped,
  nested,
  nullable,
  text,
  union,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import type { RetryId } from "../../core/atomic/operations.ts";
import type { KeyOperation } from "../../core/atomic/steps.ts";
import { type NamespaceId, parseNamespaceId } from "../../core/base/ids.ts";
import { KEY_BYTES_MAX, TRANSACTION_KEYS_MAX } from "../../core/base/limits.ts";
import type { Age } from "../../core/transactions/rules.ts";
import { ADD_REFUSALS, LEDGER_REFUSALS, retry } from "../atomic/forward-fields.ts";
import { JOB_OUTCOME, onlyTrue } from "../atomic/forward-message.ts";
import { operation } from "../atomic/forward-steps.ts";
import { dataMessage } from "../messages/declaration.ts";
import { ACKS } from "../messages/forward-message.ts";
import type { OperationFailure } from "../replica/transaction-requests.ts";
import type { ReadOutcome } from "./read-together.ts";
import type { WriteOutcome } from "./transaction.ts";

/** What a request does with its keys. `operations` is in their order. */
export type Work =
  | { readonly kind: "read"; readonly ignoresTouches?: true | undefined }
  | (Age & {
      readonly kind: "write";
      readonly retry: RetryId;
      readonly operations: readonly KeyOperation[];
    });

export type WorkOutcome = WriteOutcome | ReadOutcome;

export interface Delegation {
  readonly layoutVersion: number;
  readonly namespace: NamespaceId;
  /** Differs between all messages of the sender, so that the receiver notices one that arrives twice. */
  readonly id: string;
  readonly keys: readonly string[];
  readonly work: Work;
}

export interface Delegated {
  readonly outcome: WorkOutcome;
  /** It had to wait for its keys, so they are still contended. */
  readonly hasWaited: boolean;
}

const etag = text(128);
const acks = nested(ACKS);

const read = checked(
  nested(JOB_OUTCOME),
  (outcome) => outcome.status === "decided" && outcome.result.status === "read",
  "the result of a get",
);

const REQUEST = wireStruct<Delegation>({
  layoutVersion: int(1),
  namespace: mapped(int(1, 0xffff_ffff), parseNamespaceId, (id) => id),
  id: text(64),
  keys: list(text(KEY_BYTES_MAX), TRANSACTION_KEYS_MAX),
  work: union<"kind", Work>("kind", {
    read: { ignoresTouches: onlyTrue },
    write: {
      arrivedMs: count,
      rank: count,
      retry,
      operations: list(operation, TRANSACTION_KEYS_MAX),
    },
  }),
});

export const DELEGATE = dataMessage({
  id: 115,
  name: "delegate",
  onDiskFull: "maybe-stored",
  skipsBarrier: "both",
  isAwaited: true,
  // A second copy of the message must be refused as `duplicate` before anything else is checked.
  layout: "in-handler",
  showsRows: true,
  request: { encode: REQUEST.encode, decode: (fields) => wellFormed(REQUEST.decode(fields)) },
  response: wireStruct<Delegated>({
    outcome: union<"status", WorkOutcome>("status", {
      committed: { revision: count, etag, acks },
      refused: {
        index: int(0, TRANSACTION_KEYS_MAX - 1),
        failure: union<"status", OperationFailure>("status", {
          "precondition-failed": { etag: nullable(etag) },
          ...ADD_REFUSALS,
        }),
      },
      read: { reads: list(read, TRANSACTION_KEYS_MAX) },
      ...LEDGER_REFUSALS,
      "quorum-not-reached": { acks, needed: count, indeterminate: boolean, isContended: onlyTrue },
      "disk-full": { disk: text(1024) },
      "not-formed": {},
      overloaded: {},
      "namespace-not-found": {},
    }),
    hasWaited: boolean,
  }),
});

/** @throws PeerError refused `bad_message` */
function wellFormed(message: Delegation): Delegation {
  const { keys, work } = message;
  if (keys.length === 0 || new Set(keys).size < keys.length)
    throw badField("keys", "distinct keys");
  if (work.kind === "read") return message;
  const writes = work.operations.some(({ change }) => change.op !== "check");
  if (writes && work.operations.length === keys.length) return message;
  throw badField("operations", "one for each key, with a write among them");
}
