/** Translates a single request into an operation of a batch, if that means exactly the same. */

import { isInNextJs } from "../contract/next-js.ts";
import { isPlainHeader, namespacePath, toBase64 } from "../contract/wire.ts";
import { WRITE_ID } from "../operations/write-ids.ts";
import type { Outgoing } from "../transport/upload.ts";

export interface Operation {
  /** Path and query of the batch. Only operations with the same target can share one. */
  readonly target: string;
  readonly key: string;
  readonly json: string;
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

/** Whether a header of the client's own can change what a single request or a batch does. */
export function altersRequests(name: string): boolean {
  return /^(?:gyre-|if-|content-|range$|idempotency-key$)/i.test(name);
}

function isJsonNumber(text: string): boolean {
  return /^\d/.test(text) && String(Number(text)) === text;
}

/** A write to a namespace that may be plain takes the id of its batch, because there an operation cannot have one. */
export function needsBatchId({ headers, repeatable }: Outgoing): boolean {
  return !repeatable && headers?.[WRITE_ID] !== undefined;
}

/**
 * Null if the request must travel alone, as it does with any option or header that is not listed here.
 * `keepsWriteId` admits a write to an atomic key. REQUIRES then: no operation of its batch `needsBatchId`.
 */
export function operationOf(request: Outgoing, keepsWriteId = false): Operation | null {
  const { method, subject, body } = request;
  const op = OPS[method];
  const key = subject?.keys[0];
  if (op === undefined || subject === undefined || key === undefined || request.streamed)
    return null;
  // A batch may have to wait for a connection.
  if (request.urgent) return null;
  // Next.js attributes a batch to the page or cache of one call, and would keep the others' results forever.
  if (isInNextJs()) return null;
  const fields: Record<string, string | number> = { op, key };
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
    if (!keepsWriteId) return null;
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
    else if (name !== "key") return null;
  }
  const target = namespacePath("batch", subject.namespace) + query;
  return { target, key, json: JSON.stringify(fields) };
}
