/** Finds the key that a request is for, without serving it. */
import { decodeKeyPath } from "../../core/base/key-rules.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { OperationLabel } from "../../service/metrics.ts";
import { bindingResource } from "../cloudflare/binding.ts";
import { isCloudflare } from "../cloudflare/cloudflare-routes.ts";
import { restResource } from "../cloudflare/rest.ts";
import { keyOfPath } from "../cloudflare/rules.ts";
import type { HttpRequest } from "../message/http-request.ts";
import { BINDING_HEADER, KV_PREFIX } from "../message/paths.ts";
import { HttpChangeInput } from "../request/key-input.ts";
import { parseKeyPath } from "../request/key-path.ts";
import { GET_OPTIONS, POST_OPTIONS, PUT_OPTIONS } from "../routes/kv-routes.ts";

export interface RequestedKey {
  readonly namespace: string;
  readonly key: string;
}

const METHODS = new Set(["GET", "HEAD", "PUT", "DELETE", "POST"]);
const ALL_OPTIONS = [...new Set([...GET_OPTIONS, ...PUT_OPTIONS, ...POST_OPTIONS])];

/** Null unless it names one key. A malformed key needs no home member: every member refuses it alike. */
export function requestedKey(req: HttpRequest): RequestedKey | null {
  if (!METHODS.has(req.method)) return null;
  if (isCloudflare(req)) return orNull(() => cloudflareKey(req));
  if (!req.path.startsWith(KV_PREFIX)) return null;
  const slash = req.path.indexOf("/", KV_PREFIX.length);
  if (slash === -1) return orNull(() => parseKeyPath(req, KV_PREFIX, ALL_OPTIONS));
  // The query is left to the member that serves the request.
  const key = decodeKeyPath(req.path.slice(slash + 1));
  return key.ok ? { namespace: req.path.slice(KV_PREFIX.length, slash), key: key.text } : null;
}

function cloudflareKey(req: HttpRequest): RequestedKey | null {
  const bound = req.headers.get(BINDING_HEADER);
  const { namespace, rawKey } = bound === null ? restResource(req) : bindingResource(req, bound);
  if (namespace === undefined || rawKey === undefined || req.method === "POST") return null;
  return { namespace, key: keyOfPath(rawKey) };
}

/** REQUIRES: the request writes a `requestedKey`. */
export function writeLabelOf(req: HttpRequest): OperationLabel {
  if (req.method !== "POST") return req.method === "PUT" ? "put" : "delete";
  const path = orNull(() => parseKeyPath(req, KV_PREFIX, POST_OPTIONS));
  return (path && new HttpChangeInput(req, path).named) ?? "other";
}
