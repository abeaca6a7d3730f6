/** Brings this node's layout, namespace settings and access tokens up to date, for a backup. */
import type { NodeId } from "../core/base/ids.ts";
import { majorityOf } from "../core/layout/consistency.ts";
import type { AccessTokens } from "./access/access-tokens.ts";
import type { Recovery } from "./layout/recovery.ts";
import type { Membership } from "./members/membership.ts";
import type { SettingsStore } from "./settings/settings-store.ts";

interface Synced {
  readonly recovery: Recovery;
  readonly settings: SettingsStore;
  readonly tokens: AccessTokens;
}

/**
 * Settings are acknowledged by a majority of the storage members, and layouts and revocations by a majority of the
 * voters. Returns the members that did not respond if they could be such a majority, and otherwise none.
 */
export async function syncAll(
  membership: Pick<Membership, "self" | "layout" | "liveness">,
  { recovery, settings, tokens }: Synced,
): Promise<readonly NodeId[]> {
  const storage = (): NodeId[] =>
    (membership.layout()?.document.members ?? [])
      .filter(({ role }) => role === "storage")
      .map(({ id }) => id);
  const reached = new Set([membership.self]);
  const asked = storage().filter((id) => !reached.has(id) && membership.liveness(id) !== "down");
  await Promise.allSettled(
    asked.map(async (node) => {
      await recovery.fetchFrom(node);
      await Promise.all([settings.exchange(node), tokens.syncWith(node)]);
      reached.add(node);
    }),
  );
  const missing = (nodes: readonly NodeId[]): NodeId[] => nodes.filter((id) => !reached.has(id));
  const sets = [storage(), membership.layout()?.document.voters ?? []];
  return sets.some((set) => missing(set).length >= majorityOf(set.length))
    ? missing(storage())
    : [];
}
