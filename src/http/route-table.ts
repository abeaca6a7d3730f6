/** Every route of the client port, in the order of /openapi.json and of the manual. */
import { CLOUDFLARE_ROUTES } from "./cloudflare/cloudflare-routes.ts";
import { BACKUP_ROUTE } from "./routes/backup-routes.ts";
import { BATCH_ROUTE } from "./routes/batch-routes.ts";
import { ACCEPT_GAPS_ROUTE, CLUSTER_BACKUP_ROUTES } from "./routes/cluster-backup-routes.ts";
import { CLUSTER_ROUTES } from "./routes/cluster-routes.ts";
import { KV_ROUTES } from "./routes/kv-routes.ts";
import { LIST_ROUTE } from "./routes/list-routes.ts";
import { NAMESPACE_ROUTES } from "./routes/namespace-routes.ts";
import { OPS_ROUTES } from "./routes/ops-routes.ts";
import { OWNERS_ROUTE } from "./routes/owners-route.ts";
import { QUARANTINE_ROUTES } from "./routes/quarantine-route.ts";
import { REBALANCE_ROUTES } from "./routes/rebalance-routes.ts";
import type { Route } from "./routes/route.ts";
import { TOKEN_ROUTES } from "./routes/token-routes.ts";
import { TRANSACTION_ROUTE } from "./routes/transaction-route.ts";
import { NAMESPACE_USAGE_ROUTE, USAGE_ROUTES } from "./routes/usage-routes.ts";
import { WATCH_ROUTE } from "./routes/watch-route.ts";

export const ROUTES: readonly Route[] = [
  ...KV_ROUTES,
  LIST_ROUTE,
  BATCH_ROUTE,
  TRANSACTION_ROUTE,
  WATCH_ROUTE,
  ...NAMESPACE_ROUTES,
  OWNERS_ROUTE,
  NAMESPACE_USAGE_ROUTE,
  ...CLUSTER_ROUTES,
  ...USAGE_ROUTES,
  ...REBALANCE_ROUTES,
  ACCEPT_GAPS_ROUTE,
  ...TOKEN_ROUTES,
  BACKUP_ROUTE,
  ...QUARANTINE_ROUTES,
  ...OPS_ROUTES,
  ...CLUSTER_BACKUP_ROUTES,
  ...CLOUDFLARE_ROUTES,
];
