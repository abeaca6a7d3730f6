/** A namespace that was closed for a restore at any time of a backup lacks keys, so the backup leaves it out. */
import type { Namespace } from "./backup-files.ts";
import type { Catalog } from "./backup-session.ts";

/** Whether it is closed at the end of the backup, or has been opened since its start. */
export function wasBeingRestored(
  { id }: Namespace,
  first: { readonly restores?: Catalog["restores"] },
  last: Catalog,
): boolean {
  return last.restoring?.[id] !== undefined || first.restores?.[id] !== last.restores?.[id];
}

/** For stderr. */
export function describeBeingRestored({ name }: Namespace): string {
  return `left out the namespace ${name}, which was being restored\n`;
}
