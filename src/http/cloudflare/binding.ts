/** The protocol between workerd's KV binding and its service. The whole path is the key. */
import { bytesFromByteString } from "../../core/base/bytes.ts";
import { LIST_LIMIT_MAX } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import {
  emptyResponse,
  type HttpRequest,
  jsonResponse,
  plainHeaders,
} from "../message/http-request.ts";
import { badRequest, type HttpProblem } from "../message/problem.ts";
import { bulkGetResponse } from "./bulk-get.ts";
import type { Call, Methods, Resource } from "./call.ts";
import { errorResponse, messageOf, statusOf } from "./errors.ts";
import { deleteKey, EXPIRY_OPTIONS, listKeys, putBody, valueResponse } from "./keys.ts";
import { countOf, expirationOf, metadataOfBytes, staleSecondsOf } from "./rules.ts";

const METADATA_HEADER = "cf-kv-metadata";
const REASON_CHARACTERS_MAX = 1024;
const BULK_GET_FRAME = { before: "", after: "", showsExpiration: false };

const KEY: Methods = {
  GET: { operation: "get", options: ["urlencoded", "cache_ttl"], run: get },
  PUT: { operation: "put", options: ["urlencoded", ...EXPIRY_OPTIONS], run: put },
  DELETE: { operation: "delete", options: ["urlencoded"], run: remove },
};
const LIST: Methods = {
  GET: { operation: "list", options: ["prefix", "key_count_limit", "cursor"], run: list },
};
const BULK_GET: Methods = {
  POST: { operation: "batch", run: (call) => bulkGetResponse(call, BULK_GET_FRAME) },
};

export function bindingResource({ method, path }: HttpRequest, namespace: string): Resource {
  if (path === "/") return { path, methods: LIST, namespace, rawKey: undefined };
  const isBulk = method === "POST" && path === "/bulk/get";
  if (isBulk) return { path, methods: BULK_GET, namespace, rawKey: undefined };
  return { path: "/{key}", methods: KEY, namespace, rawKey: path.slice(1) };
}

/** workerd turns every 404 into `null`, so a wrong namespace would look like an empty one. */
export function bindingError(req: HttpRequest, problem: HttpProblem): Response {
  if (problem.code === "not_found") return errorResponse(req, problem);
  if (req.statusLine !== undefined) {
    // The status line is all that a Worker learns of an error.
    // Workers recognize a rate limit by Cloudflare's own text.
    const reason = problem.status === 429 ? "Too Many Requests" : messageOf(problem);
    req.statusLine.statusMessage = asciiLine(reason).slice(0, REASON_CHARACTERS_MAX);
  }
  return errorResponse(req, problem, problem.status === 404 ? 400 : statusOf(problem));
}

function get(call: Call): Promise<Response> {
  return valueResponse(call, staleSecondsOf(call.query.get("cache_ttl")), (sibling) => ({
    ...(sibling.expiresAtMs !== 0 && { "cf-expiration": String(expirationOf(sibling)) }),
    ...(sibling.metadata !== "" && { [METADATA_HEADER]: asciiLine(sibling.metadata) }),
  }));
}

/** JSON keeps its meaning: it has tabs and line ends only between tokens, and other characters only in strings. */
function asciiLine(text: string): string {
  return text
    .replaceAll(/[\t\r\n]/g, " ")
    .replaceAll(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`)
    .trim();
}

async function put(call: Call): Promise<Response> {
  const header = call.req.headers.get(METADATA_HEADER);
  await putBody(call, header === null ? null : metadataOfHeader(header));
  return done(call);
}

/** workerd sends UTF-8, which servers present as one character for each byte. */
function metadataOfHeader(header: string): string {
  const bytes = orNull(() => bytesFromByteString(header));
  if (bytes === null) throw badRequest("Cannot read CF-KV-Metadata: want JSON in UTF-8");
  return metadataOfBytes(bytes);
}

async function remove(call: Call): Promise<Response> {
  await deleteKey(call);
  return done(call);
}

function done({ req }: Call): Response {
  return emptyResponse(req, 200, plainHeaders(req, null));
}

async function list(call: Call): Promise<Response> {
  const limit = countOf(call.query, "key_count_limit", 1, LIST_LIMIT_MAX) ?? LIST_LIMIT_MAX;
  const { keys, cursor } = await listKeys(call, limit);
  return jsonResponse(call.req, 200, {
    // Here metadata is a string, which workerd parses.
    keys: keys.map((key) => ({
      name: key.name,
      expiration: expirationOf(key),
      metadata: key.metadata || undefined,
    })),
    list_complete: cursor === null,
    cursor: cursor ?? undefined,
  });
}
