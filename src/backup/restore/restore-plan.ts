/** Decides where each namespace of a backup goes, and under which placement policy, before anything is written. */

import { counted } from "../../core/base/counted.ts";
import type { PartitionKeyRule } from "../../core/base/partition-key.ts";
import { isSameKind, kindText } from "../../core/layout/namespace-kind.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import { type Placement, parsePlacement, placementText } from "../../program/text/placement.ts";
import type { Manifest, Namespace } from "../cluster/backup-files.ts";
import type { Catalog } from "../cluster/backup-session.ts";

export interface PlanFlags {
  readonly "only-missing"?: boolean | undefined;
  readonly namespace?: string | undefined;
  readonly prefix?: string | undefined;
  readonly into?: string | undefined;
  readonly "map-policy"?: string | undefined;
}

export interface Planned {
  readonly name: string;
  readonly source: Manifest["namespaces"][number];
  /** The name of a policy of the target, or a placement. */
  readonly policy: string | Placement;
  readonly placement: Placement;
  /** An existing namespace keeps its own. Loading hashes each key anew, which converts the data. */
  readonly partitionKey: PartitionKeyRule | undefined;
  /** An existing namespace keeps its own setting, which is a way back to a version without transactions. */
  readonly transactions: true | undefined;
  /** Only the keys that begin with it are restored. "" for all. */
  readonly prefix: string;
  /** Some keys come back into a namespace that is in use, so it is left as it is. */
  readonly keepsSettings: boolean;
  /** A key that has a value is left as it is. */
  readonly onlyMissing: boolean;
}

/** Why a namespace cannot be restored as asked. */
interface Misplaced {
  readonly source: Namespace;
  /** The namespace of the target that would take its keys. */
  readonly existing: Namespace | undefined;
  readonly reason: string;
}

/** @throws CliError, which names every namespace that the target cannot place. */
export function planRestore(manifest: Manifest, target: Catalog, flags: PlanFlags): Planned[] {
  const mapped = parseMap(flags["map-policy"], manifest, target);
  const misplaced: Misplaced[] = [];
  const planned = chosen(manifest, flags.namespace).map((source): Planned => {
    const name = flags.into ?? source.namespace.name;
    const existing = target.namespaces.find((namespace) => namespace.name === name);
    if (existing !== undefined && !isSameKind(existing, source.namespace)) {
      throw new CliError(
        `The namespace ${name} of this cluster is ${kindText(existing)}, but the backup's is ${kindText(source.namespace)}. ` +
          "Nothing was restored. Restore under another name with --into",
      );
    }
    const onlyMissing = flags["only-missing"] === true;
    if (onlyMissing && existing === undefined) {
      throw new CliError(
        `This cluster has no namespace ${name}. Nothing was restored. To restore it, leave out --only-missing`,
      );
    }
    const given = mapped.get(source.namespace.policy);
    const policy = existing?.policy ?? given ?? unmapped(source.namespace, target);
    const placement = placementOf(policy, target);
    const { prefix = "" } = flags;
    const keepsSettings = (prefix !== "" || onlyMissing) && existing !== undefined;
    const { partitionKey, transactions } = existing ?? source.namespace;
    const one = {
      name,
      source,
      policy,
      placement,
      partitionKey,
      transactions,
      prefix,
      keepsSettings,
      onlyMissing,
    };
    // A cluster never reuses an id, so a namespace that was created again under its name is another one.
    const isOrigin = manifest.cluster === target.clusterId && existing?.id === source.namespace.id;
    const reason =
      given === undefined
        ? whyNotAsBefore(one, isOrigin, target)
        : whyNotAsMapped(one, given, target);
    if (reason !== null) misplaced.push({ source: source.namespace, existing, reason });
    return one;
  });
  if (misplaced.length > 0) throw refusal(misplaced, target);
  return planned;
}

function refusal(misplaced: readonly Misplaced[], target: Catalog): CliError {
  const example = new Map<string, string>();
  for (const { source, existing } of misplaced) {
    // A namespace that exists cannot change its policy, so no other mapping would be accepted.
    if (existing !== undefined && existing.policy !== "default")
      example.set(source.policy, placementText(existing.placement));
    else if (!example.has(source.policy)) example.set(source.policy, "default");
  }
  const remedy = misplaced.some(
    ({ source, existing }) => existing && whyChanged(source.placement, existing.placement),
  )
    ? "Restore --into a new namespace"
    : `Add ${hasSharedMachines(target) ? "machines" : "nodes"}`;
  const lines = misplaced.map(({ source, reason }) => `  ${source.name}: ${reason}\n`);
  const pairs = [...example].map((pair) => pair.join(":"));
  return new CliError(
    `This cluster cannot place the backup's namespaces as they were. Nothing was restored.\n${lines.join("")}` +
      `${remedy}, or choose other policies, as in --map-policy ${shellWord(pairs.join(" "))}`,
  );
}

function chosen({ namespaces }: Manifest, name: string | undefined): Manifest["namespaces"] {
  if (name === undefined) return namespaces;
  const found = namespaces.filter(({ namespace }) => namespace.name === name);
  if (found.length > 0) return found;
  const names = namespaces.map(({ namespace }) => namespace.name).join(", ");
  throw usageError(`The backup has no namespace ${JSON.stringify(name)}, only ${names}`);
}

/** `OLD:NEW OLD:NEW`. The names of policies contain `=` and `,`. */
function parseMap(
  text: string | undefined,
  manifest: Manifest,
  target: Catalog,
): Map<string, string | Placement> {
  const mapped = new Map<string, string | Placement>();
  const known = new Set(manifest.namespaces.map(({ namespace }) => namespace.policy));
  for (const pair of text?.trim().split(/\s+/) ?? []) {
    const [from = "", to = "", ...rest] = pair.split(":");
    if (!known.has(from) || mapped.has(from) || to === "" || rest.length > 0) {
      throw usageError(
        `Cannot use --map-policy ${JSON.stringify(pair)}, want OLD:NEW once for each of the backup's policies that should change: ${[...known].join(" ")}`,
      );
    }
    // A policy named eu=2 may have other regions by now, so regions always mean what they say.
    const isName = Object.hasOwn(target.policies, to) && /^(?:n=\d+|[^=]+)$/.test(to);
    mapped.set(from, isName ? to : parsePlacement("--map-policy", to));
  }
  return mapped;
}

/** What followed the old cluster's default follows the new one's, unless that would drop its regions. */
function unmapped({ policy, placement }: Namespace, target: Catalog): string | Placement {
  const theirs = placementOf("default", target);
  const follows = "n" in placement || placementText(theirs) === placementText(placement);
  return policy === "default" && follows ? policy : placement;
}

function placementOf(policy: string | Placement, target: Catalog): Placement {
  return typeof policy === "string" ? (target.policies[policy] as Placement) : policy;
}

/** `isOrigin`: the keys return to the very namespace that they were backed up from. */
function whyNotAsBefore(
  { source: { namespace }, policy, placement, keepsSettings }: Planned,
  isOrigin: boolean,
  target: Catalog,
): string | null {
  const was = namespace.placement;
  // If the operator has changed its placement since, these keys would have moved with the others.
  if (keepsSettings && isOrigin) return null;
  const change = whyChanged(was, placement);
  // A namespace that is in use makes do with the machines that it has.
  if (change !== null || keepsSettings) return change;
  if (!("n" in was)) return whyNotInRegions(was, target, (copies) => copies);
  // A cluster may have fewer machines than its own default asks for: it is configured that way.
  const isDefault = policy === "default" && namespace.policy === "default";
  if (isDefault || target.machineRegions.length >= was.n) return null;
  return `it had ${counted(was.n, "copy", "copies")}, and this cluster has ${machinesText(target.machineRegions.length, target)}`;
}

/** More copies are no change, unless regions were chosen. */
function whyChanged(was: Placement, placement: Placement): string | null {
  const isAsSafe = "n" in was && "n" in placement && placement.n >= was.n;
  if (isAsSafe || placementText(placement) === placementText(was)) return null;
  return `it had ${placementText(was)}, and would have ${placementText(placement)} here`;
}

/** A namespace that exists keeps its policy, so the mapping must agree with that. */
function whyNotAsMapped(
  { name, policy, placement }: Planned,
  given: string | Placement,
  target: Catalog,
): string | null {
  const wanted = placementOf(given, target);
  if (placementText(wanted) !== placementText(placement)) {
    return `the namespace ${name} exists here with ${placementText(placement)}, not ${placementText(wanted)}`;
  }
  // Two policies with the same placement part ways when one of them is changed.
  if (typeof given === "string" && given !== policy && given !== placementText(placement)) {
    return `the namespace ${name} exists here with the policy ${policy}, not ${given}`;
  }
  return whyNotInRegions(wanted, target, () => 1);
}

function whyNotInRegions(
  placement: Placement,
  target: Catalog,
  machinesFor: (copies: number) => number,
): string | null {
  for (const [region, copies] of Object.entries("n" in placement ? {} : placement.regions)) {
    const machines = target.machineRegions.filter((one) => one === region).length;
    if (machines >= machinesFor(copies)) continue;
    return `it needs ${placementText(placement)}, and this cluster has ${machinesText(machines, target)} in ${region}`;
  }
  return null;
}

function hasSharedMachines(target: Catalog): boolean {
  return target.machineRegions.length < target.regions.length;
}

/** Says "storage node" where that is the same as a machine. */
export function machinesText(count: number, target: Catalog): string {
  return counted(count, hasSharedMachines(target) ? "machine" : "storage node");
}
