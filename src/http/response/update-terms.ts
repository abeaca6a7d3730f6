/** Tells a client that updates an atomic key whether its write may ignore touches, and whether to keep the expiry. */
import { hasClusterVersion } from "../../cluster/members/new-features.ts";
import type { NamespaceView } from "../../service/targets.ts";
import type { KeyDeps } from "../message/deps.ts";
import type { HeaderRecord } from "../message/http-request.ts";

export function addUpdateTerms(
  headers: HeaderRecord,
  { membership }: Pick<KeyDeps, "membership">,
  { entry, settings }: NamespaceView,
): void {
  if (entry.kind !== "atomic" || !hasClusterVersion(membership, 9)) return;
  headers["gyre-touches"] = "ignorable";
  headers["gyre-default-ttl"] = String(settings.defaultTtlSeconds);
}
