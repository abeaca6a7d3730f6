/** The grants of deleted namespaces: how responses show and count them, and the route that reinstates them. */

import type { Grant } from "../../core/access/permit.ts";
import { deletionsNamed, deletionsOf, endOf, hasEnded } from "../../core/layout/deletions.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { notFormed } from "../../service/refusal.ts";
import type { HttpDeps } from "../message/deps.ts";
import { type HeaderRecord, type HttpRequest, jsonResponse } from "../message/http-request.ts";
import { HttpProblem, unavailable } from "../message/problem.ts";
import { reinstateBody } from "../openapi/admin-bodies.ts";
import type { Api } from "../openapi/api.ts";
import { json, response } from "../openapi/operation.ts";
import { readAdminBody } from "./admin-body.ts";
import type { AdminSteps } from "./administer.ts";
import { adminRoute, type Route } from "./route.ts";

/** Keeps the Gyre-Tokens header small. */
const TOKENS_NAMED_MAX = 100;

export const REINSTATE_ROUTE: Route = adminRoute({
  method: "POST",
  path: "/v1/grants/reinstate",
  access: "admin-always",
  audit: "token.reinstate",
  handle: reinstate,
  describe: () => ({
    id: "reinstateGrants",
    tag: "Access tokens",
    summary: "Let the grants of a deleted namespace open the present one of its name",
    description: "Revoked tokens stay revoked. Repeating it changes nothing.",
    body: json("ReinstateRequest"),
    responses: { 200: response("Decided by the voters.", json("ReinstatedGrants")) },
    problems: [400, 403, 404, 408, 412, 413, 415, 503, 507],
  }),
});

async function reinstate(deps: HttpDeps, req: HttpRequest, steps: AdminSteps): Promise<Response> {
  const body = await readAdminBody(req, reinstateBody());
  const { namespace, deletedId, namespaceId } = body;
  steps.note.target = namespace;
  steps.note.changes = body;
  await deps.refreshLayout();
  const { entry } = await steps.findNamespace(namespace);
  if (namespaceId !== undefined && namespaceId !== entry.id) {
    throw new HttpProblem(
      "precondition_failed",
      `The namespace "${namespace}" has the id ${entry.id}, not ${namespaceId}. Nothing was changed`,
    );
  }
  if (deletionsNamed(documentOf(deps), namespace).some(({ id }) => id === deletedId)) {
    const obstacle = await deps.membership.reinstateGrants(deletedId, entry);
    if (obstacle !== null) {
      const detail = `The grants may or may not be reinstated: ${obstacle}`;
      throw unavailable(detail, { indeterminate: true });
    }
  }
  const document = documentOf(deps);
  const grants = validGrants(deps).filter(({ grant }) =>
    deletionsOf(document, grant).some(({ id, heir }) => id === deletedId && heir === entry.id),
  );
  return jsonResponse(req, 200, { grants: grants.length } satisfies Api<"ReinstatedGrants">);
}

/** What the deletion of a namespace has done to its grants. Below cluster version 9 they outlive it. */
export function deletionHeaders(deps: HttpDeps, namespace: string): HeaderRecord {
  const document = documentOf(deps);
  const named = validGrants(deps).filter(({ grant }) => grant.namespace === namespace);
  const deletion = deletionsNamed(document, namespace).at(-1);
  if (deletion !== undefined) {
    const ended = named.filter(({ grant }) => endOf(document, grant) === deletion);
    return { "gyre-ended-grants": String(ended.length) };
  }
  const ids = [...new Set(named.map(({ tokenId }) => tokenId))];
  return ids.length === 0 ? {} : { "gyre-tokens": ids.slice(0, TOKENS_NAMED_MAX).join(", ") };
}

/** How many grants could be reinstated, by the name of their namespace. */
export function endedGrantCounts(deps: HttpDeps): Record<string, number> {
  const document = documentOf(deps);
  const ends = validGrants(deps).flatMap(({ grant }) => endOf(document, grant) ?? []);
  const byName = Map.groupBy(ends, ({ name }) => name);
  return Object.fromEntries([...byName].map(([name, all]) => [name, all.length]));
}

/** The fields that a list adds to a grant that has ended. */
export function endJson(
  { membership }: HttpDeps,
  grant: Grant,
): { ended?: "namespace_deleted"; deletedId?: number } {
  const document = membership.layout()?.document ?? {};
  if (!hasEnded(document, grant)) return {};
  const deletedId = endOf(document, grant)?.id;
  return { ended: "namespace_deleted", ...(deletedId !== undefined && { deletedId }) };
}

/** Those of the tokens that are neither revoked nor expired. */
function validGrants({ access, env }: HttpDeps): { tokenId: string; grant: Grant }[] {
  const nowMs = env.clock.wallMs();
  return access
    .all()
    .filter(
      ({ isRevoked, expiresAtMs }) => !isRevoked && (expiresAtMs === 0 || expiresAtMs > nowMs),
    )
    .flatMap(({ id, grants }) => (grants ?? []).map((grant) => ({ tokenId: id, grant })));
}

function documentOf({ membership }: HttpDeps): LayoutDocument {
  const layout = membership.layout();
  if (layout === undefined) throw notFormed();
  return layout.document;
}
