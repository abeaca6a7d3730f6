/** Tells a client that updates a value to leave out its condition, which would make the write wait for a quorum. */
import type { NamespaceSettings } from "../../cluster/settings/namespace-settings.ts";
import { isBelowQuorum } from "../../core/layout/consistency.ts";
import type { HeaderRecord } from "../message/http-request.ts";

export function addDefaultConsistency(
  headers: HeaderRecord,
  { consistency: level }: Pick<NamespaceSettings, "consistency">,
): void {
  if (isBelowQuorum({ level })) headers["gyre-default-consistency"] = level;
}
