/** Translates the response to a batch into the responses that its requests would have had alone. */
import { parseJson } from "../../core/encoding/json-numbers.ts";
import type { HttpResponse } from "../contract/http.ts";
import type { BatchResult } from "../contract/types.ts";
import type { Readable } from "../contract/value.ts";
import {
  type Bytes,
  DEFAULT_CONSISTENCY,
  DEFAULT_TTL,
  encodeMetadata,
  fromBase64,
  fromUtf8,
  isPlainHeader,
  TOUCHES,
  toBytes,
} from "../contract/wire.ts";
import type { Outcome } from "../transport/attempt.ts";
import { errorOf, isDown, mayBeExecuted } from "../transport/failures.ts";
import type { Outgoing } from "../transport/request.ts";
import { unreadableError } from "./responses.ts";

export interface ItemResult extends Omit<BatchResult, keyof Readable | "error"> {
  readonly siblingCount?: number;
  readonly error?: { readonly code: string; readonly detail: string };
}

/** The titles of problem documents, which items lack. */
const TITLES: Readonly<Record<string, string>> = {
  precondition_failed: "The precondition does not hold",
  internal: "The node hit a bug",
  quorum_not_reached: "Too few replicas answered",
  not_formed: "The cluster does not take data yet",
  not_ready: "The node is not ready",
  overloaded: "The node has more work than it can finish",
  disk_full: "The disk is full and nothing was stored",
};
/** Alone, these come with `Retry-After: 1`. */
const TRANSIENT = new Set(["not_formed", "not_ready", "overloaded", "session_not_reached"]);
const NOTHING = new Uint8Array(0);

/** Null unless the response has one result for each operation. */
export function itemsOf(
  { status, body }: HttpResponse,
  count: number,
): readonly ItemResult[] | null {
  if (status !== 200) return null;
  try {
    const text = fromUtf8(body);
    // Preserving numbers makes parsing several times slower, and only metadata needs it.
    const parsed = text.includes('"metadata"') ? parseJson(text, "notation") : JSON.parse(text);
    const { results } = parsed as { readonly results: readonly ItemResult[] };
    return results.length === count && results.every(({ status }) => status > 0) ? results : null;
  } catch {
    return null;
  }
}

/** For a batch without results. Null if the request must be sent again alone, as for `responseOf`. */
export function outcomeWithoutItem(
  { method }: Outgoing,
  batch: HttpResponse,
  takesRefusals: boolean,
): Outcome | null {
  const { status } = batch;
  // A bug may concern only another operation, and a success that cannot be read only the batch.
  if (status < 300 || status === 500) {
    if (method === "GET") return null;
    return unreadableError(batch);
  }
  // Other refusals may concern only the batch: its size, its route or its method.
  if (!(status > 500 || status === 408 || status === 429)) return null;
  const error = errorOf(batch);
  // A proxy that reaches no node fails single requests too, and the endpoint's state must hear of it.
  return takesRefusals || isDown(error) || mayBeExecuted(error) ? batch : null;
}

/** Null if the request must be sent again alone. That is only so for a read, or a write that was not executed. */
export function responseOf(
  request: Outgoing,
  item: ItemResult,
  batch: HttpResponse,
): HttpResponse | null {
  if (!isConclusive(request, item, batch)) return null;
  const { status, error, etag, context, siblingCount, contentType, metadata, expires } = item;
  const headers = new Headers();
  if (etag !== undefined) headers.set("etag", etag);
  if (context !== undefined) headers.set("gyre-context", context);
  if (siblingCount !== undefined) headers.set("gyre-siblings", String(siblingCount));
  if (contentType !== undefined) headers.set("content-type", contentType);
  if (metadata !== undefined) headers.set("gyre-metadata", encodeMetadata(metadata));
  if (expires !== undefined) headers.set("gyre-expires", String(expires));
  if (item.revision !== undefined) headers.set("gyre-revision", String(item.revision));
  for (const name of [DEFAULT_CONSISTENCY, DEFAULT_TTL, TOUCHES]) {
    const value = batch.headers.get(name);
    if (value !== null) headers.set(name, value);
  }
  let body: Bytes = item.value === undefined ? NOTHING : fromBase64(item.value);
  if (error !== undefined) {
    const { code } = error;
    const requestId = batch.headers.get("x-request-id");
    if (requestId !== null) headers.set("x-request-id", requestId);
    if (TRANSIENT.has(code)) headers.set("retry-after", "1");
    const problem = {
      type: `/docs#${code}`,
      title: TITLES[code],
      status,
      requestId,
      // A node that hits a bug may have got anywhere, whether or not its item says so.
      ...(status === 500 && { indeterminate: request.method !== "GET" }),
      ...error,
    };
    body = toBytes(JSON.stringify(problem));
  }
  return { status, headers, body, endpoint: batch.endpoint, hidesHeaders: batch.hidesHeaders };
}

/** Whether the batch ran out of time before this operation started. Alone, it might have been served. */
export function wasLeftOut({ error }: ItemResult): boolean {
  return error?.code === "overloaded" && error.detail.includes("batch");
}

function isConclusive({ subject }: Outgoing, item: ItemResult, batch: HttpResponse): boolean {
  const { status, error } = item;
  if (status === 200) {
    if (subject?.forUpdate && item.expires !== undefined && !batch.headers.has(DEFAULT_TTL))
      return false;
    return isPlainHeader(item.contentType) && isExact(item.metadata);
  }
  // An item with siblings lacks their ETag. Other refusals are rare, and may be worded for a batch or caused by it.
  return status === 204 || status === 412 || status >= 500 || error?.code === "not_found";
}

/**
 * False for a plain number that may have been altered. A runtime that cannot preserve numbers would round long ids,
 * and turn 1e400 and -0 into null and 0.
 */
function isExact(value: unknown): boolean {
  if (typeof value === "number") return Math.abs(value) < 2 ** 53 && !Object.is(value, -0);
  return typeof value !== "object" || value === null || Object.values(value).every(isExact);
}
