/** Keeps HTTP caches from serving reads that must be current. Only namespaces with `maxAgeSeconds` are cached. */
import { isInNextJs } from "../contract/next-js.ts";

/** A client that has written more keys than this bypasses caches for all of them. */
const WRITTEN_KEYS_MAX = 1_000;

/**
 * The keys that a client has written. A cache drops only the very URL of a write, and keeps those of the same key with
 * other query options for a time that the client does not know.
 */
export class WrittenKeys {
  /** Null once there were too many. */
  #keys: Set<string> | null = new Set();

  add(namespace: string, key: string): void {
    if ((this.#keys?.add(`${namespace}/${key}`).size ?? 0) > WRITTEN_KEYS_MAX) this.#keys = null;
  }

  has(namespace: string, key: string): boolean {
    return this.#keys?.has(`${namespace}/${key}`) ?? true;
  }
}

let hasCacheModes: boolean | undefined;

/** The fetch options for a request. May add to `headers`. */
export function cacheOptions(isFresh: boolean | undefined, headers: Headers): object {
  // Without an option, Next.js would keep the value of the build forever. Only "no-store" prevents that and still lets
  // an enclosing "use cache" keep its result: `revalidate` would set that cache's lifetime to 0.
  if (isFresh || isInNextJs()) {
    hasCacheModes ??= acceptsCacheModes();
    if (hasCacheModes) {
      // This directive changes nothing. Without one, fetch would add no-cache, and so bypass a CDN too.
      if (!(isFresh || headers.has("cache-control"))) headers.set("cache-control", "max-stale=0");
      return { cache: "no-store" };
    }
    if (isFresh) headers.set("cache-control", "no-cache");
  }
  // Keeps pages current in a Next.js that was not recognized. Other runtimes ignore this.
  return { next: { revalidate: 0 } };
}

/** Workers with a compatibility date before November 2024 throw. */
function acceptsCacheModes(): boolean {
  try {
    return Boolean(new Request("http://localhost/", { cache: "no-store" }));
  } catch {
    return false;
  }
}
