/** The keys and folders that are ticked in the tree. No choice of a selection covers another. */
import type { ListedKey } from "./folder-scan.ts";
import { counted } from "./format.ts";

export type Choice =
  | { readonly isFolder: true; readonly name: string }
  | { readonly isFolder: false; readonly name: string; readonly key: ListedKey };

export const isSameChoice = (a: Choice, b: Choice): boolean =>
  a.name === b.name && a.isFolder === b.isFolder;

export const covers = (outer: Choice, inner: Choice): boolean =>
  outer.isFolder ? inner.name.startsWith(outer.name) : isSameChoice(outer, inner);

/** "2 folders, 1 key". */
export function countText(rows: readonly { readonly isFolder: boolean }[]): string {
  const folders = rows.filter(({ isFolder }) => isFolder).length;
  const keys = rows.length - folders;
  const parts = [folders > 0 && counted(folders, "folder"), keys > 0 && counted(keys, "key")];
  return parts.filter(Boolean).join(", ");
}
