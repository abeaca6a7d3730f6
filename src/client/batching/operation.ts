/** Which requests may travel in a batch, as which operation, and with which others. */

import { isInNextJs } from "../contract/next-js.ts";
import { isPlainHeader, LAYOUT, namespacePath, toBase64, WRITE_ID } from "../contract/wire.ts";
import type { Attempt, AttemptPlan } from "../transport/attempt.ts";
import type { Link, Outgoing } from "../transport/request.ts";
import { isRuntimeFetch } from "../transport/runtime-fetch.ts";

export interface Operation {
  /** Path and query of the batch. Only operations with the same target can share one. */
  readonly target: string;
  readonly key: string;
  readonly json: string;
  readonly isGet: boolean;
}

/** Above this, base64 costs more than a request of its own. */
const VALUE_BYTES_MAX = 16 * 1024;

const OPS: Readonly<Record<string, string>> = { GET: "get", PUT: "put", DELETE: "delete" };
/** Query options that a batch applies to all its operations. */
const SHARED_OPTIONS = new Set(["consistency", "r", "w", "sloppy", "conflict"]);
const WRITE_FIELDS = new Map([
  ["gyre-context", "context"],
  ["if-match", "ifMatch"],
  ["if-none-match", "ifNoneMatch"],
  ["idempotency-key", "idempotencyKey"],
  ["content-type", "contentType"],
  ["gyre-metadata", "metadataText"],
]);

/** A header of the client's own that can change what a single request or a batch does. */
const ALTERING_HEADER = /^(?:gyre-|if-|content-|range$|idempotency-key$)/i;

/** Null for headers that rule out batches. */
const headerTexts = new WeakMap<Link["headers"], string | null>();

/** A number for each client that must have batches of its own, by its world. */
const clientNumbers = new WeakMap<object, number>();
let clients = 0;

/**
 * A batch is one `fetch`, in the async context of one of its calls. A `fetch` that is not the runtime's own may take
 * credentials from that context, or treat keys differently.
 */
export function mayBatchUnasked({ batching, hasGivenFetch }: Link): boolean {
  return batching !== undefined || (!hasGivenFetch && isRuntimeFetch());
}

/** Attempts with the same group may share a batch. */
export function groupOf(attempt: Attempt, operation: Operation, isCoalesced: boolean): string {
  const { plan } = attempt;
  const { link, request } = plan;
  // A batch has one write id, which would override the id or the idempotency key that makes a write repeatable.
  const ids = request.repeatable && !operation.isGet ? "own" : (fixedIdOf(plan) ?? "shared");
  // A batch ends with its slowest operation, so gets stay apart from writes, and short timeouts from long ones. The
  // option `coalesce` accepts that, but only among the calls of its own client if their `fetch` could tell them apart.
  const company = isCoalesced
    ? `coalesced ${mayBatchUnasked(link) ? "" : numberOf(link.world)}`
    : `${operation.isGet} ${Math.clz32(attempt.givenMs)}`;
  const cluster = link.cluster?.expected() ?? "";
  return `${ids} ${company} ${cluster} ${operation.target} ${textOf(link.headers)}`;
}

function numberOf(client: object): number {
  return clientNumbers.getOrInsertComputed(client, () => ++clients);
}

function textOf(headers: Link["headers"]): string | null {
  let text = headerTexts.get(headers);
  if (text === undefined) {
    // Routing's header means the same for a batch.
    const alters = Object.keys(headers).some(
      (name) => name !== LAYOUT && ALTERING_HEADER.test(name),
    );
    text = alters ? null : JSON.stringify(headers);
    headerTexts.set(headers, text);
  }
  return text;
}

function isJsonNumber(text: string): boolean {
  return /^\d/.test(text) && String(Number(text)) === text;
}

/** A write to a namespace that may be plain takes the id of its batch, because there an operation cannot have one. */
export function needsBatchId({ headers, repeatable }: Outgoing): boolean {
  return !repeatable && headers?.[WRITE_ID] !== undefined;
}

/** The write id that an attempt must keep, because an earlier one may have left a receipt under it. */
export function fixedIdOf({ request, isRepeat }: AttemptPlan): string | undefined {
  return isRepeat && needsBatchId(request) ? request.headers?.[WRITE_ID] : undefined;
}

/** Null if the request must travel alone, as it does with any option or header that is not listed here. */
export function operationOf({ link, request }: AttemptPlan): Operation | null {
  const { method, subject, body } = request;
  const op = OPS[method];
  const key = subject?.keys[0];
  if (op === undefined || subject === undefined || key === undefined || request.streamed)
    return null;
  // A batch may have to wait for a connection.
  if (request.urgent || textOf(link.headers) === null) return null;
  // Next.js attributes a batch to the page or cache of one call, and would keep the others' results forever.
  if (isInNextJs()) return null;
  const fields: Record<string, string | number | true> = { op, key };
  if (body !== undefined) {
    if (!ArrayBuffer.isView(body) || body.length > VALUE_BYTES_MAX) return null;
    fields["value"] = toBase64(body);
  }
  for (const [name, value] of Object.entries(request.headers ?? {})) {
    if (name === "accept" || name === WRITE_ID) continue;
    const field = op === "get" ? undefined : WRITE_FIELDS.get(name);
    if (field === undefined || !isPlainHeader(value)) return null;
    fields[field] = field === "metadataText" ? decodeURIComponent(value) : value;
  }
  const writeId = request.headers?.[WRITE_ID];
  if (writeId !== undefined && !needsBatchId(request)) {
    // These fields name the same receipt as the header, so a retry finds it whichever way it travels. A namespace that
    // is not atomic after all refuses them.
    const [idempotencyKey, sequence, issued] = writeId.split(".");
    Object.assign(fields, { idempotencyKey, sequence: Number(sequence), issued: Number(issued) });
  }
  let query = "";
  for (const option of request.target.split("?")[1]?.split("&") ?? []) {
    const [name = "", value = ""] = option.split("=");
    const isExpiry = name === "ttl" || name === "expires";
    if (SHARED_OPTIONS.has(name)) query += (query === "" ? "?" : "&") + option;
    else if (isExpiry && isJsonNumber(value)) fields[name] = Number(value);
    else if (name === "ignoreTouches" || name === "keepTtl") fields[name] = true;
    else if (name !== "key") return null;
  }
  const target = namespacePath("batch", subject.namespace) + query;
  return { target, key, json: JSON.stringify(fields), isGet: op === "get" };
}
