/** The kind of a namespace decides what its records mean, so it is part of the layout and fixed at creation. */
import { WINDOW_SECONDS_MAX } from "../base/limits.ts";
import type { LayoutDocument, NamespaceEntry } from "./layout.ts";

export const KIND_NAMES = ["plain", "atomic", "counters"] as const;
export type KindName = (typeof KIND_NAMES)[number];

/** Empty for a plain namespace. Only `transactions` can be added later. */
export type NamespaceKind = Pick<NamespaceEntry, "kind" | "windowSeconds" | "transactions">;

/** Returns an error message, or null for a valid kind. */
export function checkKind({ kind, windowSeconds, transactions }: NamespaceKind): string | null {
  if (transactions === true && kind !== "atomic") return 'Only the kind "atomic" has transactions';
  if (kind !== "counters") {
    return windowSeconds === undefined ? null : 'Only the kind "counters" has windowSeconds';
  }
  if (windowSeconds === undefined) {
    return (
      "Counters need windowSeconds: they count within fixed windows of time. For a number that " +
      'never resets, use add in a namespace of the kind "atomic"'
    );
  }
  const isValid =
    Number.isInteger(windowSeconds) && windowSeconds >= 1 && windowSeconds <= WINDOW_SECONDS_MAX;
  return isValid ? null : `A window must be 1 to ${WINDOW_SECONDS_MAX} s, not ${windowSeconds}`;
}

/** Ignores `transactions`. */
export function isSameKind(a: NamespaceKind, b: NamespaceKind): boolean {
  return a.kind === b.kind && a.windowSeconds === b.windowSeconds;
}

/** `plain`, `atomic`, or `counters with a window of 60 s`. */
export function kindText({ kind, windowSeconds }: NamespaceKind): string {
  return kind === "counters" ? `counters with a window of ${windowSeconds} s` : (kind ?? "plain");
}

/** Why a namespace cannot get another kind or window, for its user. */
export function kindIsFixed(entry: NamespaceEntry): string {
  return (
    `The kind of namespace ${entry.name} is fixed: ${kindText(entry)}. ` +
    "For another kind or window, create a new namespace"
  );
}

/** Whether any namespace is not plain. */
export function hasKinds({ namespaces }: Pick<LayoutDocument, "namespaces">): boolean {
  return namespaces.some(({ kind }) => kind !== undefined);
}
