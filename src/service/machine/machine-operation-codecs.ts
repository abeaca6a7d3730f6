/** The messages by which a member relays an operation of a batch to its home member, and gets the outcome. */
import type { NamespaceId } from "../../core/base/ids.ts";
import { PIECE_BYTES } from "../../core/base/limits.ts";
import { bytesOfValue, largeValueOf } from "../../core/records/large-value.ts";
import type { Context, Sibling } from "../../core/records/version.ts";
import type {
  ChangeOutcome,
  ChangeRequest,
  Failure,
  GetFound,
  GetRequest,
  PutContent,
  PutOutcome,
  PutRequest,
} from "../../replication/replica/requests.ts";
import type { WriteId } from "../resent-adds.ts";
import type { AgedOutcome } from "../stale-cache.ts";
import { DECLINED, messageCodec } from "./machine-messages.ts";

/** Its value is in the message's body. */
type WithoutValue<T> = Omit<T, "value"> & { readonly value: null };

/** A request with its key as text, and its namespace as an id. */
type Sent<Request> = Omit<Request, "key" | "namespace"> & {
  readonly key: string;
  readonly namespace: NamespaceId;
};

export interface ChangeOrder {
  readonly op: "change";
  readonly writeId: WriteId | null;
  readonly isOverQuota: boolean;
}

interface GetHead {
  readonly order: { readonly op: "get"; readonly staleMs: number | null };
  readonly request: Sent<GetRequest>;
}

interface PutHead {
  readonly order: { readonly op: "put" };
  readonly request: Sent<Omit<PutRequest, "content">> & {
    readonly content: WithoutValue<PutContent>;
  };
}

interface ChangeHead {
  readonly order: ChangeOrder;
  readonly request: Sent<ChangeRequest>;
}

export type OperationHead = GetHead | PutHead | ChangeHead;

interface FoundHeads extends Omit<GetFound, "record" | "chosen"> {
  readonly record: {
    readonly context: Context;
    readonly siblings: readonly WithoutValue<Sibling>[];
  } | null;
  readonly chosen: readonly WithoutValue<Sibling>[];
}

type Taken = Extract<ChangeOutcome, { status: "taken" }>;

export const OPERATION = messageCodec<OperationHead>();
export const PUT_OUTCOME = messageCodec<PutOutcome>();
const GET_OUTCOME = messageCodec<{ found: FoundHeads | Failure; ageMs: number | null }>();
const CHANGE_OUTCOME = messageCodec<Exclude<ChangeOutcome, Taken> | WithoutValue<Taken>>();

/** A result with more bytes of values is read again by the member that needs it. */
const RESULT_BYTES_MAX = 4 * PIECE_BYTES;

export function sentRequest<Request extends GetRequest>(request: Request): Sent<Request> {
  return { ...request, key: request.key.text, namespace: request.namespace.id };
}

export function isPut(head: OperationHead): head is PutHead {
  return head.order.op === "put";
}

export function isChange(head: OperationHead): head is ChangeHead {
  return head.order.op === "change";
}

/** The chosen values follow each other in the body. A large one must be opened where its record was read. */
export function encodeFound({ found, ageMs }: AgedOutcome): Uint8Array {
  if (found.status !== "ok") return GET_OUTCOME.encode({ found, ageMs });
  const { record, chosen } = found;
  const bytes = chosen.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
  if (bytes > RESULT_BYTES_MAX || chosen.some((one) => largeValueOf(one) !== null)) return DECLINED;
  const heads = {
    ...found,
    record: record && { context: record.context, siblings: record.siblings.map(withoutValue) },
    chosen: chosen.map(withoutValue),
  };
  return GET_OUTCOME.encode({ found: heads, ageMs }, ...chosen.map(bytesOfValue));
}

function withoutValue(sibling: Sibling): WithoutValue<Sibling> {
  return { ...sibling, value: null };
}

export function decodeFound(bytes: Uint8Array): AgedOutcome {
  const { head, body } = GET_OUTCOME.decode(bytes);
  const { found, ageMs } = head;
  if (found.status !== "ok") return { found, ageMs };
  let at = 0;
  const chosen = found.chosen.map((one): Sibling => {
    at += one.valueBytes;
    return { ...one, value: body.subarray(at - one.valueBytes, at) };
  });
  return { found: { ...found, chosen }, ageMs };
}

export function encodeChanged(done: ChangeOutcome): Uint8Array {
  if (done.status !== "taken") return CHANGE_OUTCOME.encode(done);
  return CHANGE_OUTCOME.encode({ ...done, value: null }, done.value);
}

export function decodeChanged(bytes: Uint8Array): ChangeOutcome {
  const { head, body } = CHANGE_OUTCOME.decode(bytes);
  return head.status === "taken" ? { ...head, value: body } : head;
}
