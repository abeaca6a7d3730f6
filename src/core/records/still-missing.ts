/**
 * The condition that a key has no value, and has not been written or deleted since the get that found none.
 * `If-None-Match: *` does not notice a delete, so a cache would store a value that was invalidated while it was loaded.
 */

/** What a client sends as If-Match, with the context of its get. No value has this ETag. */
export const MISSING_ETAG = '"missing"';

/** Stands for the condition below the service and between nodes. Without quotes, it cannot come from a client. */
export const STILL_MISSING = "still-missing";

export function isStillMissing(
  ifMatch: { readonly any: true } | { readonly tags: readonly string[] } | null,
): boolean {
  return ifMatch !== null && "tags" in ifMatch && ifMatch.tags[0] === STILL_MISSING;
}
