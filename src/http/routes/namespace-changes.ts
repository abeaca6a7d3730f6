/** Creates, changes and deletes namespaces. Callers check the rights. All throw an HttpProblem or a Refusal. */

import { whyMembersTooOld } from "../../cluster/members/new-features.ts";
import type { NamespaceSettings } from "../../cluster/settings/namespace-settings.ts";
import { changeSettings } from "../../cluster/settings/settings-change.ts";
import type { Permit } from "../../core/access/permit.ts";
import { DELETIONS_MAX } from "../../core/base/limits.ts";
import type { PartitionKeyRule } from "../../core/base/partition-key.ts";
import type { NamespaceEntry, PlacementPolicy } from "../../core/layout/layout.ts";
import type { NamespaceKind } from "../../core/layout/namespace-kind.ts";
import { ORIGIN, RESTORE_ID } from "../../core/layout/namespace-restore.ts";
import { namespaceNotFound, namespaceRestoring } from "../../service/refusal.ts";
import type { NamespaceView } from "../../service/targets.ts";
import type { HttpDeps } from "../message/deps.ts";
import { badRequest, HttpProblem, unavailable } from "../message/problem.ts";

/** A placement policy, by name or spelled out. */
export type PolicyChoice = { readonly name: string } | PlacementPolicy;

export interface RestoreChange {
  readonly id: string;
  readonly isClosed: boolean;
}

const UNDECIDED = { indeterminate: true };

/** False if it existed. */
export async function createNamespace(
  deps: HttpDeps,
  name: string,
  kind: NamespaceKind,
  policy: PolicyChoice = { name: "default" },
  rule: PartitionKeyRule | null = null,
  restore?: string,
): Promise<boolean> {
  const outcome = await deps.membership.createNamespace(name, policy, kind, rule, restore);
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

export async function enableTransactions(deps: HttpDeps, entry: NamespaceEntry): Promise<void> {
  const outcome = await deps.membership.enableTransactions(entry);
  switch (outcome.status) {
    case "enabled":
      return;
    case "not-found":
      throw namespaceNotFound(entry.name);
    case "members-too-old":
      throw new HttpProblem("members_too_old", outcome.reason);
    case "invalid":
      throw badRequest(outcome.reason);
    case "unavailable":
      throw unavailable(`Transactions may or may not be enabled: ${outcome.reason}`, UNDECIDED);
  }
}

/** Closes the namespace for this restore, or opens it again. */
export async function setRestoring(
  deps: HttpDeps,
  entry: NamespaceEntry,
  { id, isClosed }: RestoreChange,
): Promise<void> {
  const outcome = await deps.membership.setRestoring(entry, id, isClosed);
  switch (outcome.status) {
    case "set":
      return;
    case "not-found":
      throw namespaceNotFound(entry.name);
    case "conflict":
      throw namespaceRestoring(entry.name);
    case "members-too-old":
      throw new HttpProblem("members_too_old", outcome.reason);
    case "unavailable":
      throw unavailable(`The namespace may be open or closed: ${outcome.reason}`, UNDECIDED);
  }
}

export async function setOrigin(
  deps: HttpDeps,
  entry: NamespaceEntry,
  origin: string,
): Promise<void> {
  const obstacle = await deps.membership.setOrigin(entry, origin);
  if (obstacle !== null)
    throw unavailable(`The origin may or may not be recorded: ${obstacle}`, UNDECIDED);
}

/** Call before anything is changed. */
export function checkOrigin({ membership }: HttpDeps, origin: string): void {
  if (!ORIGIN.test(origin))
    throw badRequest("origin must be a cluster's id, a dot and a namespace's id");
  const tooOld = whyMembersTooOld(membership, 9, "Recording an origin");
  if (tooOld !== null) throw new HttpProblem("members_too_old", tooOld);
}

/** What the field `restoring` of a body asks for; null without it. */
export function restoreChangeOf(
  { membership }: HttpDeps,
  { restore: id }: Permit,
  isClosed: boolean | undefined,
): RestoreChange | null {
  if (isClosed === undefined) return null;
  if (id === undefined || !RESTORE_ID.test(id)) {
    throw badRequest(
      "restoring needs the header Gyre-Restore, with the 32 hex digits of a restore",
    );
  }
  const tooOld = whyMembersTooOld(membership, 9, "Closing a namespace");
  if (tooOld !== null) throw new HttpProblem("members_too_old", tooOld);
  return { id, isClosed };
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

/** This node may have missed a change of the setting, so it asks the others first. */
async function demandUnprotected(deps: HttpDeps, name: string): Promise<void> {
  const unreached = await deps.clusterBackup.syncAll();
  const entry = deps.membership.layout()?.namespaceByName(name);
  if (entry === undefined) return;
  if (deps.settings.get(entry.id).protected) {
    throw new HttpProblem(
      "namespace_protected",
      `The namespace "${name}" is protected. Nothing was deleted. To allow it: gyre namespace set ${name} --protected false`,
    );
  }
  if (unreached.length === 0 || name === "default") return;
  const nodes = unreached.map((id) => id.slice(0, 8)).join(", ");
  throw unavailable(
    `Cannot tell whether the namespace is protected: no response from the nodes ${nodes}. Nothing was deleted`,
    { indeterminate: false },
  );
}

export async function deleteNamespace(deps: HttpDeps, name: string): Promise<void> {
  await demandUnprotected(deps, name);
  const outcome = await deps.membership.deleteNamespace(name);
  if (typeof outcome === "object") {
    throw unavailable(`The namespace may or may not be deleted: ${outcome.unavailable}`);
  }
  switch (outcome) {
    case "deleted":
      return;
    case "not-found":
      throw namespaceNotFound(name);
    case "too-many":
      throw new HttpProblem(
        "too_many_tokens",
        `The cluster has reached its limit of ${DELETIONS_MAX} deleted namespaces that it remembers for their tokens. Nothing was deleted. Revoke tokens whose grants have ended: \`gyre token list\` shows them`,
      );
    case "is-default":
      throw new HttpProblem("namespace_fixed", "Every cluster has the namespace `default`");
  }
}
