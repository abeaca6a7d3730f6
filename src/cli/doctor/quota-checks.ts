/** Namespaces that are near their quota, or above it. */
import type { GyreClient } from "../../client/client.ts";
import { quotaUse } from "../../core/text/quota-use.ts";
import { getJson } from "../../program/remote/connection.ts";
import type { ClusterUsageView } from "../../program/remote/views.ts";
import { humanBytes } from "../../program/text/output.ts";
import { type ClusterState, type Examined, type Finding, some } from "./finding.ts";

/** Of the namespaces with a quota. Without any, it asks nothing. */
export async function readQuotaUsage(
  client: GyreClient,
  { namespaces }: ClusterState,
): Promise<Examined["quotas"]> {
  const quotas = new Map(namespaces.map(({ name, bytesMax }) => [name, bytesMax]));
  if ([...quotas.values()].every((bytesMax) => bytesMax === null)) return [];
  const usage = await getJson<ClusterUsageView>(client, "/v1/cluster/usage");
  return usage.namespaces.flatMap((each) => {
    const bytesMax = quotas.get(each.name) ?? null;
    return bytesMax === null ? [] : [{ ...each, bytesMax }];
  });
}

export function quotaFindings({ quotas, commandLine }: Examined): Finding[] {
  const fullestFirst = quotas.toSorted((a, b) => b.bytes / b.bytesMax - a.bytes / a.bytesMax);
  return fullestFirst.flatMap(({ name, bytes, bytesMax }): Finding[] => {
    const { state, percent } = quotaUse(bytes, bytesMax);
    if (state === "within") return [];
    const use = `The namespace ${name} uses ${percent} of its quota of ${humanBytes(bytesMax)}`;
    return [
      {
        check: "quotas",
        severity: state === "above" ? "serious" : "warning",
        problem: state === "above" ? `${use}, so writes that add data are refused` : use,
        advice: "Have its owner delete keys, or raise the quota if the disks have space:",
        command: commandLine(`namespace set ${name} --bytes-max SIZE`),
      },
    ];
  });
}

export function uncheckedQuotas({ quotas }: Examined): string[] {
  const names = quotas.filter(({ complete }) => !complete).map(({ name }) => name);
  return names.length === 0
    ? []
    : [`the full size of ${some(names)}, because no owner has counted some keys`];
}
