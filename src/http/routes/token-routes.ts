/** `/v1/tokens`: access tokens. A token is shown only once, in the response that creates it. */

import type { TokenView, Unreached } from "../../cluster/access/client-access.ts";
import {
  isTokenId,
  makeToken,
  TOKEN_ID_BYTES,
  TOKEN_SECRET_BYTES,
  tokenText,
} from "../../core/access/access-token.ts";
import type { Grant } from "../../core/access/permit.ts";
import { utf8Encode } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { TOKENS_MAX } from "../../core/base/limits.ts";
import { isPartialPrefix } from "../../core/base/partial-prefix.ts";
import { notFormed } from "../../service/refusal.ts";
import type { HttpDeps } from "../message/deps.ts";
import { type HttpRequest, jsonResponse } from "../message/http-request.ts";
import { TOKENS_PREFIX } from "../message/paths.ts";
import { badRequest, HttpProblem } from "../message/problem.ts";
import { tokenBody } from "../openapi/admin-bodies.ts";
import type { Api } from "../openapi/api.ts";
import { json, response } from "../openapi/operation.ts";
import { pathTail } from "../request/key-path.ts";
import { readAdminBody } from "./admin-body.ts";
import type { AdminSteps } from "./administer.ts";
import { endJson, REINSTATE_ROUTE } from "./ended-grants.ts";
import { adminRoute, type Route } from "./route.ts";

export const TOKEN_ROUTES: readonly Route[] = [
  adminRoute({
    method: "GET",
    path: "/v1/tokens",
    access: "admin-always",
    handle: list,
    describe: () => ({
      id: "listTokens",
      tag: "Access tokens",
      summary: "All tokens, without their secrets",
      responses: { 200: response("In order of creation.", json("Tokens")) },
      problems: [400, 403, 503],
    }),
  }),
  adminRoute({
    method: "POST",
    path: "/v1/tokens",
    access: "admin-always",
    audit: "token.create",
    handle: create,
    describe: () => ({
      id: "createToken",
      tag: "Access tokens",
      summary: "Create a token",
      description:
        "Only this response shows the token. Once a cluster has a token, every request needs one.",
      body: json("TokenRequest"),
      responses: {
        201: response("The token, and the nodes that lack it.", json("CreatedToken")),
      },
      problems: [400, 403, 408, 409, 413, 415, 503, 507],
    }),
  }),
  adminRoute({
    method: "DELETE",
    path: "/v1/tokens/{id}",
    access: "admin-always",
    audit: "token.revoke",
    handle: revoke,
    describe: () => ({
      id: "revokeToken",
      tag: "Access tokens",
      summary: "Revoke a token permanently",
      parameters: ["tokenId"],
      responses: { 200: response("Stored by a majority of the voters.", json("RevokedToken")) },
      problems: [400, 403, 404, 503, 507],
    }),
  }),
  REINSTATE_ROUTE,
];

function list(deps: HttpDeps, req: HttpRequest): Response {
  return jsonResponse(req, 200, {
    tokens: deps.access.all().map((token) => tokenJson(deps, token)),
  } satisfies Api<"Tokens">);
}

async function create(deps: HttpDeps, req: HttpRequest, { note }: AdminSteps): Promise<Response> {
  const { access, env, membership } = deps;
  const body = await readAdminBody(req, tokenBody());
  note.changes = body;
  const expiresAtMs = Math.floor((body.expires ?? 0) * 1000);
  if (body.expires !== null && expiresAtMs <= env.clock.wallMs()) {
    throw badRequest('Cannot read "expires": want a time in the future');
  }
  for (const [index, { prefix }] of body.grants.entries()) {
    refuseWidePrefix(`grants[${index}].prefix`, prefix, body.allowPartialPrefix === true);
  }
  const { name } = body;
  const grants = body.grants.map(({ allow, namespace = null, prefix = "" }) => ({
    allow,
    namespace,
    prefix,
  }));
  // With an outdated layout, a grant would be bound to a namespace that is already deleted.
  await deps.refreshLayout();
  // A node discards its earlier state when it joins a cluster.
  if (membership.layout() === undefined) throw notFormed();
  const { random, crypto } = env;
  const token = makeToken(random.bytes(TOKEN_ID_BYTES), random.bytes(TOKEN_SECRET_BYTES));
  const digest = crypto.sha256(utf8Encode(token.secret));
  note.target = token.id;
  const isFirst = access.all().length === 0;
  const unreached = await access.create({ name, grants, expiresAtMs, id: token.id, digest });
  if (unreached === "full") {
    throw new HttpProblem(
      "too_many_tokens",
      `The cluster has reached its limit of ${TOKENS_MAX} tokens that are not revoked: revoke one, or use an existing one. A token also makes room 30 days after it expires, if the nodes' clocks agree`,
    );
  }
  return jsonResponse(req, 201, {
    id: token.id,
    token: tokenText(token),
    name,
    grants: grants.map(grantJson),
    expires: expiresJson(expiresAtMs),
    isFirst,
    ...unreachedJson(deps, unreached),
  } satisfies Api<"CreatedToken">);
}

/** Refuses a prefix that probably opens more keys than its author meant. @throws HttpProblem 400 */
function refuseWidePrefix(field: string, prefix: string | undefined, allowsPartial: boolean): void {
  if (prefix === "") {
    throw badRequest(
      `Cannot use an empty "${field}": it opens every key of the namespace. If you mean that, omit the field`,
    );
  }
  if (prefix !== undefined && isPartialPrefix(prefix) && !allowsPartial) {
    throw badRequest(
      `Cannot use "${field}": it ends in a letter or digit, and user:4 also opens user:42. ` +
        `End it with your keys' separator, or add "allowPartialPrefix": true`,
    );
  }
}

async function revoke(deps: HttpDeps, req: HttpRequest, { note }: AdminSteps): Promise<Response> {
  const id = pathTail(req, TOKENS_PREFIX);
  if (!isTokenId(id)) {
    throw badRequest("Cannot read the token id: want 16 hex digits, as in GET /v1/tokens");
  }
  note.target = id;
  const outcome = await deps.access.revoke(id);
  if (outcome === undefined) {
    throw new HttpProblem("not_found", `No reachable node has a token gyre_${id}_...`);
  }
  const unreached = unreachedJson(deps, outcome);
  if (outcome.isCertain)
    return jsonResponse(req, 200, {
      id,
      revoked: true,
      ...unreached,
    } satisfies Api<"RevokedToken">);
  throw new HttpProblem(
    "unavailable",
    `The token gyre_${id}_... is revoked on the reachable nodes, which will inform the others. A majority of the ` +
      "voters has not stored this yet, so a node may accept the token after a restart: revoke it again",
    { headers: { "retry-after": "1" }, extra: { indeterminate: true, ...unreached } },
  );
}

/** The nodes on which the change is not in effect. The operator may have to stop them. */
function unreachedJson(
  deps: HttpDeps,
  { away }: Unreached,
): Omit<Api<"RevokedToken">, "id" | "revoked"> {
  const members = deps.membership.members();
  const named = (ids: readonly NodeId[]) =>
    ids.map((id) => ({ id, url: members.find((member) => member.id === id)?.url ?? "" }));
  const open = members.filter((member) => member.isOpenAnyway).map(({ id }) => id);
  // The commands of 0.8.0 read `tooOld`.
  return { away: named(away), tooOld: [], openAnyway: named(open) };
}

function tokenJson(
  deps: HttpDeps,
  { id, name, isRevoked, createdAtMs, expiresAtMs, grants }: TokenView,
) {
  return {
    id,
    name,
    created: createdAtMs / 1000,
    expires: expiresJson(expiresAtMs),
    revoked: isRevoked,
    grants: grants?.map((grant) => ({ ...grantJson(grant), ...endJson(deps, grant) })) ?? null,
  };
}

/** In the same form as in the request. */
export function grantJson({ allow, namespace, prefix }: Grant) {
  return { allow, ...(namespace !== null && { namespace }), ...(prefix !== "" && { prefix }) };
}

function expiresJson(expiresAtMs: number): number | null {
  return expiresAtMs === 0 ? null : expiresAtMs / 1000;
}
