/** Turns operations into HTTP requests for `node.fetch`, and parses the responses for the checkers. */
import { base64Decode, base64Encode, utf8Decode, utf8Encode } from "../../src/core/base/bytes.ts";
import type { Context } from "../../src/core/records/version.ts";
import { idempotencyKeyOf, idOfValue, type Op, valueText } from "./history.ts";
import type { KeyState } from "./key-state.ts";

/** A parsed response for one key. */
export interface KeyResponse {
  readonly status: number;
  readonly values: readonly number[];
  readonly token: string | null;
  readonly context: Context | null;
  readonly etag: string | null;
  readonly live: number;
  readonly deleted: number;
  /** Owner replicas, and fallbacks. */
  readonly acks: number;
  readonly fallbacks: number;
  readonly session: string | null;
  /** Null unless an earlier read was reused. */
  readonly ageSeconds: number | null;
  readonly code: string;
  readonly indeterminate: boolean;
}

export interface WriteOptions {
  readonly bytes: number;
  readonly token: string | null;
  readonly ttlSeconds: number;
  readonly condition: { readonly name: string; readonly value: string } | null;
  readonly session: string | null;
  /** Sends an Idempotency-Key. Deletes always do, because it identifies the write behind a tombstone. */
  readonly isRepeatable: boolean;
}

export function urlOf(node: number, path: string, query: string): string {
  return `http://node-${node}:7070${path}${query === "" ? "" : `?${query}`}`;
}

export function readRequest(op: Op, key: KeyState, session: string | null): Request {
  const headers: Record<string, string> = { accept: "application/json" };
  if (session !== null) headers["gyre-session"] = session;
  return new Request(urlOf(op.node, `/v1/kv/${key.space}/${op.key}`, op.terms), { headers });
}

/** `node` receives this attempt. For a retry it may differ from `op.node`. */
export function writeRequest(op: Op, key: KeyState, node: number, options: WriteOptions): Request {
  const headers: Record<string, string> = {};
  if (options.session !== null) headers["gyre-session"] = options.session;
  if (options.isRepeatable || op.kind === "delete") {
    headers["idempotency-key"] = idempotencyKeyOf(op.id);
  }
  if (options.token !== null) headers["gyre-context"] = options.token;
  if (options.condition !== null) headers[options.condition.name] = options.condition.value;
  const ttl = options.ttlSeconds > 0 ? `ttl=${options.ttlSeconds}` : "";
  const query = [op.terms, ttl].filter((part) => part !== "").join("&");
  const url = urlOf(node, `/v1/kv/${key.space}/${op.key}`, query);
  if (op.kind === "delete") return new Request(url, { method: "DELETE", headers });
  headers["content-type"] = "text/plain";
  // A list shows no values, so the metadata identifies the write.
  headers["gyre-metadata"] = String(op.id);
  return new Request(url, {
    method: "PUT",
    headers,
    body: valueText(op.id, options.bytes),
  });
}

/** A batch is padded with malformed operations, which fail alone. */
export interface BatchShape {
  /** Each operation is padded up to this number. */
  readonly stride: number;
  /** The whole batch is padded up to this number. */
  readonly length: number;
  readonly query?: string;
  /** The size of each put's value. By default all are short. */
  readonly bytes?: readonly number[];
}

export function batchRequest(
  node: number,
  space: string,
  ops: readonly Op[],
  tokens: readonly (string | null)[],
  { stride, length, query = "", bytes = [] }: BatchShape,
  session: string | null = null,
): Request {
  const items = ops.map((op, index) => {
    const context = tokens[index] ?? undefined;
    if (op.kind === "get") return { op: "get", key: op.key };
    if (op.kind === "delete") {
      return { op: "delete", key: op.key, context, idempotencyKey: idempotencyKeyOf(op.id) };
    }
    const value = base64Encode(utf8Encode(valueText(op.id, bytes[index] ?? 0)));
    return { op: "put", key: op.key, context, value, metadata: op.id };
  });
  const padding = Array.from({ length: stride - 1 }, () => ({}));
  const padded: object[] = items.flatMap((item) => [item, ...padding]);
  while (padded.length < length) padded.push({});
  return new Request(urlOf(node, `/v1/batch/${space}`, query), {
    method: "POST",
    headers: { "content-type": "application/json", ...(session && { "gyre-session": session }) },
    body: JSON.stringify({ ops: padded }),
  });
}

interface Sibling {
  readonly value: string;
}

interface Json {
  readonly code?: string;
  readonly indeterminate?: boolean;
  readonly siblings?: readonly Sibling[] | number;
  readonly status?: number;
  readonly value?: string;
  readonly context?: string;
  readonly siblingCount?: number;
  readonly acks?: { readonly primary: number; readonly fallback?: number };
  readonly error?: { readonly code?: string; readonly indeterminate?: boolean };
  readonly results?: readonly Json[];
}

/** `readToken` decodes a sealed context. */
export function keyResponseOf(
  response: Response,
  body: string,
  isRead: boolean,
  readToken: (token: string) => Context,
): KeyResponse {
  const { status, headers } = response;
  const isJson = headers.get("content-type")?.includes("json") === true && status !== 200;
  const json: Json = isJson ? (JSON.parse(body) as Json) : {};
  const token = headers.get("gyre-context");
  let values: number[] = [];
  if (isRead && status === 200) values = [idOfValue(body)];
  else if (status === 300 && typeof json.siblings === "object") values = idsOf(json.siblings);
  return {
    status,
    values,
    token,
    context: token === null ? null : readToken(token),
    etag: headers.get("etag"),
    live: Number(headers.get("gyre-siblings") ?? "0"),
    deleted: Number(headers.get("gyre-deleted-siblings") ?? "0"),
    acks: Number(/primary=(\d+)/.exec(headers.get("gyre-acks") ?? "")?.[1] ?? "0"),
    fallbacks: Number(/fallback=(\d+)/.exec(headers.get("gyre-acks") ?? "")?.[1] ?? "0"),
    session: headers.get("gyre-session"),
    ageSeconds: headers.has("age") ? Number(headers.get("age")) : null,
    code: json.code ?? "",
    indeterminate: json.indeterminate !== false,
  };
}

export function batchResponsesOf(
  body: string,
  stride: number,
  readToken: (index: number, token: string) => Context,
): KeyResponse[] {
  const { results = [] } = JSON.parse(body) as Json;
  return results
    .filter((_, at) => at % stride === 0)
    .map((item, index) => {
      const token = item.context ?? null;
      let values: number[] = [];
      if (item.value !== undefined) values = [idOfValue(utf8Decode(base64Decode(item.value)))];
      else if (typeof item.siblings === "object") values = idsOf(item.siblings);
      return {
        status: item.status ?? 0,
        values,
        token,
        context: token === null ? null : readToken(index, token),
        etag: null,
        live: item.siblingCount ?? 0,
        // A batch response does not count tombstones, so its context cannot be checked.
        deleted: Number.POSITIVE_INFINITY,
        acks: item.acks?.primary ?? 0,
        fallbacks: item.acks?.fallback ?? 0,
        session: null,
        ageSeconds: null,
        code: item.error?.code ?? "",
        indeterminate: item.error?.indeterminate !== false,
      };
    });
}

function idsOf(siblings: readonly Sibling[]): number[] {
  return siblings.map((sibling) => idOfValue(utf8Decode(base64Decode(sibling.value))));
}
