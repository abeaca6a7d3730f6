/** Cloudflare's KV REST API: its paths and the form of its responses. */

import { counted } from "../../core/base/counted.ts";
import { CLOUDFLARE_LIST_LIMIT_MIN, LIST_LIMIT_MAX } from "../../core/base/limits.ts";
import { parseJson } from "../../core/encoding/json-numbers.ts";
import { type HttpRequest, jsonResponse } from "../message/http-request.ts";
import { CLOUDFLARE_NAMESPACES } from "../message/paths.ts";
import { HttpProblem, problemOf } from "../message/problem.ts";
import {
  anyResult,
  BYTES,
  bulkGetBody,
  bulkKeys,
  bulkPairs,
  bulkValues,
  bulkWritten,
  emptyResult,
  keyList,
  namespaceList,
  nullResult,
  oneNamespace,
  titleBody,
  valueBody,
} from "../openapi/cloudflare-schemas.ts";
import { type Json, ref, response } from "../openapi/operation.ts";
import type { Route } from "../routes/route.ts";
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

type RestEndpoint = Endpoint & Pick<Route, "describe">;

const KEY = ["ns", "cloudflareKey"];

/** By the path after CLOUDFLARE_NAMESPACES. */
export const REST_PATHS: Readonly<Record<string, Methods<RestEndpoint>>> = {
  "": {
    GET: {
      operation: "other",
      options: ["page", "per_page", "order", "direction"],
      run: namespacesPage,
      describe: described(
        "ListNamespaces",
        "List namespaces with their titles",
        ["page", "perPage", "order", "direction"],
        namespaceList,
      ),
    },
    POST: {
      operation: "other",
      access: "admin",
      audit: "namespace.create",
      run: enveloped(addNamespace),
      describe: described("CreateNamespace", "Create a namespace", [], oneNamespace, titleBody),
    },
  },
  "/{ns}": {
    GET: {
      operation: "other",
      run: enveloped(getNamespace),
      describe: described("GetNamespace", "Get a namespace's title", ["ns"], oneNamespace),
    },
    PUT: {
      operation: "other",
      access: "admin",
      audit: "namespace.update",
      run: enveloped(renameNamespace),
      describe: described(
        "RenameNamespace",
        "Change a namespace's title",
        ["ns"],
        oneNamespace,
        titleBody,
      ),
    },
    DELETE: {
      operation: "other",
      access: "admin",
      audit: "namespace.delete",
      run: enveloped(removeNamespace),
      describe: described("DeleteNamespace", "Delete a namespace", ["ns"], nullResult),
    },
  },
  "/{ns}/values/{key}": {
    GET: {
      operation: "get",
      run: getValue,
      describe: described("Get", "Get a value", KEY, () => BYTES),
    },
    PUT: {
      operation: "put",
      options: EXPIRY_OPTIONS,
      run: enveloped(putValue),
      describe: described(
        "Put",
        "Put a value",
        [...KEY, "expiration", "expirationTtl"],
        emptyResult,
        valueBody,
      ),
    },
    DELETE: {
      operation: "delete",
      run: enveloped(deleteKey),
      describe: described("Delete", "Delete a key", KEY, emptyResult),
    },
  },
  "/{ns}/metadata/{key}": {
    GET: {
      operation: "get",
      run: enveloped(getMetadata),
      describe: described("GetMetadata", "Get a key's metadata", KEY, anyResult),
    },
  },
  "/{ns}/keys": {
    GET: {
      operation: "list",
      options: ["prefix", "limit", "cursor"],
      run: keysPage,
      describe: described(
        "List",
        "List keys",
        ["ns", "prefix", "cloudflareLimit", "cursor"],
        keyList,
      ),
    },
  },
  "/{ns}/bulk": {
    PUT: {
      ...bulk("put"),
      describe: described("BulkPut", "Put many values", ["ns"], bulkWritten, bulkPairs),
    },
    // Cloudflare has deprecated this, but wrangler sends it.
    DELETE: {
      ...bulk("delete"),
      describe: described(
        "BulkDeleteLegacy",
        "Delete many keys (older form)",
        ["ns"],
        bulkWritten,
        bulkKeys,
      ),
    },
  },
  "/{ns}/bulk/delete": {
    POST: {
      ...bulk("delete"),
      describe: described("BulkDelete", "Delete many keys", ["ns"], bulkWritten, bulkKeys),
    },
  },
  "/{ns}/bulk/get": {
    POST: {
      operation: "batch",
      run: (call) => bulkGetResponse(call, BULK_GET_FRAME),
      describe: described("BulkGet", "Get many values", ["ns"], bulkValues, bulkGetBody),
    },
  },
};

function described(
  id: string,
  summary: string,
  parameters: readonly string[],
  result: () => Json,
  body?: () => Json,
): Route["describe"] {
  return () => {
    const content = result();
    const headers = content === BYTES ? ["Expiration", "Content-Security-Policy"] : [];
    return {
      id: `cloudflare${id}`,
      tag: "Cloudflare KV",
      summary,
      parameters: ["account", ...parameters],
      body: body?.(),
      responses: {
        200: response("Success.", content, headers),
        default: ref("responses", "cloudflareError"),
      },
      problems: null,
    };
  };
}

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
