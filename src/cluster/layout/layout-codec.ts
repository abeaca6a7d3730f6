/**
 * Encodes layout documents (docs/internals/protocol/membership-messages.md) as one msgpack array, with sorted members
 * and owners as member indexes. Parent hashes and Paxos rely on equal documents having equal bytes on every runtime.
 */
import { decode, encode } from "@msgpack/msgpack";
import { bytesToHex, equalBytes } from "../../core/base/bytes.ts";
import {
  type ClusterId,
  type NamespaceId,
  type NodeId,
  parseClusterId,
  parseNamespaceId,
  parseNodeId,
  parseRegionId,
  parseZoneId,
} from "../../core/base/ids.ts";
import {
  MEMBERS_MAX,
  NAMESPACES_MAX,
  PARTITIONS_MAX,
  PARTITIONS_MIN,
  POLICIES_MAX,
  VOTERS_MAX,
} from "../../core/base/limits.ts";
import type {
  Assignment,
  LayoutDocument,
  LayoutMember,
  NamespaceEntry,
  PlacementPolicy,
} from "../../core/layout/layout.ts";
import { WEIGHT_MAX, WEIGHT_MIN } from "../../core/layout/layout-checks.ts";
import { hasKinds, type NamespaceKind } from "../../core/layout/namespace-kind.ts";
import { hasUsedPartitionKeys } from "../../core/layout/namespace-partition-key.ts";
import type { Crypto } from "../../env/crypto.ts";
import { KNOWN_MEMBERS_MAX, LAYOUT_BYTES_MAX } from "../members/cluster-limits.ts";
import { memberEntry } from "../members/member-entry.ts";
import { controlMessage } from "../peers/wire/control-message.ts";
import type { WireFields, WireValue } from "../peers/wire/peer-channel.ts";
import {
  asFields,
  BadMessageError,
  badField,
  readArray,
  readBoolean,
  readInt,
  readNumber,
  readParsed,
  readString,
} from "../peers/wire/wire-read.ts";
import { bytes, list, single, unusedNumber, wireStruct } from "../peers/wire/wire-struct.ts";
import { encodeChange, LIST_MAX, memberAt, readChange } from "./change-codec.ts";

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

/** For a cluster that has never rebalanced. Version 0.1.0 knows only this format. */
const FORMAT = 1;
/** Format 1 with the rebalance appended. */
const FORMAT_WITH_CHANGE = 2;
/** Format 1 or 2, in which some namespace has a kind. */
const FORMAT_WITH_KINDS = 3;
/** Format 3, in which namespace ids hold partition key rules. An older node would accept them and misplace rows. */
const FORMAT_WITH_PARTITION_KEYS = 4;
const ATOMIC = 1;
const COUNTERS = 2;
/** A legacy field that held the ring's state before rebalancing existed. */
const STABLE = "stable";
const FIELDS = 16;
/** More nodes than the largest cluster loses in its lifetime. */
const REMOVED_MAX = 65_536;
const NAME_CHARACTERS_MAX = 63;
const U32_MAX = 0xffff_ffff;
const ROLES = ["storage", "gateway"] as const;

/** @throws Error if an owner or voter is not a member, which is a bug in the caller. */
export function encodeLayout(document: LayoutDocument): Uint8Array {
  const indexes = new Map<NodeId, number>();
  document.members.forEach((member, index) => {
    indexes.set(member.id, index);
  });
  const indexOf = (node: NodeId): number => {
    const index = indexes.get(node);
    if (index === undefined) throw new Error(`Cannot encode layout: ${node} is no member`);
    return index;
  };
  const policies = Object.keys(document.policies).sort();
  const { change } = document;
  return encode([
    formatOf(document),
    document.clusterId,
    document.version,
    document.parent,
    document.generation,
    STABLE,
    document.expect,
    document.formed,
    document.partitions,
    document.members.map(encodeMember),
    document.voters.map(indexOf),
    [...document.removed],
    policies.map((name) => [name, encodePolicy(document.policies[name] as PlacementPolicy)]),
    document.namespaces.map((n) => [n.id, n.name, n.policy, ...encodeKind(n)]),
    document.nextNamespaceId,
    policies.map((name) => (document.assignments[name] ?? []).map((o) => o.map(indexOf))),
    ...(change === null ? [] : [encodeChange(change, indexOf)]),
  ]);
}

/** The oldest format that can hold the document, so that as many versions as possible can read it. */
function formatOf(document: LayoutDocument): number {
  if (hasUsedPartitionKeys(document)) return FORMAT_WITH_PARTITION_KEYS;
  if (hasKinds(document)) return FORMAT_WITH_KINDS;
  return document.change === null ? FORMAT : FORMAT_WITH_CHANGE;
}

/** Nothing for a plain namespace, [1] for an atomic one, and [2, window in seconds] for counters. */
export function encodeKind({ kind, windowSeconds = 0 }: NamespaceKind): WireFields {
  if (kind === undefined) return [];
  return kind === "atomic" ? [ATOMIC] : [COUNTERS, windowSeconds];
}

/** Reads what `encodeKind` wrote, starting at `at`. @throws BadMessageError */
export function readKind(fields: WireFields, at: number): NamespaceKind {
  if (fields.length <= at) return {};
  if (readInt(fields, at, "namespace.kind", ATOMIC, COUNTERS) === ATOMIC) return { kind: "atomic" };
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
  const document = readDocument(asFields(decoded as WireValue, "layout", FIELDS + 1));
  // Catches what the readers let through, such as an integer encoded as a float, or an unsorted list.
  if (!equalBytes(encodeLayout(document), bytes)) {
    throw badField("layout", "canonical bytes");
  }
  return document;
}

function readDocument(fields: WireFields): LayoutDocument {
  const format = readInt(fields, 0, "layout.format", FORMAT, FORMAT_WITH_PARTITION_KEYS);
  if (readString(fields, 5, "layout.phase", STABLE.length) !== STABLE) {
    throw badField("layout.phase", STABLE);
  }
  const hasChange = format >= FORMAT_WITH_KINDS ? fields.length > FIELDS : format !== FORMAT;
  const members = readArray(fields, 9, "layout.members", MEMBERS_MAX).map(readMember);
  const policyPairs = readArray(fields, 12, "layout.policies", POLICIES_MAX).map((item) => {
    const pair = asFields(item, "layout.policy", 2);
    return [
      readString(pair, 0, "policy.name", NAME_CHARACTERS_MAX),
      decodePolicy(pair[1]),
    ] as const;
  });
  const assignmentFields = readArray(fields, 15, "layout.assignments", POLICIES_MAX);
  if (assignmentFields.length !== policyPairs.length) {
    throw badField("layout.assignments", "one for each policy");
  }
  const partitions = readInt(fields, 8, "layout.partitions", PARTITIONS_MIN, PARTITIONS_MAX);
  return {
    clusterId: readParsed<ClusterId>(fields, 1, "layout.clusterId", 32, parseClusterId),
    version: readInt(fields, 2, "layout.version", 1, Number.MAX_SAFE_INTEGER),
    parent: readString(fields, 3, "layout.parent", 64),
    generation: readInt(fields, 4, "layout.generation", 0, U32_MAX),
    expect: readInt(fields, 6, "layout.expect", 1, MEMBERS_MAX),
    formed: readBoolean(fields, 7, "layout.formed"),
    partitions,
    members,
    voters: readArray(fields, 10, "layout.voters", VOTERS_MAX).map((_, index, list) =>
      memberAt(members, list, index, "layout.voter"),
    ),
    removed: readArray(fields, 11, "layout.removed", REMOVED_MAX).map((_, index, list) =>
      readParsed<NodeId>(list, index, "layout.removed", 32, parseNodeId),
    ),
    // fromEntries defines own properties, so a policy named __proto__ stays a policy.
    policies: Object.fromEntries(policyPairs),
    namespaces: readArray(fields, 13, "layout.namespaces", NAMESPACES_MAX).map(readNamespace),
    nextNamespaceId: readInt(fields, 14, "layout.nextNamespaceId", 2, U32_MAX),
    assignments: Object.fromEntries(
      policyPairs.map(([name], at) => [
        name,
        readAssignment(asFields(assignmentFields[at], "layout.assignment"), partitions, members),
      ]),
    ),
    change: hasChange ? readChange(asFields(fields[FIELDS], "layout.change", 4), members) : null,
  };
}

export function encodeMember({ id, region, zone, weight, role }: LayoutMember): WireFields {
  return [id, region, zone, weight, ROLES.indexOf(role)];
}

/** @throws BadMessageError */
export function readMember(item: WireValue): LayoutMember {
  const fields = asFields(item, "layout.member", 5);
  return {
    id: readParsed<NodeId>(fields, 0, "member.id", 32, parseNodeId),
    region: readParsed(fields, 1, "member.region", NAME_CHARACTERS_MAX, parseRegionId),
    zone: readParsed(fields, 2, "member.zone", NAME_CHARACTERS_MAX, parseZoneId),
    weight: readNumber(fields, 3, "member.weight", WEIGHT_MIN, WEIGHT_MAX),
    role: ROLES[readInt(fields, 4, "member.role", 0, 1)] ?? "storage",
  };
}

function readNamespace(item: WireValue): NamespaceEntry {
  const fields = asFields(item, "layout.namespace", 5);
  const id: NamespaceId = parseNamespaceId(readInt(fields, 0, "namespace.id", 1, U32_MAX));
  return {
    id,
    name: readString(fields, 1, "namespace.name", NAME_CHARACTERS_MAX),
    policy: readString(fields, 2, "namespace.policy", NAME_CHARACTERS_MAX),
    ...readKind(fields, 3),
  };
}

function readAssignment(
  fields: WireFields,
  partitions: number,
  members: readonly LayoutMember[],
): Assignment {
  if (fields.length !== partitions) {
    throw badField("layout.assignment", `${partitions} lists of owners`);
  }
  return fields.map((item) => {
    const owners = asFields(item, "layout.owners", LIST_MAX);
    return owners.map((_, index) => memberAt(members, owners, index, "layout.owner"));
  });
}
