/** Rebalancing over HTTP: progress, plans and orders. All routes but the progress need the admin right. */

import type {
  OrderOutcome,
  OrderRefusal,
  RebalanceControl,
} from "../../cluster/rebalance/control.ts";
import type { NamedNode } from "../../core/text/node-names.ts";
import { notFormed } from "../../service/refusal.ts";
import { type HttpRequest, jsonResponse } from "../message/http-request.ts";
import { HttpProblem, unavailable } from "../message/problem.ts";
import { applyBody, copyRateBody, forceBody, orderBody } from "../openapi/admin-bodies.ts";
import type { Api } from "../openapi/api.ts";
import { parseQuery } from "../request/target.ts";
import { readAdminBody } from "./admin-body.ts";
import type { AuditNote } from "./administer.ts";
import { findNodes, parseOrder, parsePlanId, planIdText } from "./rebalance-order.ts";
import type { AdminRoute, HttpParts, Route } from "./route.ts";

export class RebalanceRoutes {
  readonly #parts: HttpParts;

  constructor(parts: HttpParts) {
    this.#parts = parts;
  }

  routes(): readonly Route[] {
    const path = "/v1/cluster";
    const access = "admin";
    const order = (
      method: "POST" | "PUT",
      name: string,
      run: (req: HttpRequest, note: AuditNote) => Promise<Response>,
    ): AdminRoute => ({
      method,
      path: `${path}/${name}`,
      access,
      audit: `cluster.${name}`,
      handler: (req, _permit, { note }) => run(req, note),
    });
    return [
      {
        method: "GET",
        path: `${path}/change`,
        access: "metrics",
        handler: (req) => this.#view(req),
      },
      {
        method: "POST",
        path: `${path}/plan`,
        access,
        audit: null,
        handler: (req) => this.#plan(req),
      },
      order("POST", "apply", (req, note) => this.#apply(req, note)),
      order("POST", "abort", (req) => this.#abort(req)),
      order("POST", "force", (req, note) => this.#force(req, note)),
      order("PUT", "copy-rate", (req, note) => this.#setRate(req, note)),
    ];
  }

  /** @throws HttpProblem 503 until the cluster has formed. */
  #rebalancer(req: HttpRequest): RebalanceControl {
    parseQuery(req.query, []);
    const { membership, rebalancer } = this.#parts.deps;
    if (membership.layout()?.document.formed !== true) throw notFormed();
    return rebalancer;
  }

  #nodes(): readonly NamedNode[] {
    return this.#parts.deps.membership.members();
  }

  async #view(req: HttpRequest): Promise<Response> {
    return jsonResponse(req, 200, (await this.#rebalancer(req).view()) satisfies Api<"Change">);
  }

  async #plan(req: HttpRequest): Promise<Response> {
    const rebalancer = this.#rebalancer(req);
    const nodes = this.#nodes();
    const departed = rebalancer.departed();
    const order = parseOrder(await readAdminBody(req, orderBody()), nodes, departed);
    const outcome = await rebalancer.plan(order);
    if (outcome.status !== "planned") throw refused(outcome);
    const { plan } = outcome;
    const id = planIdText(order, plan.id, [...nodes, ...departed]);
    return jsonResponse(req, 200, { ...plan, id } satisfies Api<"Plan">);
  }

  async #apply(req: HttpRequest, note: AuditNote): Promise<Response> {
    const rebalancer = this.#rebalancer(req);
    const { plan } = await readAdminBody(req, applyBody());
    const { order, id } = parsePlanId(plan, [...this.#nodes(), ...rebalancer.departed()]);
    note.changes = { plan };
    return orderedResponse(req, await rebalancer.order(order, id));
  }

  async #abort(req: HttpRequest): Promise<Response> {
    return orderedResponse(req, await this.#rebalancer(req).abort());
  }

  async #force(req: HttpRequest, note: AuditNote): Promise<Response> {
    const rebalancer = this.#rebalancer(req);
    const { lost } = await readAdminBody(req, forceBody());
    note.changes = { lost };
    return orderedResponse(req, await rebalancer.force(findNodes(lost, this.#nodes())));
  }

  async #setRate(req: HttpRequest, note: AuditNote): Promise<Response> {
    const rebalancer = this.#rebalancer(req);
    const { bytesPerSecond } = await readAdminBody(req, copyRateBody());
    note.changes = { bytesPerSecond };
    return orderedResponse(req, await rebalancer.setCopyRate(bytesPerSecond));
  }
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
