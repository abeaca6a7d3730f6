/** The usage of namespaces, and the busiest keys, namespaces and tokens, over the whole cluster. */
import { countsOf, type HotSpot } from "../../cluster/usage/usage-messages.ts";
import type { NamespaceUsage } from "../../cluster/usage/usage-poll.ts";
import { hasRight } from "../../core/access/permit.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import { notFormed, Refusal } from "../../service/refusal.ts";
import type { HttpDeps } from "../message/deps.ts";
import {
  type HttpRequest,
  isGone,
  jsonResponse,
  problemResponse,
} from "../message/http-request.ts";
import { NAMESPACES_PREFIX } from "../message/paths.ts";
import type { Api } from "../openapi/api.ts";
import { json, response } from "../openapi/operation.ts";
import { pathTail } from "../request/key-path.ts";
import { parseQuery } from "../request/target.ts";
import { administer } from "./administer.ts";
import { clusterView } from "./cluster-routes.ts";
import { adminRoute, type HttpParts, type KeyHandler, type Route } from "./route.ts";

const USAGE = "/usage";

export const NAMESPACE_USAGE_ROUTE: Route = {
  kind: "keys",
  method: "GET",
  path: "/v1/namespaces/{ns}/usage",
  access: "any-token",
  createHandler: namespaceUsageHandler,
  describe: () => ({
    id: "getNamespaceUsage",
    tag: "Namespaces",
    summary: "Size and request rates of a namespace",
    description:
      "Over the whole cluster. Needs the right `metrics`, or `read` and `list` for all its keys. With those it counts as a list.",
    parameters: ["ns"],
    responses: { 200: response("As the members report it now.", json("NamespaceUsage")) },
    problems: [400, 403, 404, 429, 500, 503],
  }),
};

export const USAGE_ROUTES: readonly Route[] = [
  adminRoute({
    method: "GET",
    path: "/v1/cluster/usage",
    access: "metrics",
    handle: readAll,
    describe: () => clusterView("getUsage", "Size and request rates of each namespace", "Usage"),
  }),
  adminRoute({
    method: "GET",
    path: "/v1/cluster/top",
    // Keys can be secrets.
    access: "admin",
    handle: readTop,
    describe: () => clusterView("getTop", "The busiest keys, namespaces and tokens", "Top"),
  }),
];

/** With the right `metrics` it is administration, which no limit holds up. A namespace's own token pays for a list. */
function namespaceUsageHandler({ deps }: HttpParts): KeyHandler {
  return async (req, permit) => {
    const namespace = pathTail(
      { ...req, path: req.path.slice(0, -USAGE.length) },
      NAMESPACES_PREFIX,
    );
    const seesCluster = hasRight(permit, "metrics");
    const read = async (entry: NamespaceEntry): Promise<Response> => {
      const { namespaces, missing } = await deps.usage.usage(layoutFor(deps, req), [entry]);
      const body = {
        ...usageJson(namespaces[0] as NamespaceUsage),
        missing: seesCluster ? missing : [],
      };
      return jsonResponse(req, 200, body satisfies Api<"NamespaceUsage">);
    };
    if (seesCluster) {
      const named = { route: `GET ${NAMESPACE_USAGE_ROUTE.path}`, namespace, audit: null };
      return await administer(deps.service, req, permit, named, async (steps) =>
        read((await steps.findNamespace(namespace)).entry),
      );
    }
    const outcome = await deps.service.usage(
      permit,
      { namespace, isGone: () => isGone(req) },
      read,
    );
    return outcome instanceof Refusal ? problemResponse(req, outcome) : outcome;
  };
}

async function readAll(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  const layout = layoutFor(deps, req);
  const { namespaces, missing } = await deps.usage.usage(layout, layout.document.namespaces);
  const body = { namespaces: namespaces.map(usageJson), missing };
  return jsonResponse(req, 200, body satisfies Api<"Usage">);
}

async function readTop(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  const { keys, partitionKeys, namespaces, tokens, missing } = await deps.usage.hotSpots(
    layoutFor(deps, req),
  );
  const shown = <Fields>(spots: readonly HotSpot[], fieldsOf: (name: string) => Fields) =>
    spots.map(({ name, perSecond }) => ({ ...fieldsOf(name), perSecond: rounded(perSecond) }));
  const keyOf = (name: string) => {
    const at = name.indexOf("/");
    return { namespace: name.slice(0, at), key: name.slice(at + 1) };
  };
  return jsonResponse(req, 200, {
    keys: shown(keys, keyOf),
    partitionKeys: shown(partitionKeys, keyOf),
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
  const { entry, keys, bytes, expiredBytes, isComplete } = usage;
  const { reads, writes, lists, ...refusals } = countsOf((name) => rounded(usage.perSecond[name]));
  return {
    name: entry.name,
    keys,
    bytes,
    expiredBytes,
    complete: isComplete,
    requestsPerSecond: { reads, writes, lists },
    refusalsPerSecond: refusals,
  };
}

function rounded(rate: number): number {
  return Math.round(rate * 100) / 100;
}
