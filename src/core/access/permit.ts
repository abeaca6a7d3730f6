/** Authorization. A permit holds the rights of an accepted access token. Every request for a key needs one. */
import { compareBytes, utf8Encode } from "../base/bytes.ts";
import { successorOfPrefix } from "../base/key-range.ts";

/** `write` includes delete, because a put can expire immediately. `list` also reveals metadata. */
export const KEY_RIGHTS = ["read", "list", "write"] as const;
/** Cluster-wide rights. `backup` takes cluster backups. `admin` implies every other right. */
export const CLUSTER_RIGHTS = ["metrics", "backup", "admin"] as const;

export const RIGHTS = [...KEY_RIGHTS, ...CLUSTER_RIGHTS] as const;

export type KeyRight = (typeof KEY_RIGHTS)[number];
export type ClusterRight = (typeof CLUSTER_RIGHTS)[number];
export type Right = KeyRight | ClusterRight;

export const ALL_NAMESPACES = "*";

export interface Grant {
  readonly allow: readonly Right[];
  /** A name or ALL_NAMESPACES. Null if and only if the rights are cluster-wide. */
  readonly namespace: string | null;
  /** Key prefix; "" matches all keys. */
  readonly prefix: string;
  /** The grant is for the first namespace of its name with at least this id (layout/deletions.ts). Absent: 0. */
  readonly firstId?: number;
  /** Its namespace was deleted in the cluster whose backup the token came from, so it opens nothing here. */
  readonly isVoid?: true;
}

declare const brand: unique symbol;

/** Comes only from `permitOf`, or is one of the two constants below. */
export interface Permit {
  readonly [brand]: true;
  /** The token's id; null when no token was required, and for a sealed one. */
  readonly id: string | null;
  /** Null grants everything. */
  readonly grants: readonly Grant[] | null;
  /** The token's other grants, whose namespaces were deleted. They only explain a refusal. */
  readonly ended?: readonly Grant[];
  /** That of the layout by which the grants were judged. Namespaces from this id on were created since. */
  readonly nextNamespaceId?: number;
  /** The restore that an admin's request says it is a part of. It may use the namespaces which that one has closed. */
  readonly restore?: string;
}

export const EVERYTHING = { id: null, grants: null } as Permit;

/** That of a token which was sealed with the cluster secret to examine the cluster. */
export const METRICS_ONLY: Permit = {
  ...EVERYTHING,
  grants: [{ allow: ["metrics"], namespace: null, prefix: "" }],
};

export function permitOf(
  id: string,
  grants: readonly Grant[],
  judged: Pick<Permit, "ended" | "nextNamespaceId"> = {},
): Permit {
  const isAdmin = grants.some(({ allow }) => allow.includes("admin"));
  return { id, grants: isAdmin ? null : grants, ...judged } as Permit;
}

/** Whether any grant has the right, in any namespace. */
export function hasRight({ grants }: Permit, right: Right): boolean {
  return grants === null || grants.some(({ allow }) => allow.includes(right));
}

/** Whether the permit has one of the rights for at least one key of the namespace. */
export function mayEnter(
  { grants }: Permit,
  namespace: string,
  rights: readonly KeyRight[] = KEY_RIGHTS,
): boolean {
  if (grants === null) return true;
  return grants.some(
    (grant) => isIn(grant, namespace) && rights.some((right) => grant.allow.includes(right)),
  );
}

export function mayUseKey(
  { grants }: Permit,
  right: KeyRight,
  namespace: string,
  key: string,
): boolean {
  if (grants === null) return true;
  // Hot path of every get: a callback per grant would cost more than the rest of this function.
  for (const grant of grants) {
    // Both strings are well-formed, so a text prefix is also a UTF-8 byte prefix.
    const isOpen = isIn(grant, namespace) && key.startsWith(grant.prefix);
    if (isOpen && grant.allow.includes(right)) return true;
  }
  return false;
}

/** Whether all keys in [start, end) may be listed, or read. A null `end` is unbounded. */
export function mayList(
  { grants }: Permit,
  namespace: string,
  start: Uint8Array,
  end: Uint8Array | null,
  right: "list" | "read" = "list",
): boolean {
  if (grants === null) return true;
  return grants.some(
    (grant) =>
      grant.allow.includes(right) &&
      isIn(grant, namespace) &&
      (grant.prefix === "" || isWithin(utf8Encode(grant.prefix), start, end)),
  );
}

/** With the right `metrics`, or with `read` and `list` for all keys of the namespace. */
export function mayReadUsage(permit: Permit, namespace: string): boolean {
  const hasForAll = (right: KeyRight): boolean => mayUseKey(permit, right, namespace, "");
  return hasRight(permit, "metrics") || (hasForAll("read") && hasForAll("list"));
}

function isIn(grant: Grant, namespace: string): boolean {
  return grant.namespace === ALL_NAMESPACES || grant.namespace === namespace;
}

function isWithin(prefix: Uint8Array, start: Uint8Array, end: Uint8Array | null): boolean {
  const after = successorOfPrefix(prefix);
  return (
    compareBytes(start, prefix) >= 0 &&
    (after === null || (end !== null && compareBytes(end, after) <= 0))
  );
}
