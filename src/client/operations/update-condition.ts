/** Decides whether the write of an update is conditional, so that it cannot hide another client's update. */

import type { HttpResponse } from "../contract/http.ts";
import type { UpdateOptions } from "../contract/types.ts";
import { DEFAULT_CONSISTENCY } from "../contract/wire.ts";

export interface UpdateCondition {
  /** Added to the write. They replace those of the caller. */
  readonly fields: Pick<UpdateOptions, "ifMatch" | "ifNoneMatch">;
  /** After a 412 the update reads again. Otherwise the error goes to the caller. */
  readonly mayLose: boolean;
}

/**
 * @param etag of the value that was read; undefined if there is none.
 * @returns null if the write is never refused for another one, but becomes its sibling.
 */
export function conditionOf(
  options: UpdateOptions,
  read: HttpResponse,
  etag: string | undefined,
  isAtomic: boolean,
): UpdateCondition | null {
  const { ifUnchanged, ifMatch, ifNoneMatch } = options;
  const unchanged = etag === undefined ? { ifNoneMatch: "*" } : { ifMatch: etag };
  if (ifUnchanged) return { fields: unchanged, mayLose: true };
  const hasOwn = (ifMatch ?? ifNoneMatch) !== undefined;
  // The caller's own condition would fail again.
  const asGiven = { fields: {}, mayLose: !hasOwn };
  // On an atomic key the context is a condition.
  if (isAtomic) return asGiven;
  if (ifUnchanged === false || options.resolve || isWeak(options, read)) {
    return hasOwn ? asGiven : null;
  }
  // A condition such as `ifMatch: "*"` holds for many values, so two updates could both pass it.
  const isSharp = etag === undefined ? ifNoneMatch === "*" : ifMatch === etag;
  return !isSharp && holds(options, etag) ? { fields: unchanged, mayLose: true } : asGiven;
}

/** Whether the write is meant to succeed without another region. A condition would need a quorum. */
function isWeak({ consistency, w }: UpdateOptions, read: HttpResponse): boolean {
  if (w !== undefined) return w === 1;
  const level = consistency ?? read.headers.get(DEFAULT_CONSISTENCY);
  return level === "one" || level === "local-quorum";
}

/** Whether the caller's own conditions hold for the value that was read. */
function holds({ ifMatch, ifNoneMatch }: UpdateOptions, etag: string | undefined): boolean {
  const matches = (tags: string): boolean =>
    etag !== undefined && (tags === "*" || tags.includes(etag));
  if (ifMatch && !matches(ifMatch)) return false;
  return !ifNoneMatch || !matches(ifNoneMatch);
}
