/** Compares an existing namespace with what a program has asked for. */

import type { Namespace, NamespaceOptions, Placement } from "../contract/types.ts";

/**
 * Operators adjust these while programs run, which must not keep a program from starting. A request beyond a limit
 * fails, so no data is at stake.
 */
const LIMITS: readonly string[] = ["valueBytesMax", "bytesMax", "requestsPerSecondPerNode"];

/** Says how the namespace's placement differs, or returns undefined. */
export function otherPlacement(
  { policy, placement }: Namespace,
  asked: NamespaceOptions["policy"],
): string | undefined {
  if (asked === undefined || asked === policy) return undefined;
  const present = placement ? placementText(placement) : policy;
  const wanted = typeof asked === "string" ? asked : placementText(asked);
  if (typeof asked !== "string") {
    // A policy is named after its first placement. `gyre cluster copies` may have changed the numbers since.
    const isResized =
      wanted === policy && ("n" in asked || regionsOf(wanted) === regionsOf(present));
    if (wanted === present || isResized) return undefined;
  }
  return `was created with the policy ${policy}${present === policy ? "" : ` (${present})`}: want ${wanted}`;
}

/** `n=3` or `eu=2,us=1`, as the cluster names a policy. */
function placementText(placement: Placement): string {
  const copies: Readonly<Record<string, number>> =
    "n" in placement ? { n: placement.n } : { ...placement.regions };
  return Object.keys(copies)
    .sort()
    .map((name) => `${name}=${copies[name]}`)
    .join();
}

function regionsOf(text: string): string {
  return text.replace(/=\d+/g, "");
}

/** Describes each of the changeable `settings` that has another value in the namespace. */
export function otherSettings(
  namespace: Namespace,
  settings: object,
  withLimits: boolean,
): string[] {
  return Object.entries(settings).flatMap(([name, wanted]) => {
    const present = namespace[name as keyof Namespace];
    const isOther = wanted !== undefined && wanted !== present;
    return isOther && (withLimits || !LIMITS.includes(name))
      ? [`${name}: ${present} instead of ${wanted}`]
      : [];
  });
}
