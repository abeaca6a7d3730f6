/** `/v1/cluster`: the members, the ring, their traffic, and the replicas of one key. */

import type { MemberReport } from "../../cluster/members/member-report.ts";
import type { MemberStatus } from "../../cluster/members/membership.ts";
import { clusterVersionWait } from "../../cluster/members/new-features.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { clusterVersionIn } from "../../core/layout/cluster-version.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { notFormed } from "../../service/refusal.ts";
import type { HttpDeps } from "../message/deps.ts";
import { type HttpRequest, jsonResponse } from "../message/http-request.ts";
import { EXPLAIN_PREFIX } from "../message/paths.ts";
import type { Api } from "../openapi/api.ts";
import { json, type Operation, response } from "../openapi/operation.ts";
import { parseKeyPath } from "../request/key-path.ts";
import { adminRoute, type KeyHandler, type KeyParts, type Route } from "./route.ts";

export const CLUSTER_ROUTES: readonly Route[] = [
  adminRoute({
    method: "GET",
    path: "/v1/cluster",
    access: "metrics",
    handle: readCluster,
    describe: () => clusterView("getCluster", "Members and layout", "Cluster"),
  }),
  adminRoute({
    method: "GET",
    path: "/v1/cluster/ring",
    access: "metrics",
    handle: readRing,
    describe: () => clusterView("getRing", "The owners of each partition", "Ring"),
  }),
  adminRoute({
    method: "GET",
    path: "/v1/cluster/traffic",
    access: "metrics",
    handle: readTraffic,
    describe: () => clusterView("getTraffic", "Requests and round trips of each member", "Traffic"),
  }),
  {
    kind: "keys",
    method: "GET",
    path: "/v1/cluster/explain/{ns}/{key}",
    access: "read",
    createHandler: explainHandler,
    describe: () => ({
      ...clusterView("explainKey", "Where a key lives and why", "Explanation"),
      parameters: ["ns", "key", "keyOption"],
      problems: [400, 403, 404, 414, 423, 429, 500, 503],
    }),
  },
];

/** Describes a route that shows a part of the cluster's state. */
export function clusterView(id: string, summary: string, schema: string): Operation {
  const responses = { 200: response("As this node sees it now.", json(schema)) };
  return { id, tag: "Cluster", summary, responses, problems: [400, 403, 500, 503] };
}

/** True while the cluster forms, during a rebalance, and until leaving nodes have left. */
function isChanging({ formed, change }: LayoutDocument): boolean {
  return !formed || (change !== null && (change.round !== null || change.leaving.length > 0));
}

function reportJson({
  disk,
  process,
  serving,
  reads,
}: MemberReport): Partial<Api<"Cluster">["nodes"][number]> {
  if (process === undefined) return { disk };
  const { diskBytes, freeBytes, peerTls, isRebuilding, isReapingBehind, https } = process;
  const space = diskBytes === 0 ? {} : { bytes: diskBytes, freeBytes };
  return {
    disk: {
      ...disk,
      ...space,
      ...serving?.space,
      ...(reads && { isReadBound: reads.isReadBound }),
      ...(process.checkpointObstacle && { checkpointObstacle: process.checkpointObstacle }),
    },
    peerTls,
    isRebuilding,
    ...(isReapingBehind && { isReapingBehind }),
    ...(process.stalledIntents && { stalledIntents: process.stalledIntents }),
    ...(https && { https }),
  };
}

/** Works without a layout too, because tools poll it while a node joins. */
function readCluster(deps: HttpDeps, req: HttpRequest): Response {
  const { membership, nodeInfo, access } = deps;
  const document = membership.layout()?.document;
  const info = nodeInfo();
  const wait = clusterVersionWait(membership);
  return jsonResponse(req, 200, {
    clusterId: document?.clusterId ?? null,
    self: membership.self,
    version: info.version,
    runtime: info.runtime,
    ...(document !== undefined && { clusterVersion: clusterVersionIn(document) }),
    ...(wait !== null && { clusterVersionWait: wait }),
    layout: {
      version: document?.version ?? 0,
      state: document === undefined || isChanging(document) ? "changing" : "stable",
      formed: document?.formed ?? false,
      expect: document?.expect ?? 0,
      partitions: document?.partitions ?? 0,
      ...(document?.relabelling !== undefined && { isRelabelling: true }),
    },
    antiEntropy: info.antiEntropy,
    reaping: info.reaping,
    restore: info.restore,
    isOpen: access.openness() === "open",
    lastBackupMs: info.lastBackupMs,
    backupIntervalMs: info.backupIntervalMs,
    nodes: membership.members().map((member) => nodeJson(deps, member)),
  } satisfies Api<"Cluster">);
}

function nodeJson(deps: HttpDeps, member: MemberStatus): Api<"Cluster">["nodes"][number] {
  const { membership } = deps;
  const isSelf = member.id === membership.self;
  return {
    id: member.id,
    region: member.region,
    zone: member.zone,
    ...(member.machine !== undefined && { machine: member.machine }),
    ...(member.pendingMachine !== undefined && { pendingMachine: member.pendingMachine }),
    ...(member.host !== undefined && { host: member.host }),
    ...(member.lacksFullFsync === true && { lacksFullFsync: true }),
    ...(member.cores !== undefined && { stripe: member.stripe ?? 0, cores: member.cores }),
    // `gyre setup` of 0.8.0 reads it.
    knowsStripes: true,
    role: member.role,
    url: member.url,
    ...(member.ownUrl !== undefined && { ownUrl: member.ownUrl }),
    state: member.state,
    ...(member.unreachable !== undefined && { unreachable: member.unreachable }),
    ...(member.refused !== undefined && { refused: member.refused }),
    ...(member.isAddressTaken === true && { isAddressTaken: true }),
    ...(member.dnsFailure !== undefined && { dnsFailure: member.dnsFailure }),
    incarnation: member.incarnation,
    keys: member.keys,
    bytes: member.bytes,
    inLayout: member.inLayout,
    ...(member.notAdmitted !== undefined && { notAdmitted: member.notAdmitted }),
    clockIsOff: member.clockIsOff,
    openAnyway: member.isOpenAnyway,
    roundTripMs: isSelf ? 0 : Math.round(membership.roundTripMs(member.id) * 10) / 10,
    hints: member.hints,
    peerUrl: member.peerUrl,
    ...(member.version !== undefined && { version: member.version }),
    ...(member.report !== undefined && reportJson(member.report)),
    ...(member.report?.serving !== undefined && { isReady: member.report.serving.isReady }),
    ...(member.links !== undefined && { links: member.links }),
    ...outdatedJson(deps, member),
  };
}

function outdatedJson(
  { membership }: HttpDeps,
  { report }: MemberStatus,
): Pick<Api<"Cluster">["nodes"][number], "outdated"> {
  const outdated = report?.process?.outdated;
  if (!outdated || outdated.shards === 0) return {};
  const { policies, ...rest } = outdated;
  const namespaces = (membership.layout()?.document.namespaces ?? [])
    .filter(({ policy }) => policies.includes(policy))
    .map(({ name }) => name);
  return { outdated: { ...rest, namespaces } };
}

/** Owners are indexes into `nodes`, which keeps the response small for 16,384 partitions. */
function readRing(deps: HttpDeps, req: HttpRequest): Response {
  const document = deps.membership.layout()?.document;
  if (document === undefined) throw notFormed();
  const nodes = document.members.map((member) => member.id);
  const indexes = new Map<NodeId, number>(nodes.map((id, index) => [id, index]));
  const policies: Record<string, Api<"Ring">["policies"][string]> = {};
  for (const [name, assignment] of Object.entries(document.assignments)) {
    policies[name] = {
      placement: document.policies[name] ?? null,
      owners: assignment.map((owners) => owners.map((owner) => indexes.get(owner) ?? -1)),
    };
  }
  return jsonResponse(req, 200, {
    version: document.version,
    partitions: document.partitions,
    nodes,
    voters: document.voters.map((voter) => indexes.get(voter) ?? -1),
    policies,
  } satisfies Api<"Ring">);
}

async function readTraffic(deps: HttpDeps, req: HttpRequest): Promise<Response> {
  return jsonResponse(req, 200, {
    nodes: await deps.traffic(),
  } satisfies Api<"Traffic">);
}

function explainHandler({ deps }: KeyParts): KeyHandler {
  return async (req, permit) => {
    const input = parseKeyPath(req, EXPLAIN_PREFIX, ["key"]);
    const explanation = await deps.service.explain(permit, input);
    return jsonResponse(req, 200, explanation satisfies Api<"Explanation">);
  };
}
