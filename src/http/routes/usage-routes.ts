/** The usage of namespaces, and the busiest keys, namespaces and tokens, over the whole cluster. */
import { countsOf, type HotSpot } from "../../cluster/usage/usage-messages.ts";
import type { NamespaceUsage } from "../../cluster/usage/usage-poll.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { notFormed } from "../../service/refusal.ts";
import type { HttpDeps } from "../message/deps.ts";
import { type HttpRequest, jsonResponse } from "../message/http-request.ts";
import { NAMESPACES_PREFIX } from "../message/paths.ts";
import type { Api } from "../openapi/api.ts";
import { pathTail } from "../request/key-path.ts";
import { parseQuery } from "../request/target.ts";
import type { AdminSteps } from "./administer.ts";
import type { HttpParts, Route } from "./route.ts";

const USAGE = "/usage";

export function usageRoutes({ deps }: HttpParts): readonly Route[] {
  const method = "GET";
  return [
    {
      method,
      path: `/v1/namespaces/{ns}${USAGE}`,
      access: "metrics",
      handler: (req, _permit, steps) => readOne(deps, req, steps),
    },
    {
      method,
      path: `/v1/cluster${USAGE}`,
      access: "metrics",
      handler: (req) => readAll(deps, req),
    },
    // Keys can be secrets.
    { method, path: "/v1/cluster/top", access: "admin", handler: (req) => readTop(deps, req) },
  ];
}

async function readOne(deps: HttpDeps, req: HttpRequest, steps: AdminSteps): Promise<Response> {
  const name = pathTail({ ...req, path: req.path.slice(0, -USAGE.length) }, NAMESPACES_PREFIX);
  const { entry } = await steps.findNamespace(name);
  const { namespaces, missing } = await deps.usage.usage(layoutFor(deps, req), [entry]);
  const usage = usageJson(namespaces[0] as NamespaceUsage);
  return jsonResponse(req, 200, { ...usage, missing } satisfies Api<"NamespaceUsage">);
}

async function readAll(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  const layout = layoutFor(deps, req);
  const { namespaces, missing } = await deps.usage.usage(layout, layout.document.namespaces);
  const body = { namespaces: namespaces.map(usageJson), missing };
  return jsonResponse(req, 200, body satisfies Api<"Usage">);
}

async function readTop(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  const { keys, namespaces, tokens, missing } = await deps.usage.hotSpots(layoutFor(deps, req));
  const shown = <Fields>(spots: readonly HotSpot[], fieldsOf: (name: string) => Fields) =>
    spots.map(({ name, perSecond }) => ({ ...fieldsOf(name), perSecond: rounded(perSecond) }));
  return jsonResponse(req, 200, {
    keys: shown(keys, (name) => {
      const at = name.indexOf("/");
      return { namespace: name.slice(0, at), key: name.slice(at + 1) };
    }),
    namespaces: shown(namespaces, (name) => ({ name })),
    tokens: shown(tokens, (id) => ({ id: id || null, name: deps.access.find(id)?.name ?? "" })),
    missing,
  } satisfies Api<"Top">);
}

function layoutFor({ membership }: HttpDeps, req: HttpRequest): ActiveLayout {
  parseQuery(req.query, []);
  const layout = membership.layout();
  if (layout === undefined) throw notFormed();
  return layout;
}

function usageJson(usage: NamespaceUsage): Api<"Usage">["namespaces"][number] {
  const { entry, keys, bytes, isComplete } = usage;
  const { reads, writes, lists, ...refusals } = countsOf((name) => rounded(usage.perSecond[name]));
  return {
    ...{ name: entry.name, keys, bytes, complete: isComplete },
    requestsPerSecond: { reads, writes, lists },
    refusalsPerSecond: refusals,
  };
}

function rounded(rate: number): number {
  return Math.round(rate * 100) / 100;
}
