/**
 * Next.js replaces `fetch`, `Date` and `crypto.getRandomValues` to find out what a page depends on. With Cache
 * Components, a prerender fails if it reads the time or random bytes. A write needs both for its id, which never shows
 * in a page, and its `fetch` already makes Next.js leave it to a request. So ids use what Next.js does not replace
 * (docs/internals/client.md#nextjs).
 */

/** Set by Next.js when it replaces `fetch`. Unlike the marks on the function, it survives a further wrapper. */
const PATCHED = Symbol.for("next-patch");

/** Ask at each use: a module can be loaded before Next.js replaces `fetch`. */
export function isInNextJs(): boolean {
  return PATCHED in globalThis;
}

/** Whole ms since 1970. In Next.js it misses steps of the system's clock, which the issue clock corrects. */
export function untrackedNowMs(): number {
  return isInNextJs() ? Math.floor(performance.timeOrigin + performance.now()) : Date.now();
}

export function untrackedRandomBytes(length: number): Uint8Array {
  const original = isInNextJs() && Object.getPrototypeOf(crypto).getRandomValues;
  return (original || crypto.getRandomValues).call(crypto, new Uint8Array(length));
}
