/** What the operations of the service share: its dependencies, and what it builds from them. */
import type { Key } from "../core/base/key.ts";
import type { AuditLog } from "./audit.ts";
import type { ServiceDeps } from "./deps.ts";
import type { Entry } from "./entry.ts";
import type { ResentAdds } from "./resent-adds.ts";
import type { Sealer } from "./sealer.ts";
import type { StaleCache } from "./stale-cache.ts";

export interface ServiceParts extends ServiceDeps {
  readonly entry: Entry;
  readonly audit: AuditLog;
  readonly sealer: Sealer;
  readonly staleCache: Pick<StaleCache, "get"> & { evict(key: Key): void };
  readonly resentAdds: Pick<ResentAdds, "change">;
}
