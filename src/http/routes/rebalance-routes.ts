/** Rebalancing over HTTP: progress, plans and orders. All routes but the progress need the admin right. */

import type {
  OrderOutcome,
  OrderRefusal,
  RebalanceControl,
} from "../../cluster/rebalance/control.ts";
import { notFormed } from "../../service/refusal.ts";
import type { HttpDeps } from "../message/deps.ts";
import { type HttpRequest, jsonResponse } from "../message/http-request.ts";
import { HttpProblem, unavailable } from "../message/problem.ts";
import { applyBody, copyRateBody, forceBody, orderBody } from "../openapi/admin-bodies.ts";
import type { Api } from "../openapi/api.ts";
import { readAdminBody } from "./admin-body.ts";
import type { AdminSteps } from "./administer.ts";
import { findNodes, parseOrder, parsePlanId, planIdText } from "./rebalance-order.ts";
import { type HttpParts, type Route, routesWith } from "./route.ts";

export function rebalanceRoutes({ deps }: HttpParts): readonly Route[] {
  const route = routesWith(deps);
  return [
    route("GET", "/v1/cluster/change", "metrics", view),
    route("POST", "/v1/cluster/plan", "admin", makePlan, null),
    route("POST", "/v1/cluster/apply", "admin", apply, "cluster.apply"),
    route("POST", "/v1/cluster/abort", "admin", abort, "cluster.abort"),
    route("POST", "/v1/cluster/force", "admin", force, "cluster.force"),
    route("PUT", "/v1/cluster/copy-rate", "admin", setRate, "cluster.copy-rate"),
  ];
}

/** @throws HttpProblem 503 until the cluster has formed. */
function rebalancerOf({ membership, rebalancer }: HttpDeps): RebalanceControl {
  if (membership.layout()?.document.formed !== true) throw notFormed();
  return rebalancer;
}

async function view(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  return jsonResponse(req, 200, (await rebalancerOf(deps).view()) satisfies Api<"Change">);
}

async function makePlan(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  const rebalancer = rebalancerOf(deps);
  const nodes = deps.membership.members();
  const departed = rebalancer.departed();
  const order = parseOrder(await readAdminBody(req, orderBody()), nodes, departed);
  const outcome = await rebalancer.plan(order);
  if (outcome.status !== "planned") throw refused(outcome);
  const { plan } = outcome;
  const id = planIdText(order, plan.id, [...nodes, ...departed]);
  return jsonResponse(req, 200, { ...plan, id } satisfies Api<"Plan">);
}

async function apply(deps: HttpDeps, req: HttpRequest, { note }: AdminSteps): Promise<Response> {
  const rebalancer = rebalancerOf(deps);
  const { plan } = await readAdminBody(req, applyBody());
  const { order, id } = parsePlanId(plan, [...deps.membership.members(), ...rebalancer.departed()]);
  note.changes = { plan };
  return orderedResponse(req, await rebalancer.order(order, id));
}

async function abort(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  return orderedResponse(req, await rebalancerOf(deps).abort());
}

async function force(deps: HttpDeps, req: HttpRequest, { note }: AdminSteps): Promise<Response> {
  const rebalancer = rebalancerOf(deps);
  const { lost } = await readAdminBody(req, forceBody());
  note.changes = { lost };
  return orderedResponse(req, await rebalancer.force(findNodes(lost, deps.membership.members())));
}

async function setRate(deps: HttpDeps, req: HttpRequest, { note }: AdminSteps): Promise<Response> {
  const rebalancer = rebalancerOf(deps);
  const { bytesPerSecond } = await readAdminBody(req, copyRateBody());
  note.changes = { bytesPerSecond };
  const outcome = await rebalancer.setCopyRate(bytesPerSecond);
  if (outcome.status !== "ordered") throw refused(outcome);
  const { layoutVersion, missed } = outcome;
  return jsonResponse(req, 200, { layoutVersion, missed } satisfies Api<"CopyRateSet">);
}

function orderedResponse(req: HttpRequest, outcome: OrderOutcome): Response {
  if (outcome.status !== "ordered") throw refused(outcome);
  return jsonResponse(req, 200, { layoutVersion: outcome.layoutVersion } satisfies Api<"Ordered">);
}

function refused({ status, reason }: OrderRefusal): HttpProblem {
  switch (status) {
    case "unchanged":
      return new HttpProblem("ring_unchanged", reason);
    case "invalid":
      return new HttpProblem("ring_refused", reason);
    case "moved-on":
      return new HttpProblem("plan_outdated", reason);
    case "unavailable":
      return unavailable(reason);
  }
}
