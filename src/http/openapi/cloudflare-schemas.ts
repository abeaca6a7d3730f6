/** The bodies of Cloudflare's KV REST API in /openapi.json. */
import * as z from "zod";
import {
  CLOUDFLARE_BULK_GET_KEYS_MAX,
  CLOUDFLARE_BULK_KEYS_MAX,
  CLOUDFLARE_TITLE_CHARACTERS_MAX,
  CLOUDFLARE_TTL_SECONDS_MIN,
} from "../../core/base/limits.ts";
import { problemDetails } from "./key-schemas.ts";
import { type Json, response } from "./operation.ts";

export const BYTES: Json = { "application/octet-stream": {} };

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

export const titleBody = (): Json => jsonOf(z.strictObject({ title: title() }));
export const oneNamespace = (): Json => envelope(namespace());
export const nullResult = (): Json => envelope(z.null());
export const emptyResult = (): Json => envelope(z.object({}));
export const anyResult = (): Json => envelope(z.unknown());
export const bulkWritten = (): Json => envelope(bulkResult());
export const bulkKeys = (): Json => jsonOf(z.array(z.string()).max(CLOUDFLARE_BULK_KEYS_MAX));
export const bulkValues = (): Json =>
  envelope(z.object({ values: z.record(z.string(), z.unknown()) }));

function title(): z.ZodType {
  return z.string().min(1).max(CLOUDFLARE_TITLE_CHARACTERS_MAX);
}

function namespace(): z.ZodType {
  return z.object({ id: z.string(), title: title(), supports_url_encoding: z.boolean() });
}

export function namespaceList(): Json {
  const counts = z.enum(["page", "per_page", "count", "total_count", "total_pages"]);
  return envelope(z.array(namespace()), { result_info: z.record(counts, z.number()) });
}

export function valueBody(): Json {
  const properties = { value: {}, metadata: { type: "string", description: "JSON text." } };
  const schema = { type: "object", properties, required: ["value"] };
  return { ...BYTES, "multipart/form-data": { schema } };
}

export function keyList(): Json {
  const listed = z.object({
    name: z.string(),
    expiration: z.number().optional(),
    metadata: z.unknown().optional(),
  });
  const info = z.object({ count: z.number(), cursor: z.string().describe("Empty at the end.") });
  return envelope(z.array(listed), { result_info: info });
}

export function bulkPairs(): Json {
  const pair = z.strictObject({
    key: z.string(),
    value: z.string(),
    base64: z.boolean().optional(),
    expiration: z.number().optional(),
    expiration_ttl: z.number().min(CLOUDFLARE_TTL_SECONDS_MIN).optional(),
    metadata: z.unknown().optional(),
  });
  return jsonOf(z.array(pair).max(CLOUDFLARE_BULK_KEYS_MAX));
}

export function bulkGetBody(): Json {
  const asked = z.strictObject({
    keys: z.array(z.string()).min(1).max(CLOUDFLARE_BULK_GET_KEYS_MAX),
    type: z.enum(["text", "json"]).optional(),
    withMetadata: z.boolean().optional(),
    cacheTtl: z.number().optional(),
  });
  return jsonOf(asked);
}
