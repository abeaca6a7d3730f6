/** Cloudflare's KV REST API: its paths and the form of its responses. */

import { counted } from "../../core/base/counted.ts";
import { CLOUDFLARE_LIST_LIMIT_MIN, LIST_LIMIT_MAX } from "../../core/base/limits.ts";
import { parseJson } from "../../core/encoding/json-numbers.ts";
import { type HttpRequest, jsonResponse } from "../message/http-request.ts";
import { CLOUDFLARE_NAMESPACES } from "../message/paths.ts";
import { HttpProblem, problemOf } from "../message/problem.ts";
import { bulkGetResponse } from "./bulk-get.ts";
import { bulkWrite } from "./bulk-write.ts";
import type { AdminCall, Call, Endpoint, Methods, Resource } from "./call.ts";
import { errorResponse, statusOf } from "./errors.ts";
import {
  deleteKey,
  EXPIRY_OPTIONS,
  listKeys,
  putBody,
  putForm,
  readKey,
  siblingOf,
  valueResponse,
} from "./keys.ts";
import { boundaryOf } from "./multipart.ts";
import {
  addNamespace,
  getNamespace,
  listNamespaces,
  removeNamespace,
  renameNamespace,
} from "./namespaces.ts";
import { countOf, expirationOf } from "./rules.ts";

const SUCCESS = { success: true, errors: [], messages: [] };
const BULK_GET_FRAME = {
  before: `${JSON.stringify(SUCCESS).slice(0, -1)},"result":{"values":`,
  after: "}}",
  showsExpiration: true,
};

/** By the path after CLOUDFLARE_NAMESPACES. */
export const REST_PATHS: Readonly<Record<string, Methods>> = {
  "": {
    GET: {
      operation: "other",
      options: ["page", "per_page", "order", "direction"],
      run: namespacesPage,
    },
    POST: {
      operation: "other",
      access: "admin",
      audit: "namespace.create",
      run: enveloped(addNamespace),
    },
  },
  "/{ns}": {
    GET: { operation: "other", run: enveloped(getNamespace) },
    PUT: {
      operation: "other",
      access: "admin",
      audit: "namespace.update",
      run: enveloped(renameNamespace),
    },
    DELETE: {
      operation: "other",
      access: "admin",
      audit: "namespace.delete",
      run: enveloped(removeNamespace),
    },
  },
  "/{ns}/values/{key}": {
    GET: { operation: "get", run: getValue },
    PUT: { operation: "put", options: EXPIRY_OPTIONS, run: enveloped(putValue) },
    DELETE: { operation: "delete", run: enveloped(deleteKey) },
  },
  "/{ns}/metadata/{key}": { GET: { operation: "get", run: enveloped(getMetadata) } },
  "/{ns}/keys": {
    GET: { operation: "list", options: ["prefix", "limit", "cursor"], run: keysPage },
  },
  // Cloudflare has deprecated this DELETE, but wrangler sends it.
  "/{ns}/bulk": { PUT: bulk("put"), DELETE: bulk("delete") },
  "/{ns}/bulk/delete": { POST: bulk("delete") },
  "/{ns}/bulk/get": {
    POST: { operation: "batch", run: (call) => bulkGetResponse(call, BULK_GET_FRAME) },
  },
};

const PATH = new RegExp(
  `^${CLOUDFLARE_NAMESPACES.replace("{account}", "[^/]+")}(?:/([^/]+)(/.*)?)?$`,
);
const KEY_PATH = /^\/(values|metadata)\/(.*)$/;

/**
 * A final slash is never ignored. URL parsers turn `{ns}/values/..` into `{ns}/`, and a delete of that key must not
 * delete the namespace. @throws HttpProblem 404
 */
export function restResource({ path }: HttpRequest): Resource {
  const [matched, namespace, tail = ""] = PATH.exec(path) ?? [];
  const [, kind, rawKey] = KEY_PATH.exec(tail) ?? [];
  const below = kind === undefined ? tail : `/${kind}/{key}`;
  const route = namespace === undefined ? "" : `/{ns}${below}`;
  const methods = REST_PATHS[route];
  if (matched !== undefined && methods !== undefined) {
    return { path: CLOUDFLARE_NAMESPACES + route, methods, namespace, rawKey };
  }
  throw new HttpProblem(
    "route_not_found",
    `There is no such route. Of Cloudflare's API, Gyre serves ${CLOUDFLARE_NAMESPACES} and the routes below it that /docs lists`,
  );
}

function success({ req }: Call, result: unknown = {}, info?: object): Response {
  return jsonResponse(req, 200, { ...SUCCESS, result, result_info: info });
}

function enveloped<Given extends Call>(
  run: (call: Given) => Promise<unknown>,
): (call: Given) => Promise<Response> {
  return async (call) => success(call, await run(call));
}

async function namespacesPage(call: AdminCall): Promise<Response> {
  const { result, info } = await listNamespaces(call);
  return success(call, result, info);
}

function getValue(call: Call): Promise<Response> {
  return valueResponse(call, null, (sibling) => ({
    ...(sibling.expiresAtMs !== 0 && { expiration: String(expirationOf(sibling)) }),
  }));
}

function putValue(call: Call): Promise<void> {
  const boundary = boundaryOf(call.req.headers.get("content-type"));
  return boundary === null ? putBody(call, null) : putForm(call, boundary);
}

async function getMetadata(call: Call): Promise<unknown> {
  return parseJson(siblingOf(await readKey(call, null)).metadata || "null", "notation");
}

async function keysPage(call: Call): Promise<Response> {
  const limit = countOf(call.query, "limit", CLOUDFLARE_LIST_LIMIT_MIN, LIST_LIMIT_MAX);
  const { keys, cursor } = await listKeys(call, limit ?? LIST_LIMIT_MAX);
  const result = keys.map((key) => ({
    name: key.name,
    expiration: expirationOf(key),
    metadata: key.metadata === "" ? undefined : parseJson(key.metadata, "notation"),
  }));
  return success(call, result, { count: keys.length, cursor: cursor ?? "" });
}

/** A partial failure gets an error status, because wrangler and unstorage never look at `unsuccessful_keys`. */
function bulk(kind: "put" | "delete"): Endpoint {
  const run = async (call: Call): Promise<Response> => {
    const { successes, failedKeys, cause } = await bulkWrite(call, kind);
    const result = { successful_key_count: successes, unsuccessful_keys: failedKeys };
    if (cause === null) return success(call, result);
    const { code, message, extra, headers } = problemOf(cause);
    const detail = `${counted(successes, "key")} succeeded and ${failedKeys.length} did not; the request may be repeated. One key's error: ${message}`;
    const problem = new HttpProblem(code, detail, { extra, headers });
    return errorResponse(call.req, problem, statusOf(problem), result);
  };
  return { operation: "batch", run };
}
