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
}

/** @throws CliError, which names every policy that the target cannot meet. */
export function planRestore(manifest: Manifest, target: Catalog, flags: PlanFlags): Planned[] {
  const mapped = parseMap(flags["map-policy"], manifest, target);
  const faults = new Map<string, string>();
  const planned = chosen(manifest, flags.namespace).map((source): Planned => {
    const name = flags.into ?? source.namespace.name;
    const existing = target.namespaces.find((namespace) => namespace.name === name);
    if (existing !== undefined && !isSameKind(existing, source.namespace)) {
      throw new CliError(
        `The namespace ${name} of this cluster is ${kindText(existing)}, but the backup's is ${kindText(source.namespace)}. ` +
          "Nothing was restored. Restore under another name with --into",
      );
    }
    const given = mapped.get(source.namespace.policy);
    const policy = existing?.policy ?? given ?? unmapped(source.namespace, target);
    const placement = placementOf(policy, target);
    const fault =
      given === undefined
        ? whyNotMet(
            source.namespace,
            placement,
            policy === "default" && source.namespace.policy === "default",
            target,
          )
        : whyNotAsMapped(placementOf(given, target), placement, name, target);
    const { prefix = "" } = flags;
    const keepsSettings = prefix !== "" && existing !== undefined;
    if (fault !== null && !(keepsSettings && given === undefined))
      faults.set(source.namespace.policy, `  ${source.namespace.name}: ${fault}\n`);
    const { partitionKey, transactions } = existing ?? source.namespace;
    return { name, source, policy, placement, partitionKey, transactions, prefix, keepsSettings };
  });
  if (faults.size === 0) return planned;
  const example = [...faults.keys()].map((policy) => `${policy}:default`).join(" ");
  throw new CliError(
    `This cluster cannot place the backup's namespaces as they were. Nothing was restored.\n${[...faults.values()].join("")}` +
      `Add ${hasSharedMachines(target) ? "machines" : "nodes"}, or choose other policies, as in --map-policy ${shellWord(example)}`,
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
    mapped.set(from, Object.hasOwn(target.policies, to) ? to : parsePlacement("--map-policy", to));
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

/** A cluster may have fewer machines than its own default asks for: it is configured that way. */
function whyNotMet(
  source: Namespace,
  placement: Placement,
  isDefault: boolean,
  target: Catalog,
): string | null {
  const was = source.placement;
  const isAsSafe = "n" in was && "n" in placement && placement.n >= was.n;
  if (!isAsSafe && placementText(placement) !== placementText(was)) {
    return `it had ${placementText(was)}, and would have ${placementText(placement)} here`;
  }
  if (!("n" in was)) return whyNotInRegions(was, target, (copies) => copies);
  if (isDefault || target.machineRegions.length >= was.n) return null;
  return `it had ${counted(was.n, "copy", "copies")}, and this cluster has ${machinesText(target.machineRegions.length, target)}`;
}

function whyNotAsMapped(
  wanted: Placement,
  placement: Placement,
  name: string,
  target: Catalog,
): string | null {
  if (placementText(wanted) !== placementText(placement)) {
    return `the namespace ${name} exists here with ${placementText(placement)}, not ${placementText(wanted)}`;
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
