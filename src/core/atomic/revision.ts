/** Revisions: the fencing tokens of atomic keys, and the source of their ETags. */

/**
 * The revision of a change. The ballot keeps revisions rising after the key's row was reaped, even if the clock was set
 * back: a new term lies above the shard's reap horizon.
 */
export function nextRevision(last: number, nowMs: number, ballot: number): number {
  return Math.max(last + 1, Math.floor(nowMs) * 1000, ballot);
}

/** A strong, quoted ETag. A dot cannot serve, because an unchanged value gets a new one with every ballot. */
export function etagOfRevision(revision: number): string {
  return `"${revision}"`;
}

/** NaN for a tag that names no revision. */
export function revisionOfEtag(etag: string): number {
  const revision = Number(etag.slice(1, -1));
  return etagOfRevision(revision) === etag ? revision : Number.NaN;
}
