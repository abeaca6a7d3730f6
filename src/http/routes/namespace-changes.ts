/** Creates, changes and deletes namespaces. Callers check the rights. All throw an HttpProblem or a Refusal. */
import type { NamespaceSettings } from "../../cluster/settings/namespace-settings.ts";
import { changeSettings } from "../../cluster/settings/settings-change.ts";
import type { PartitionKeyRule } from "../../core/base/partition-key.ts";
import type { PlacementPolicy } from "../../core/layout/layout.ts";
import type { NamespaceKind } from "../../core/layout/namespace-kind.ts";
import { namespaceNotFound } from "../../service/refusal.ts";
import type { NamespaceView } from "../../service/targets.ts";
import type { HttpDeps } from "../message/deps.ts";
import { badRequest, HttpProblem, unavailable } from "../message/problem.ts";

/** A placement policy, by name or spelled out. */
export type PolicyChoice = { readonly name: string } | PlacementPolicy;

const UNDECIDED = { indeterminate: true };

/** False if it existed. */
export async function createNamespace(
  deps: HttpDeps,
  name: string,
  kind: NamespaceKind,
  policy: PolicyChoice = { name: "default" },
  rule: PartitionKeyRule | null = null,
): Promise<boolean> {
  const outcome = await deps.membership.createNamespace(name, policy, kind, rule);
  switch (outcome.status) {
    case "created":
      return true;
    case "exists":
      return false;
    case "conflict":
      throw new HttpProblem("policy_fixed", outcome.reason);
    case "other-kind":
      throw new HttpProblem("kind_fixed", outcome.reason);
    case "other-rule":
      throw new HttpProblem("partition_key_fixed", outcome.reason);
    case "members-too-old":
      throw new HttpProblem("members_too_old", outcome.reason);
    case "invalid":
      throw badRequest(outcome.reason);
    case "unavailable":
      throw unavailable(
        `The namespace may or may not have been created: ${outcome.reason}`,
        UNDECIDED,
      );
  }
}

export async function storeSettings(
  deps: HttpDeps,
  { entry, settings }: NamespaceView,
  patch: Partial<NamespaceSettings>,
): Promise<void> {
  const change = changeSettings(settings, patch);
  if ((await deps.settings.set(entry.id, change)) === "stored") return;
  throw unavailable(
    "A majority of the storage nodes has not stored the settings yet: retry",
    UNDECIDED,
  );
}

export async function deleteNamespace(deps: HttpDeps, name: string): Promise<void> {
  const outcome = await deps.membership.deleteNamespace(name);
  if (typeof outcome === "object") {
    throw unavailable(`The namespace may or may not be deleted: ${outcome.unavailable}`);
  }
  switch (outcome) {
    case "deleted":
      return;
    case "not-found":
      throw namespaceNotFound(name);
    case "is-default":
      throw new HttpProblem("namespace_fixed", "Every cluster has the namespace `default`");
  }
}
