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
import { json, response } from "../openapi/operation.ts";
import { readAdminBody } from "./admin-body.ts";
import type { AdminSteps } from "./administer.ts";
import { findNodes, parseOrder, parsePlanId, planIdText } from "./rebalance-order.ts";
import { adminRoute, type Route } from "./route.ts";

const ORDERED = response("Accepted. GET /v1/cluster/change shows progress.", json("Ordered"));
const ORDER_PROBLEMS = [400, 403, 408, 409, 413, 415, 500, 503, 507];

export const REBALANCE_ROUTES: readonly Route[] = [
  adminRoute({
    method: "GET",
    path: "/v1/cluster/change",
    access: "metrics",
    handle: view,
    describe: () => ({
      id: "getChange",
      tag: "Cluster",
      summary: "Progress of the rebalance, and the nodes it waits for",
      responses: { 200: response("Also when no rebalance is running.", json("Change")) },
      problems: [400, 403, 500, 503],
    }),
  }),
  adminRoute({
    method: "POST",
    path: "/v1/cluster/plan",
    access: "admin",
    audit: null,
    handle: makePlan,
    describe: () => ({
      id: "planChange",
      tag: "Cluster",
      summary: "Plan a rebalance",
      description:
        "Changes nothing. Name nodes by id prefix or address. An order that names nothing adds the waiting nodes.",
      body: json("Order"),
      responses: { 200: response("What would move. Pass its id to apply.", json("Plan")) },
      problems: ORDER_PROBLEMS,
    }),
  }),
  adminRoute({
    method: "POST",
    path: "/v1/cluster/apply",
    access: "admin",
    audit: "cluster.apply",
    handle: apply,
    describe: () => ({
      id: "applyPlan",
      tag: "Cluster",
      summary: "Apply a plan",
      description: "409 plan_outdated if the cluster has changed since: make a new plan.",
      body: json("PlanId"),
      responses: { 200: ORDERED },
      problems: ORDER_PROBLEMS,
    }),
  }),
  adminRoute({
    method: "POST",
    path: "/v1/cluster/abort",
    access: "admin",
    audit: "cluster.abort",
    handle: abort,
    describe: () => ({
      id: "abortChange",
      tag: "Cluster",
      summary: "Stop the running rebalance",
      description:
        "Leaving nodes stay. Moved data and joined nodes are not rolled back. The next order resumes the rebalance.",
      responses: { 200: ORDERED },
      problems: [400, 403, 409, 500, 503],
    }),
  }),
  adminRoute({
    method: "POST",
    path: "/v1/cluster/force",
    access: "admin",
    audit: "cluster.force",
    handle: force,
    describe: () => ({
      id: "forceLayout",
      tag: "Cluster",
      summary: "Continue after losing a majority of the voters for good",
      description:
        "For disaster recovery; send it to one node only. That node continues with the layout and rows it knows. " +
        "Data that only lost nodes held is lost. 409 ring_refused while a majority of the voters responds.",
      body: json("Lost"),
      responses: { 200: ORDERED },
      problems: ORDER_PROBLEMS,
    }),
  }),
  adminRoute({
    method: "PUT",
    path: "/v1/cluster/copy-rate",
    access: "admin",
    audit: "cluster.copy-rate",
    handle: setRate,
    describe: () => ({
      id: "setCopyRate",
      tag: "Cluster",
      summary: "Set how fast nodes copy during a rebalance",
      description: "The rate applies to each node, until that node restarts.",
      body: json("CopyRate"),
      responses: {
        200: response("All nodes have the rate, except those in `missed`.", json("CopyRateSet")),
      },
      problems: ORDER_PROBLEMS,
    }),
  }),
];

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
