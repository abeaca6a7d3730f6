/** Gossip carries the layout version and digests of settings and tokens. A node that is behind fetches them. */
import type { NodeId } from "../core/base/ids.ts";
import type { Logger } from "../env/logger.ts";
import type { AccessStore } from "./access/access-store.ts";
import type { AccessTokens } from "./access/access-tokens.ts";
import type { LayoutStore } from "./layout/layout-store.ts";
import type { Recovery } from "./layout/recovery.ts";
import type { Freshness } from "./members/gossip.ts";
import type { SettingsStore } from "./settings/settings-store.ts";

interface Synced {
  readonly layouts: LayoutStore;
  readonly recovery: Recovery;
  readonly settings: SettingsStore;
  readonly access: AccessStore;
  readonly tokens: AccessTokens;
}

export function gossipSync(
  logger: Logger,
  { layouts, recovery, settings, access, tokens }: Synced,
) {
  const syncTokens = perPeer(logger);
  const fetchLayout = perPeer(logger);
  const syncSettings = perPeer(logger);
  return {
    freshness: (): Freshness => ({
      generation: layouts.generation,
      version: layouts.version,
      settingsDigest: settings.digest(),
      accessDigest: access.digest(),
    }),
    onFreshness: (from: NodeId, theirs: Freshness, asked: boolean): void => {
      const { accessDigest } = theirs;
      if (asked && accessDigest !== null)
        syncTokens(from, () => tokens.onDigest(from, accessDigest));
      const { generation, version } = layouts;
      if (layouts.isBehind(theirs.generation, theirs.version)) {
        fetchLayout(from, () => recovery.fetchFrom(from));
        return;
      }
      // The settings of a namespace that one side does not know yet must wait for the layout.
      const same = theirs.generation === generation && theirs.version === version;
      if (!asked || !same || version === 0) return;
      syncSettings(from, () => settings.reconcile(from, theirs.settingsDigest));
    },
  };
}

/** Runs one request for each peer at a time. The next gossip round retries one that failed. */
function perPeer(logger: Logger): (node: NodeId, act: () => Promise<void>) => void {
  const running = new Set<NodeId>();
  return (node, act) => {
    if (running.has(node)) return;
    running.add(node);
    void act()
      .catch((error: unknown) => logger.debug("catch-up-failed", { node, error: String(error) }))
      .finally(() => running.delete(node));
  };
}
