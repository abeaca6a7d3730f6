/** Routes both of Cloudflare's KV protocols (docs/internals/http.md#cloudflares-protocols). */

import { parseNamespaceName } from "../../core/base/key-rules.ts";
import { CLOUDFLARE_DRAIN_BYTES_MAX } from "../../core/base/limits.ts";
import type { OperationLabel } from "../../service/metrics.ts";
import { releaseBody } from "../body/body.ts";
import { drainBody } from "../body/body-stream.ts";
import type { HeaderReader } from "../message/header-reader.ts";
import { type HttpRequest, problemOfThrown } from "../message/http-request.ts";
import { BINDING_HEADER, CLOUDFLARE_NAMESPACES, CLOUDFLARE_PREFIX } from "../message/paths.ts";
import { HttpProblem } from "../message/problem.ts";
import { parseQuery } from "../request/target.ts";
import { administer, attemptOf } from "../routes/administer.ts";
import type { HttpParts, Route } from "../routes/route.ts";
import { bindingError, bindingResource } from "./binding.ts";
import type { Call, Endpoint, Methods } from "./call.ts";
import { CodedProblem, errorResponse } from "./errors.ts";
import { REST_PATHS, restResource } from "./rest.ts";
import { keyOfPath } from "./rules.ts";
import { TITLES_NAMESPACE } from "./titles.ts";

/** The binding's header takes precedence over every path, because a key may be named like any route. */
export function isCloudflare({ path, headers }: HttpRequest): boolean {
  return headers.get(BINDING_HEADER) !== null || path.startsWith(CLOUDFLARE_PREFIX);
}

/** The routes of the REST API, which `serveCloudflare` serves. The binding protocol has no paths of its own. */
export const CLOUDFLARE_ROUTES: readonly Route[] = Object.entries(REST_PATHS).flatMap(
  ([path, methods]) =>
    Object.entries(methods).map(([method, { access = "any-token", describe }]) => ({
      kind: "direct",
      method: method as keyof Methods,
      path: CLOUDFLARE_NAMESPACES + path,
      access,
      describe,
    })),
);

/** Never rejects. */
export async function serveCloudflare(
  { deps, auth }: HttpParts,
  given: HttpRequest,
): Promise<Response> {
  const bound = given.headers.get(BINDING_HEADER);
  const req = { ...given, headers: withApiKey(given.headers), keepsUnreadBody: bound !== null };
  let operation: OperationLabel = "other";
  let response: Response;
  try {
    const resource = bound === null ? restResource(req) : bindingResource(req, bound);
    const endpoint = endpointOf(resource.methods, req.method);
    operation = endpoint.operation;
    const route = `${req.method === "HEAD" ? "GET" : req.method} ${resource.path}`;
    const what = { route, namespace: resource.namespace ?? null, audit: endpoint.audit };
    if (operation === "other") req.attempt = attemptOf(what, what.namespace);
    const call: Call = {
      deps,
      req,
      permit: await auth.enter(req, endpoint.access ?? "any-token"),
      query: parseQuery(req.query, endpoint.options ?? []),
      namespace: resource.namespace === undefined ? "" : checkedId(resource.namespace),
      key: resource.rawKey === undefined ? "" : keyOfPath(resource.rawKey),
    };
    if (endpoint.operation === "other") {
      response = await administer(deps.service, req, call.permit, what, (steps) =>
        endpoint.run({ ...call, deps, steps }),
      );
    } else response = await endpoint.run(call);
    releaseBody(req);
  } catch (error) {
    releaseBody(req);
    response = await refuseCloudflare(req, error);
  }
  deps.service.metrics.count(operation, response.status, req.startedMs);
  return response;
}

/** Never rejects. */
export async function refuseCloudflare(req: HttpRequest, error: unknown): Promise<Response> {
  const problem = problemOfThrown(req, error);
  if (req.headers.get(BINDING_HEADER) === null) return errorResponse(req, problem);
  // workerd reads the response only after it has sent its whole body, and would wait forever.
  if (problem.code !== "request_timeout") await drainBody(req, CLOUDFLARE_DRAIN_BYTES_MAX);
  return bindingError(req, problem);
}

function endpointOf(methods: Methods, method: string): Endpoint {
  const name = method === "HEAD" ? "GET" : method;
  if (Object.hasOwn(methods, name)) return methods[name as keyof Methods] as Endpoint;
  const allow = Object.keys(methods).join(", ").replace("GET", "GET, HEAD");
  throw new HttpProblem("method_not_allowed", `Want one of ${allow}`, { headers: { allow } });
}

function checkedId(id: string): string {
  const parsed = parseNamespaceName(id);
  if (parsed.ok && id !== TITLES_NAMESPACE) return id;
  const reason = parsed.ok ? "It is reserved for the titles of namespaces" : parsed.reason;
  throw new CodedProblem("namespaceId", `Invalid namespace id. ${reason}`);
}

/** Clients that are set up with an API key send the access token in another header. */
function withApiKey(headers: HeaderReader): HeaderReader {
  if (headers.get("authorization") !== null) return headers;
  const key = headers.get("x-auth-key") ?? headers.get("x-auth-user-service-key");
  if (key === null) return headers;
  return { get: (name) => (name === "authorization" ? `Bearer ${key}` : headers.get(name)) };
}
