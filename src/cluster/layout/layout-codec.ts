/**
 * Encodes layout documents (docs/internals/protocol/membership-messages.md) as one msgpack array, with sorted members
 * and owners as member indexes. Parent hashes and Paxos rely on equal documents having equal bytes on every runtime.
 */

import { decode, encode } from "@msgpack/msgpack";
import { bytesToHex, equalBytes } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import {
  type NamespaceId,
  type NodeId,
  parseClusterId,
  parseMachineId,
  parseNamespaceId,
  parseRegionId,
  parseZoneId,
} from "../../core/base/ids.ts";
import {
  DELETIONS_MAX,
  MEMBERS_MAX,
  NAMESPACES_MAX,
  PARTITIONS_MAX,
  PARTITIONS_MIN,
  POLICIES_MAX,
  VOTERS_MAX,
} from "../../core/base/limits.ts";
import {
  CLUSTER_VERSION,
  FIRST_RECORDED_CLUSTER_VERSION,
} from "../../core/layout/cluster-version.ts";
import type {
  Deletion,
  LayoutDocument,
  LayoutMember,
  NamespaceEntry,
  OnMachine,
  PlacementPolicy,
  Regrouping,
  Relabelling,
} from "../../core/layout/layout.ts";
import { WEIGHT_MAX, WEIGHT_MIN } from "../../core/layout/layout-checks.ts";
import { usesMachines } from "../../core/layout/machines.ts";
import { hasKinds, type NamespaceKind } from "../../core/layout/namespace-kind.ts";
import { hasUsedPartitionKeys } from "../../core/layout/namespace-partition-key.ts";
import { ORIGIN_CHARACTERS_MAX } from "../../core/layout/namespace-restore.ts";
import { hasTransactions } from "../../core/layout/namespace-transactions.ts";
import type { Crypto } from "../../env/crypto.ts";
import { KNOWN_MEMBERS_MAX, LAYOUT_BYTES_MAX } from "../members/cluster-limits.ts";
import { memberEntry } from "../members/member-entry.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import type { WireFields, WireValue } from "../peers/wire/peer-channel.ts";
import {
  asFields,
  BadMessageError,
  badField,
  readInt,
  readParsed,
  readString,
} from "../peers/wire/wire-read.ts";
import {
  appended,
  boolean,
  bytes,
  coded,
  int,
  list,
  mapped,
  nodeId,
  nullable,
  number,
  oneOf,
  optional,
  ordinal,
  parsed,
  single,
  struct,
  text,
  unusedNumber,
  type WireField,
  wireStruct,
} from "../peers/wire/wire-struct.ts";
import { byPolicy, LIST_MAX, rebalance } from "./change-codec.ts";

/** An encoded layout document in a peer message. */
export const layoutBytes = bytes(LAYOUT_BYTES_MAX);

/** Stores the layout, and then the settings of its new namespaces. */
export const DECIDED = controlMessage({
  id: 23,
  name: "decided",
  onDiskFull: "maybe-stored",
  request: wireStruct({ layout: layoutBytes, members: list(memberEntry, KNOWN_MEMBERS_MAX) }),
  response: single("version", unusedNumber),
});

/** For a cluster that has never rebalanced. */
const FORMAT = 1;
/** Format 1 with the rebalance appended. */
const FORMAT_WITH_CHANGE = 2;
/** Format 1 or 2, in which some namespace has a kind. */
const FORMAT_WITH_KINDS = 3;
/** Format 3, in which namespace ids hold partition key rules. */
const FORMAT_WITH_PARTITION_KEYS = 4;
/** Format 4, with the label of a machine, a change of labels under way, or a namespace with transactions. */
const FORMAT_WITH_MACHINES_OR_TRANSACTIONS = 5;
/** Format 5, with the cluster version. Further additions need no format of their own, because they wait for that. */
const FORMAT_WITH_CLUSTER_VERSION = 6;
const ATOMIC = 1;
const COUNTERS = 2;
const ATOMIC_WITH_TRANSACTIONS = 3;
/** A legacy field that held the ring's state before rebalancing existed. */
const STABLE = "stable";
const FIELDS = 16;
const TAIL_FIELDS = 5;
/** More nodes than the largest cluster loses in its lifetime. */
const REMOVED_MAX = 65_536;
const NAME_CHARACTERS_MAX = 63;
const U32_MAX = 0xffff_ffff;
const ROLES = ["storage", "gateway"] as const;

const layoutFormat = int(FORMAT, FORMAT_WITH_CLUSTER_VERSION);
const MEMBER = {
  id: nodeId,
  region: parsed(NAME_CHARACTERS_MAX, parseRegionId),
  zone: parsed(NAME_CHARACTERS_MAX, parseZoneId),
  weight: number(WEIGHT_MIN, WEIGHT_MAX),
  role: ordinal(ROLES),
  machine: optional(parsed(NAME_CHARACTERS_MAX, parseMachineId)),
  stripe: optional(int(0, MEMBERS_MAX - 1)),
  cores: optional(int(1, MEMBERS_MAX)),
};
export const layoutMembers = list(struct<LayoutMember>(MEMBER, 8, "member."), MEMBERS_MAX);
export const placementPolicy = coded(encodePolicy, decodePolicy);
const namespace = coded(encodeNamespace, readNamespace);
const namespaceId = mapped(int(1, U32_MAX), parseNamespaceId, (id) => id);
const DELETION = { id: namespaceId, name: text(NAME_CHARACTERS_MAX), heir: optional(namespaceId) };

/** Names a node by its index among the members. */
function memberIndex(members: readonly LayoutMember[]): WireField<NodeId> {
  const indexes = new Map(members.map(({ id }, index) => [id, index]));
  const indexOf = (node: NodeId): number => {
    const index = indexes.get(node);
    if (index === undefined) throw new Error(`Cannot encode layout: ${node} is no member`);
    return index;
  };
  return mapped(int(0, members.length - 1), (at) => (members[at] as LayoutMember).id, indexOf);
}

/** The fields before the rebalance. The assignments are in the order of the policies. */
function layoutStruct(node: WireField<NodeId>) {
  const declaration = {
    format: layoutFormat,
    clusterId: parsed(32, parseClusterId),
    version: int(1),
    parent: text(64),
    generation: int(0, U32_MAX),
    phase: oneOf([STABLE]),
    expect: int(1, MEMBERS_MAX),
    formed: boolean,
    partitions: int(PARTITIONS_MIN, PARTITIONS_MAX),
    members: layoutMembers,
    voters: list(node, VOTERS_MAX),
    removed: list(nodeId, REMOVED_MAX),
    policies: byPolicy(placementPolicy),
    namespaces: list(namespace, NAMESPACES_MAX),
    nextNamespaceId: int(2, U32_MAX),
    assignments: list(list(list(node, LIST_MAX), PARTITIONS_MAX), POLICIES_MAX),
  };
  return wireStruct(declaration, "layout.");
}

/** @throws Error if an owner or voter is not a member, which is a bug in the caller. */
export function encodeLayout(document: LayoutDocument): Uint8Array {
  const node = memberIndex(document.members);
  const format = formatOf(document);
  const policies = Object.keys(document.policies).sort();
  const assignments = policies.map((name) => document.assignments[name] ?? []);
  const { change, relabelling = null, regrouping = null, clusterVersion = null } = document;
  const { deletions = null } = document;
  const tail = [
    ...tailStruct(node).encode({ change, relabelling, regrouping, clusterVersion, deletions }),
  ];
  while (tail.at(-1) === null) tail.pop();
  return encode([
    ...layoutStruct(node).encode({ ...document, format, phase: STABLE, assignments }),
    ...tail,
  ]);
}

/** The fields that a layout may lack. Those after the last one with a value are left out. */
function tailStruct(node: WireField<NodeId>) {
  const before = list(struct<OnMachine>({ id: node, machine: MEMBER.machine }, 2), MEMBERS_MAX);
  const declaration = {
    change: appended(nullable(rebalance(node)), null),
    relabelling: appended(nullable(struct<Relabelling>({ since: int(1) }, 1)), null),
    regrouping: appended(nullable(struct<Regrouping>({ before }, 1)), null),
    clusterVersion: appended(nullable(int(FIRST_RECORDED_CLUSTER_VERSION, CLUSTER_VERSION)), null),
    deletions: appended(nullable(list(struct<Deletion>(DELETION, 3), DELETIONS_MAX)), null),
  };
  return wireStruct(declaration, "layout.");
}

/** The oldest format that can hold the document. Stored layouts have these bytes, and only they count as canonical. */
function formatOf(document: LayoutDocument): number {
  if (document.clusterVersion !== undefined) return FORMAT_WITH_CLUSTER_VERSION;
  if (usesMachines(document) || hasTransactions(document))
    return FORMAT_WITH_MACHINES_OR_TRANSACTIONS;
  if (hasUsedPartitionKeys(document)) return FORMAT_WITH_PARTITION_KEYS;
  if (hasKinds(document)) return FORMAT_WITH_KINDS;
  return document.change === null ? FORMAT : FORMAT_WITH_CHANGE;
}

/** Nothing for a plain namespace, [1] for an atomic one, [3] with transactions, and [2, seconds] for counters. */
export function encodeKind({ kind, windowSeconds = 0, transactions }: NamespaceKind): WireFields {
  if (kind === undefined) return [];
  if (kind === "counters") return [COUNTERS, windowSeconds];
  return [transactions === true ? ATOMIC_WITH_TRANSACTIONS : ATOMIC];
}

/** Reads what `encodeKind` wrote, starting at `at`. @throws BadMessageError */
export function readKind(fields: WireFields, at: number): NamespaceKind {
  if (fields.length <= at) return {};
  const kind = readInt(fields, at, "namespace.kind", ATOMIC, ATOMIC_WITH_TRANSACTIONS);
  if (kind === ATOMIC) return { kind: "atomic" };
  if (kind === ATOMIC_WITH_TRANSACTIONS) return { kind: "atomic", transactions: true };
  return {
    kind: "counters",
    windowSeconds: readInt(fields, at + 1, "namespace.window", 1, U32_MAX),
  };
}

/** A replication factor, or [region, copies] sorted by region. */
export function encodePolicy(policy: PlacementPolicy): WireValue {
  if ("n" in policy) return policy.n;
  return Object.keys(policy.regions)
    .sort()
    .map((region) => [region, policy.regions[region] ?? 0]);
}

/** @throws BadMessageError */
export function decodePolicy(value: WireValue | undefined): PlacementPolicy {
  if (typeof value === "number") return { n: readInt([value], 0, "policy.n", 1, LIST_MAX) };
  const regions: Record<string, number> = {};
  let before = "";
  for (const item of asFields(value, "policy.regions", LIST_MAX)) {
    const pair = asFields(item, "policy.region", 2);
    const region = readParsed(pair, 0, "policy.region", NAME_CHARACTERS_MAX, parseRegionId);
    if (region <= before) throw badField("policy.regions", "regions in order");
    before = region;
    regions[region] = readInt(pair, 1, "policy.copies", 0, LIST_MAX);
  }
  return { regions };
}

/** The hex SHA-256 that the next document names as its parent. */
export function layoutHash(crypto: Crypto, encoded: Uint8Array): string {
  return bytesToHex(crypto.sha256(encoded));
}

/**
 * Checks the form strictly: types, bounds, order and canonical bytes. core/layout/layout-checks.ts checks the meaning
 * (owners, voters, successors). @throws BadMessageError
 */
export function decodeLayout(bytes: Uint8Array): LayoutDocument {
  if (bytes.length > LAYOUT_BYTES_MAX) {
    throw badField("layout", `at most ${LAYOUT_BYTES_MAX} bytes`);
  }
  let decoded: unknown;
  try {
    decoded = decode(bytes, {
      maxStrLength: 256,
      maxBinLength: 0,
      maxArrayLength: REMOVED_MAX,
      maxMapLength: 0,
      maxExtLength: 0,
    });
  } catch (error) {
    throw new BadMessageError("Cannot read layout: not msgpack", { cause: error });
  }
  const document = readDocument(asFields(decoded as WireValue, "layout", FIELDS + TAIL_FIELDS));
  // Catches what the readers let through, such as an integer encoded as a float, or an unsorted list.
  if (!equalBytes(encodeLayout(document), bytes)) {
    throw badField("layout", "canonical bytes");
  }
  return document;
}

function readDocument(fields: WireFields): LayoutDocument {
  // First, because the other fields may differ in an unknown format.
  layoutFormat.read(fields, 0, "layout.format");
  const node = memberIndex(layoutMembers.read(fields, 9, "layout.members"));
  const { format, phase: _, assignments, ...document } = layoutStruct(node).decode(fields);
  const policies = Object.keys(document.policies).sort();
  if (assignments.length !== policies.length) {
    throw badField("layout.assignments", "one for each policy");
  }
  if (assignments.some(({ length }) => length !== document.partitions)) {
    throw badField("layout.assignment", `${counted(document.partitions, "list")} of owners`);
  }
  const tail = tailStruct(node).decode(fields.slice(FIELDS));
  const { change, relabelling, regrouping, clusterVersion, deletions } = tail;
  if (format === FORMAT_WITH_CHANGE && change === null)
    throw badField("layout.change", "a rebalance");
  return {
    ...document,
    assignments: Object.fromEntries(policies.map((name, at) => [name, assignments[at] ?? []])),
    change,
    ...(relabelling !== null && { relabelling }),
    ...(regrouping !== null && { regrouping }),
    ...(clusterVersion !== null && { clusterVersion }),
    ...(deletions !== null && { deletions }),
  };
}

/** Only a restored namespace ends with a list: its `restores`, then `restoring` and `origin` as far as they are set. */
function encodeNamespace(entry: NamespaceEntry): WireFields {
  const { id, name, policy, restoring, restores = 0, origin } = entry;
  const fields = [id, name, policy, ...encodeKind(entry)];
  if (origin !== undefined) return [...fields, [restores, restoring ?? null, origin]];
  if (restoring !== undefined) return [...fields, [restores, restoring]];
  return restores === 0 ? fields : [...fields, [restores]];
}

function readRestores(
  item: WireValue | undefined,
): Pick<NamespaceEntry, "restoring" | "restores" | "origin"> {
  const fields = asFields(item, "namespace.restores", 3);
  const restores = readInt(fields, 0, "namespace.restores", 0, U32_MAX);
  return {
    ...(restores > 0 && { restores }),
    ...((fields[1] ?? null) !== null && {
      restoring: readString(fields, 1, "namespace.restoring", 32),
    }),
    ...(fields.length > 2 && {
      origin: readString(fields, 2, "namespace.origin", ORIGIN_CHARACTERS_MAX),
    }),
  };
}

function readNamespace(item: WireValue | undefined): NamespaceEntry {
  const all = asFields(item, "layout.namespace", 6);
  const hasRestores = Array.isArray(all.at(-1));
  const fields = hasRestores ? all.slice(0, -1) : all;
  const id: NamespaceId = parseNamespaceId(readInt(fields, 0, "namespace.id", 1, U32_MAX));
  return {
    id,
    name: readString(fields, 1, "namespace.name", NAME_CHARACTERS_MAX),
    policy: readString(fields, 2, "namespace.policy", NAME_CHARACTERS_MAX),
    ...readKind(fields, 3),
    ...(hasRestores && readRestores(all.at(-1))),
  };
}
