/** Cloudflare's KV REST API in /openapi.json. The binding protocol has no paths of its own, and is not listed. */
import { z } from "zod";
import {
  CLOUDFLARE_BULK_GET_KEYS_MAX,
  CLOUDFLARE_BULK_KEYS_MAX,
  CLOUDFLARE_TITLE_CHARACTERS_MAX,
  CLOUDFLARE_TTL_SECONDS_MIN,
} from "../../core/base/limits.ts";
import { CLOUDFLARE_NAMESPACES } from "../message/paths.ts";
import { problemDetails } from "./key-schemas.ts";
import { type Json, operation, ref, response } from "./operation.ts";

const NAMESPACE = `${CLOUDFLARE_NAMESPACES}/{ns}`;
const BYTES = { "application/octet-stream": {} };
const VALUE_HEADERS = ["Expiration", "Content-Security-Policy"];

function jsonOf(type: z.ZodType): Json {
  const { $schema: _, ...schema } = z.toJSONSchema(type, { io: "input" });
  return { "application/json": { schema } };
}

function envelope(result: z.ZodType, more: z.ZodRawShape = {}): Json {
  const notes = z.array(z.object({ code: z.number(), message: z.string() }));
  return jsonOf(
    z.object({ success: z.boolean(), errors: notes, messages: notes, result, ...more }),
  );
}

/** A bulk write that fails halfway has a result too. */
export function cloudflareError(): Json {
  const gyre = z.object({ code: z.string(), ...problemDetails() });
  const errors = z.array(z.object({ code: z.number(), message: z.string(), gyre }));
  const content = envelope(bulkResult().nullable(), { errors });
  const headers = ["Allow", "Retry-After", "WWW-Authenticate"];
  return response("An error in Cloudflare's envelope.", content, headers);
}

function bulkResult() {
  return z.object({ successful_key_count: z.number(), unsuccessful_keys: z.array(z.string()) });
}

function described(
  id: string,
  summary: string,
  parameters: readonly string[],
  result: Json,
  body?: Json,
): Json {
  return {
    ...operation({
      id: `cloudflare${id}`,
      tag: "Cloudflare KV",
      summary,
      parameters: ["account", ...parameters],
      ...(body && { body }),
      responses: {},
      problems: [],
    }),
    responses: {
      200: response("Success.", result, result === BYTES ? VALUE_HEADERS : []),
      default: ref("responses", "cloudflareError"),
    },
  };
}

export function cloudflarePaths(): Json {
  return { ...namespacePaths(), ...keyPaths(), ...bulkPaths() };
}

function namespacePaths(): Json {
  const title = z.string().min(1).max(CLOUDFLARE_TITLE_CHARACTERS_MAX);
  const body = jsonOf(z.strictObject({ title }));
  const namespace = z.object({ id: z.string(), title, supports_url_encoding: z.boolean() });
  const one = envelope(namespace);
  const counts = z.enum(["page", "per_page", "count", "total_count", "total_pages"]);
  const page = envelope(z.array(namespace), { result_info: z.record(counts, z.number()) });
  const paging = ["page", "perPage", "order", "direction"];
  return {
    [CLOUDFLARE_NAMESPACES]: {
      get: described("ListNamespaces", "List namespaces with their titles", paging, page),
      post: described("CreateNamespace", "Create a namespace", [], one, body),
    },
    [NAMESPACE]: {
      get: described("GetNamespace", "Get a namespace's title", ["ns"], one),
      put: described("RenameNamespace", "Change a namespace's title", ["ns"], one, body),
      delete: described("DeleteNamespace", "Delete a namespace", ["ns"], envelope(z.null())),
    },
  };
}

function keyPaths(): Json {
  const key = ["ns", "cloudflareKey"];
  const done = envelope(z.object({}));
  const properties = { value: {}, metadata: { type: "string", description: "JSON text." } };
  const schema = { type: "object", properties, required: ["value"] };
  const value = { ...BYTES, "multipart/form-data": { schema } };
  const listed = z.object({
    name: z.string(),
    expiration: z.number().optional(),
    metadata: z.unknown().optional(),
  });
  const info = z.object({ count: z.number(), cursor: z.string().describe("Empty at the end.") });
  const page = envelope(z.array(listed), { result_info: info });
  return {
    [`${NAMESPACE}/values/{key}`]: {
      get: described("Get", "Get a value", key, BYTES),
      put: described("Put", "Put a value", [...key, "expiration", "expirationTtl"], done, value),
      delete: described("Delete", "Delete a key", key, done),
    },
    [`${NAMESPACE}/metadata/{key}`]: {
      get: described("GetMetadata", "Get a key's metadata", key, envelope(z.unknown())),
    },
    [`${NAMESPACE}/keys`]: {
      get: described("List", "List keys", ["ns", "prefix", "cloudflareLimit", "cursor"], page),
    },
  };
}

function bulkPaths(): Json {
  const names = z.array(z.string());
  const pair = z.strictObject({
    key: z.string(),
    value: z.string(),
    base64: z.boolean().optional(),
    expiration: z.number().optional(),
    expiration_ttl: z.number().min(CLOUDFLARE_TTL_SECONDS_MIN).optional(),
    metadata: z.unknown().optional(),
  });
  const pairs = jsonOf(z.array(pair).max(CLOUDFLARE_BULK_KEYS_MAX));
  const keys = jsonOf(names.max(CLOUDFLARE_BULK_KEYS_MAX));
  const done = envelope(bulkResult());
  const asked = z.strictObject({
    keys: names.min(1).max(CLOUDFLARE_BULK_GET_KEYS_MAX),
    type: z.enum(["text", "json"]).optional(),
    withMetadata: z.boolean().optional(),
    cacheTtl: z.number().optional(),
  });
  const values = envelope(z.object({ values: z.record(z.string(), z.unknown()) }));
  return {
    [`${NAMESPACE}/bulk`]: {
      put: described("BulkPut", "Put many values", ["ns"], done, pairs),
      delete: described("BulkDeleteLegacy", "Delete many keys (older form)", ["ns"], done, keys),
    },
    [`${NAMESPACE}/bulk/delete`]: {
      post: described("BulkDelete", "Delete many keys", ["ns"], done, keys),
    },
    [`${NAMESPACE}/bulk/get`]: {
      post: described("BulkGet", "Get many values", ["ns"], values, jsonOf(asked)),
    },
  };
}
