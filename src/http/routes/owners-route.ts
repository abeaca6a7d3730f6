/**
 * `GET /v1/namespaces/{ns}/owners`, and the header Gyre-Layout: all that a client needs to route. It learns only the
 * owners in this node's region. For a key without one there, this node is still the nearest coordinator.
 */
import { KEY_RIGHTS } from "../../core/access/permit.ts";
import { base64Encode } from "../../core/base/bytes.ts";
import type { NodeId, PartitionId, RegionId } from "../../core/base/ids.ts";
import { partitionKeyRuleOf } from "../../core/base/partition-key.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { demandNamespace } from "../../service/permissions.ts";
import { notFormed } from "../../service/refusal.ts";
import type { KeyDeps } from "../message/deps.ts";
import { type HeaderRecord, jsonResponse } from "../message/http-request.ts";
import { NAMESPACES_PREFIX } from "../message/paths.ts";
import type { Api } from "../openapi/api.ts";
import { json, response } from "../openapi/operation.ts";
import { pathTail } from "../request/key-path.ts";
import { maySeeSettings } from "./namespace-routes.ts";
import type { AdminHandler, HttpParts, Route } from "./route.ts";

export const LAYOUT_HEADER = "gyre-layout";
const OWNERS = "/owners";
const ONE_BYTE_MAX = 255;

/** The fields are those of the schema `Owners`. */
interface OwnerTable {
  readonly members: readonly NodeId[];
  readonly width: number;
  readonly owners: string;
}

export const OWNERS_ROUTE: Route = {
  kind: "admin",
  method: "GET",
  path: "/v1/namespaces/{ns}/owners",
  access: "any-token",
  createHandler: ownersHandler,
  describe: () => ({
    id: "getNamespaceOwners",
    tag: "Namespaces",
    summary: "The nearby owners of each partition of a namespace",
    description:
      "For clients that route. Any token for the namespace may ask. Only owners in the region of the responding node are named.",
    parameters: ["ns"],
    responses: { 200: response("As this node sees it now.", json("Owners")) },
    problems: [400, 403, 404, 500, 503],
  }),
};

function ownersHandler({ deps }: HttpParts): AdminHandler {
  const { membership } = deps;
  /** By policy. A table takes a pass over all partitions, and every client asks for it after a change. */
  const tables = new WeakMap<ActiveLayout, Map<string, OwnerTable>>();
  return async (req, permit, steps) => {
    const name = pathTail({ ...req, path: req.path.slice(0, -OWNERS.length) }, NAMESPACES_PREFIX);
    if (!maySeeSettings(permit, name)) demandNamespace(permit, name, KEY_RIGHTS);
    const { entry } = await steps.findNamespace(name);
    const layout = membership.layout();
    const statuses = new Map(membership.members().map((status) => [status.id, status]));
    const self = statuses.get(membership.self);
    // The layout may have changed while the namespace was looked up.
    if (layout?.namespaceById(entry.id) === undefined || self === undefined) throw notFormed();
    const byPolicy = tables.get(layout) ?? new Map<string, OwnerTable>();
    const table = byPolicy.get(entry.policy) ?? ownerTable(layout, entry.policy, self);
    tables.set(layout, byPolicy.set(entry.policy, table));
    const members = table.members.map((id) => {
      const { url = "", ownUrl } = statuses.get(id) ?? {};
      return ownUrl === undefined ? { url } : { url: ownUrl, machineUrl: url };
    });
    return jsonResponse(req, 200, {
      clusterId: layout.document.clusterId,
      layout: layout.version,
      namespaceId: entry.id,
      partitionKey: partitionKeyRuleOf(entry.id),
      partitions: layout.partitions,
      url: self.url,
      ...table,
      members,
    } satisfies Api<"Owners">);
  };
}

/** For each partition, the owner on this node's machine, and then the others of its region in ring order. */
function ownerTable(
  layout: ActiveLayout,
  policy: string,
  self: { readonly id: NodeId; readonly region: RegionId },
): OwnerTable {
  const machine = layout.machineOf(self.id);
  const distance = (node: NodeId): number => (layout.machineOf(node) === machine ? 0 : 1);
  const rows = Array.from({ length: layout.partitions }, (_, partition) =>
    layout
      .owners(policy, partition as PartitionId)
      .reads.filter((node) => layout.regionOf(node) === self.region)
      .sort((a, b) => distance(a) - distance(b)),
  );
  const members = [...new Set(rows.flat())];
  const positions = new Map(members.map((node, index) => [node, index + 1]));
  const width = rows.reduce((widest, row) => Math.max(widest, row.length), 0);
  const entryBytes = members.length > ONE_BYTE_MAX ? 2 : 1;
  const entries = new DataView(new ArrayBuffer(rows.length * width * entryBytes));
  for (const [partition, row] of rows.entries()) {
    for (const [rank, node] of row.entries()) {
      const at = (partition * width + rank) * entryBytes;
      const position = positions.get(node) ?? 0;
      if (entryBytes === 1) entries.setUint8(at, position);
      else entries.setUint16(at, position);
    }
  }
  return { members, width, owners: base64Encode(new Uint8Array(entries.buffer)) };
}

/**
 * Adds this node's layout version to the headers of a response, if the client routed by an older one. Owners change
 * only with the layout, so this reports every wrong guess, also in a batch, without a look at any key.
 */
export function withNewerLayout(
  { membership }: KeyDeps,
  routedBy: string,
  headers: HeaderRecord | null,
): HeaderRecord | null {
  const version = membership.layout()?.version ?? 0;
  return version > Number(routedBy) ? { ...headers, [LAYOUT_HEADER]: String(version) } : headers;
}
