/** The usage of namespaces, as `gyre namespace` and `gyre top` show it. */
import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import type { Api } from "../../http/openapi/api.ts";
import { getJson } from "../../program/remote/connection.ts";
import type { ClusterUsageView } from "../../program/remote/views.ts";

const REASONS = {
  unreachable: "does not respond",
  counting: "is still counting its keys",
} as const;

/** Of all namespaces, or of one. Null if the token may not read it, or the namespace has just been deleted. */
export async function readUsage(
  client: GyreClient,
  name?: string,
): Promise<ClusterUsageView | null> {
  try {
    if (name === undefined) return await getJson(client, "/v1/cluster/usage");
    const target = `/v1/namespaces/${encodeURIComponent(name)}/usage`;
    const { missing, ...usage } = await getJson<Api<"NamespaceUsage">>(client, target);
    return { namespaces: [usage], missing };
  } catch (error) {
    if (error instanceof GyreError && [403, 404].includes(error.status)) return null;
    throw error;
  }
}

export function totalOf(rates: Readonly<Record<string, number>>): number {
  return Object.values(rates).reduce((sum, rate) => sum + rate, 0);
}

export function rateText(perSecond: number): string {
  return String(perSecond >= 10 ? Math.round(perSecond) : Math.round(perSecond * 10) / 10);
}

/** One line, or "" if no member is missing. */
export function missingNote(missing: Api<"Usage">["missing"]): string {
  if (missing.length === 0) return "";
  const members = missing.map(({ id, reason }) => `${id.slice(0, 8)} ${REASONS[reason] ?? reason}`);
  return `Missing from these figures: node ${members.join(", node ")}\n`;
}
