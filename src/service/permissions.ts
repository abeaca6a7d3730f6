/** Authorization. It comes before the namespace lookup, so a refusal does not reveal which namespaces exist. */

import {
  type KeyRight,
  mayEnter,
  mayList,
  mayReadUsage,
  mayUseKey,
  type Permit,
} from "../core/access/permit.ts";
import { utf8Encode } from "../core/base/bytes.ts";
import { successorOfPrefix } from "../core/base/key-range.ts";
import { checkKeyText, isKeyTooLong } from "../core/base/key-rules.ts";
import { KEY_BYTES_MAX } from "../core/base/limits.ts";
import { hasEnded } from "../core/layout/deletions.ts";
import type { LayoutDocument, NamespaceEntry } from "../core/layout/layout.ts";
import type { ListOperation, Operation, WatchOperation } from "./operation.ts";
import { invalid, notReady, Refusal } from "./refusal.ts";

/** @throws Refusal unless the caller may run the operation. */
export function authorize(operation: Operation): void {
  switch (operation.kind) {
    case "get":
    case "explain":
      allowKey(operation.permit, "read", operation.namespace, operation.key);
      return;
    // Add and take need `read` too. `changeRequest` checks that, once the namespace is known to have them.
    // A check needs `write`, because it locks its key.
    case "put":
    case "delete":
    case "add":
    case "touch":
    case "take":
    case "change":
    case "check":
      allowKey(operation.permit, "write", operation.namespace, operation.key);
      return;
    case "list":
      authorizeList(operation);
      return;
    case "watch":
      authorizeWatch(operation);
      return;
    case "batch":
      demandNamespace(operation.permit, operation.namespace, operation.rights);
      return;
    // The interface has checked the right that the route declares. Some routes need a token even on an open node,
    // which a permit does not show.
    case "admin":
      return;
    default:
      operation satisfies never;
  }
}

function authorizeList({ permit, namespace, start, end, withValues }: ListOperation): void {
  for (const right of withValues ? (["list", "read"] as const) : (["list"] as const)) {
    if (!mayList(permit, namespace, start, end, right))
      throw forbidden(permit, right, forWhole("range", namespace), namespace);
  }
}

function authorizeWatch({ permit, namespace, key, prefix, withValues }: WatchOperation): void {
  if (key !== null) {
    allowKey(permit, "read", namespace, key);
    return;
  }
  const start = utf8Encode(prefix);
  if (!mayList(permit, namespace, start, successorOfPrefix(start))) {
    throw forbidden(permit, "list", forWhole("prefix", namespace), namespace);
  }
  // A grant that covers the prefix as a key covers every key that begins with it.
  if (withValues && !mayUseKey(permit, "read", namespace, prefix)) {
    throw forbidden(permit, "read", forWhole("prefix", namespace), namespace);
  }
}

/** The usage sums up all keys, so a prefix is not enough. @throws Refusal */
export function authorizeUsage(permit: Permit, namespace: string): void {
  if (mayReadUsage(permit, namespace)) return;
  const where = `for all keys of the namespace "${namespace.slice(0, 63)}"`;
  throw forbidden(permit, "metrics`, or both `read` and `list", where, namespace);
}

function forWhole(what: "range" | "prefix", namespace: string): string {
  return `for the whole ${what} in the namespace "${namespace.slice(0, 63)}" (use the token's prefix)`;
}

/** Validates the key and checks the right to it. @throws Refusal */
export function allowKey(permit: Permit, right: KeyRight, namespace: string, key: string): void {
  const fault = checkKeyText(key);
  if (fault !== null) throw isKeyTooLong(key) ? keyTooLong() : invalid(fault);
  if (mayUseKey(permit, right, namespace, key)) return;
  throw forbidden(
    permit,
    right,
    `for this key of the namespace "${namespace.slice(0, 63)}"`,
    namespace,
  );
}

/** @throws Refusal unless the permit has one of the rights for some key of the namespace. */
export function demandNamespace(
  permit: Permit,
  namespace: string,
  rights: readonly KeyRight[],
): void {
  if (mayEnter(permit, namespace, rights)) return;
  throw forbidden(
    permit,
    rights.join("` or `"),
    `in the namespace "${namespace.slice(0, 63)}"`,
    namespace,
  );
}

/**
 * A permit names namespaces, and the name may have passed to another one while the request waited, or before this node
 * has heard of it. @throws Refusal unless the grants that name this namespace are for it.
 */
export function confirmNamespace(
  { grants, nextNamespaceId = 0 }: Permit,
  { id, name }: NamespaceEntry,
  document: LayoutDocument,
): void {
  if (grants === null) return;
  for (const grant of grants) {
    if (grant.namespace !== name) continue;
    if (id < (grant.firstId ?? 0)) {
      throw notReady(
        `The token is for a newer namespace "${name}" than this node knows. Nothing was done; retry, or use another node`,
      );
    }
    if (id >= nextNamespaceId && hasEnded(document, grant))
      throw notReady(`The namespace "${name}" was deleted and recreated. Nothing was done; retry`);
  }
}

/** `where` completes the sentence "does not allow `read` ...". */
export function forbidden(
  { id, ended }: Permit,
  right: string,
  where: string,
  namespace?: string,
): Refusal {
  const hasLost = ended?.some((grant) => grant.namespace === namespace) === true;
  const advice = hasLost
    ? "its grant ended when a namespace of that name was deleted. `gyre token create` makes another token, and `gyre token reinstate` renews the grant"
    : "`gyre token list` shows what it allows";
  return new Refusal(
    "forbidden",
    `The token gyre_${id}_... does not allow \`${right}\` ${where}: ${advice}`,
  );
}

export function keyTooLong(): Refusal {
  return new Refusal("key_too_long", `The key is longer than ${KEY_BYTES_MAX} bytes of UTF-8`);
}
