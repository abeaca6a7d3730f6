/**
 * `/v1/namespaces`. Kind, partition key and placement policy are fixed at creation, and transactions once they are
 * enabled. Other settings can change.
 */

import { contradiction, settingsInEffect } from "../../cluster/settings/kind-settings.ts";
import { hasRight, KEY_RIGHTS, mayEnter, type Permit } from "../../core/access/permit.ts";
import { parseNamespaceName } from "../../core/base/key-rules.ts";
import { partitionKeyRuleOf } from "../../core/base/partition-key.ts";
import type { LayoutDocument, NamespaceEntry } from "../../core/layout/layout.ts";
import {
  checkKind,
  isSameKind,
  type KindName,
  kindIsFixed,
  type NamespaceKind,
} from "../../core/layout/namespace-kind.ts";
import { isSameRule, ruleIsFixed } from "../../core/layout/namespace-partition-key.ts";
import { transactionsAreFixed } from "../../core/layout/namespace-transactions.ts";
import { canonicalPolicyText, isSamePolicy } from "../../core/layout/placement-policy.ts";
import { demandNamespace } from "../../service/permissions.ts";
import { namespaceNotFound, notFormed } from "../../service/refusal.ts";
import type { NamespaceView } from "../../service/targets.ts";
import type { HttpDeps } from "../message/deps.ts";
import {
  emptyResponse,
  type HttpRequest,
  jsonResponse,
  plainHeaders,
  respond,
} from "../message/http-request.ts";
import { NAMESPACES_PREFIX } from "../message/paths.ts";
import { badRequest, HttpProblem } from "../message/problem.ts";
import { namespaceBody } from "../openapi/admin-bodies.ts";
import type { Api } from "../openapi/api.ts";
import { json, response } from "../openapi/operation.ts";
import { pathTail } from "../request/key-path.ts";
import { readAdminBody } from "./admin-body.ts";
import type { AdminSteps } from "./administer.ts";
import { deletionHeaders } from "./ended-grants.ts";
import {
  checkOrigin,
  createNamespace,
  deleteNamespace,
  enableTransactions,
  type PolicyChoice,
  restoreChangeOf,
  setOrigin,
  setRestoring,
  storeSettings,
} from "./namespace-changes.ts";
import { adminRoute, type Route } from "./route.ts";
import { grantJson } from "./token-routes.ts";

export const NAMESPACE_ROUTES: readonly Route[] = [
  adminRoute({
    method: "GET",
    path: "/v1/namespaces",
    access: "any-token",
    handle: list,
    describe: () => ({
      id: "listNamespaces",
      tag: "Namespaces",
      summary: "All namespaces",
      responses: { 200: response("Sorted by id.", json("Namespaces")) },
      problems: [400, 403, 500, 503],
    }),
  }),
  adminRoute({
    method: "GET",
    path: "/v1/namespaces/{ns}",
    access: "any-token",
    handle: get,
    describe: () => ({
      id: "getNamespace",
      tag: "Namespaces",
      summary: "One namespace",
      parameters: ["ns"],
      responses: {
        200: response("Its policy and settings.", json("Namespace"), ["Gyre-Cluster"]),
      },
      problems: [400, 403, 404, 500, 503],
    }),
  }),
  adminRoute({
    method: "PUT",
    path: "/v1/namespaces/{ns}",
    access: "admin",
    audit: "namespace.update",
    handle: put,
    describe: () => ({
      id: "putNamespace",
      tag: "Namespaces",
      summary: "Create a namespace, or change its settings",
      description:
        "Settings missing from the body are unchanged. The placement policy, the kind and the window are fixed at creation. With `If-None-Match: *`, an existing namespace is left as it is. With `If-Match: *`, a missing one is not created.",
      parameters: ["ns", "restoreId"],
      body: json("NamespaceSettings"),
      responses: {
        200: response("Changed.", json("Namespace")),
        201: response("Created.", json("Namespace")),
      },
      problems: [400, 403, 404, 408, 409, 412, 413, 415, 423, 500, 503, 507],
    }),
  }),
  adminRoute({
    method: "DELETE",
    path: "/v1/namespaces/{ns}",
    access: "admin",
    audit: "namespace.delete",
    handle: remove,
    describe: () => ({
      id: "deleteNamespace",
      tag: "Namespaces",
      summary: "Delete a namespace and all its keys",
      description: "This ends the grants that name it.",
      parameters: ["ns"],
      responses: { 204: response("Deleted.", null, ["Gyre-Ended-Grants", "Gyre-Tokens"]) },
      problems: [400, 403, 404, 409, 500, 503, 507],
    }),
  }),
];

function documentOf(deps: HttpDeps): LayoutDocument {
  const layout = deps.membership.layout();
  if (layout === undefined) throw notFormed();
  return layout.document;
}

/** Lists the namespaces that the caller may see, and the grants of a token that does not allow everything. */
function list(deps: HttpDeps, req: HttpRequest, _steps: AdminSteps, permit: Permit): Response {
  const document = documentOf(deps);
  const namespaces = document.namespaces
    .filter(({ name }) => maySeeSettings(permit, name))
    .map((entry) => namespaceJson(document, { entry, settings: deps.settings.get(entry.id) }));
  const grants = permit.grants?.map(grantJson);
  return jsonResponse(req, 200, {
    namespaces,
    ...(grants && { grants }),
  } satisfies Api<"Namespaces">);
}

async function get(
  deps: HttpDeps,
  req: HttpRequest,
  steps: AdminSteps,
  permit: Permit,
): Promise<Response> {
  const name = pathTail(req, NAMESPACES_PREFIX);
  if (!maySeeSettings(permit, name)) demandNamespace(permit, name, KEY_RIGHTS);
  const view = await steps.findNamespace(name);
  const document = documentOf(deps);
  // With the namespace's id, this identifies the data set to a token that may not read /v1/cluster.
  const headers = {
    ...plainHeaders(req, "application/json"),
    "gyre-cluster": document.clusterId,
  };
  return respond(req, 200, headers, `${JSON.stringify(namespaceJson(document, view))}\n`);
}

/**
 * Creates the namespace, or changes only the settings that the body names. `If-None-Match: *` only creates,
 * and `If-Match: *` only changes.
 */
async function put(
  deps: HttpDeps,
  req: HttpRequest,
  steps: AdminSteps,
  permit: Permit,
): Promise<Response> {
  const name = pathTail(req, NAMESPACES_PREFIX);
  const parsed = parseNamespaceName(name);
  if (!parsed.ok) throw badRequest(parsed.reason);
  const body = await readAdminBody(req, namespaceBody());
  steps.note.changes = body;
  const {
    policy: given,
    kind: kindName,
    windowSeconds,
    partitionKey: rule,
    transactions,
    restoring,
    origin,
    ...patch
  } = body;
  const policy = typeof given === "string" ? { name: given } : given;
  // Another node may have just deleted it, and a 200 must mean that it exists.
  await deps.refreshLayout();
  const document = documentOf(deps);
  const existing = document.namespaces.find((entry) => entry.name === name);
  const restore = restoreChangeOf(deps, permit, restoring);
  if (origin !== undefined) checkOrigin(deps, origin);
  const mustExist = restoring === false || req.headers.get("if-match") === "*";
  if (existing === undefined && mustExist) throw namespaceNotFound(name);
  const present = existing === undefined ? {} : deps.settings.get(existing.id);
  if (existing === undefined) steps.note.action = "namespace.create";
  else
    steps.note.before = Object.fromEntries(
      Object.entries(present).filter(([field]) => field in patch),
    );
  const mustBeNew = req.headers.get("if-none-match") === "*";
  if (mustBeNew && existing !== undefined) throw exists(name);
  const kind = kindAsked(kindName, windowSeconds, transactions, existing);
  if (existing !== undefined) refuseFixedChanges(existing, kind, body);
  const fault = checkKind(kind) ?? contradiction(kind, patch);
  if (fault !== null) throw badRequest(fault);
  let isNew = false;
  if (existing === undefined)
    isNew = await createNamespace(deps, name, kind, policy, rule, restore?.id);
  else if (policy !== undefined) refuseNewPolicy(document, existing.policy, policy);
  if (mustBeNew && !isNew) throw exists(name);
  let view = await steps.findNamespace(name);
  if (restore !== null && !isNew) {
    await setRestoring(deps, view.entry, restore);
    view = await steps.findNamespace(name);
  }
  if (origin !== undefined) await setOrigin(deps, view.entry, origin);
  if (transactions === true && view.entry.transactions !== true) {
    await enableTransactions(deps, view.entry);
    view = await steps.findNamespace(name);
  }
  // This also announces a new namespace. A node that missed it would keep using a deleted one of that name.
  if (existing === undefined || Object.keys(patch).length > 0) {
    await storeSettings(deps, view, patch);
  }
  // Storing may have brought newer values of other settings from the majority.
  const settings = { ...deps.settings.get(view.entry.id), ...patch };
  return jsonResponse(
    req,
    isNew ? 201 : 200,
    namespaceJson(documentOf(deps), { entry: view.entry, settings }),
  );
}

async function remove(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  const name = pathTail(req, NAMESPACES_PREFIX);
  const parsed = parseNamespaceName(name);
  if (!parsed.ok) throw badRequest(parsed.reason);
  await deleteNamespace(deps, name);
  return emptyResponse(req, 204, { ...plainHeaders(req, null), ...deletionHeaders(deps, name) });
}

function refuseFixedChanges(
  existing: NamespaceEntry,
  kind: NamespaceKind,
  { partitionKey: rule, transactions }: Api<"NamespaceSettings">,
): void {
  if (!isSameKind(existing, kind)) throw new HttpProblem("kind_fixed", kindIsFixed(existing));
  if (rule !== undefined && !isSameRule(partitionKeyRuleOf(existing.id), rule)) {
    throw new HttpProblem("partition_key_fixed", ruleIsFixed(existing));
  }
  if (existing.transactions === true && transactions === false) {
    throw new HttpProblem("transactions_fixed", transactionsAreFixed(existing));
  }
}

function exists(name: string): HttpProblem {
  const detail = `The namespace "${name}" exists, which If-None-Match rules out. Nothing was changed`;
  return new HttpProblem("precondition_failed", detail, { extra: { reason: "exists" } });
}

/** The kind that a body asks for. A field that it omits stays as it is. */
function kindAsked(
  name: KindName | undefined,
  window: number | undefined,
  transactions: boolean | undefined,
  existing: NamespaceKind = {},
): NamespaceKind {
  const kind = name ?? existing.kind ?? "plain";
  const windowSeconds = window ?? existing.windowSeconds;
  return {
    ...(kind !== "plain" && { kind }),
    ...(windowSeconds !== undefined && { windowSeconds }),
    ...((transactions ?? existing.transactions) === true && { transactions: true }),
  };
}

/** The `metrics` right includes the settings of all namespaces. */
export function maySeeSettings(permit: Permit, namespace: string): boolean {
  return hasRight(permit, "metrics") || mayEnter(permit, namespace);
}

function refuseNewPolicy(document: LayoutDocument, present: string, asked: PolicyChoice): void {
  const placement = document.policies[present];
  // A policy named n=2 may have another replication factor by now. Programs that create their namespace at each
  // start must keep working.
  const isSame =
    "name" in asked
      ? asked.name === present
      : (placement !== undefined && isSamePolicy(asked, placement)) ||
        canonicalPolicyText(asked) === present;
  if (isSame) return;
  const copies = "name" in asked ? "COPIES" : canonicalPolicyText(asked);
  throw new HttpProblem(
    "policy_fixed",
    `The namespace keeps its placement policy "${present}" (${JSON.stringify(placement)}). To change the ` +
      `replication factor of all its namespaces: gyre cluster copies ${copies} --policy ${present}`,
  );
}

export function namespaceJson(document: LayoutDocument, view: NamespaceView): Api<"Namespace"> {
  const { entry } = view;
  const settings = settingsInEffect(entry, view.settings);
  const partitionKey = partitionKeyRuleOf(entry.id);
  return {
    name: entry.name,
    id: entry.id,
    kind: entry.kind ?? "plain",
    ...(entry.windowSeconds !== undefined && { windowSeconds: entry.windowSeconds }),
    ...(partitionKey !== null && { partitionKey }),
    ...(entry.transactions === true && { transactions: true }),
    ...(entry.restoring !== undefined && { restoring: true }),
    policy: entry.policy,
    placement: document.policies[entry.policy] ?? null,
    conflict: settings.conflict,
    consistency: settings.consistency,
    defaultTtlSeconds: settings.defaultTtlSeconds,
    valueBytesMax: settings.valueBytesMax,
    maxAgeSeconds: settings.maxAgeSeconds,
    strict: settings.strict,
    bytesMax: settings.bytesMax,
    requestsPerSecondPerNode: settings.requestsPerSecondPerNode,
    protected: settings.protected,
    auditWrites: settings.auditWrites,
  };
}
