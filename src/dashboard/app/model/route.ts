/** The page's address. It is in the fragment, so it works under any mount path and needs no route on the server. */

/** The choices for the tree. Each character of one ends a folder's name. */
export const DELIMITERS = ["/:", "/", ":", ".", "-", "_", "|", "#", ""] as const;

export interface Route {
  readonly view?: "data" | "cluster" | "usage" | "tokens" | undefined;
  readonly namespace?: string | undefined;
  readonly prefix?: string | undefined;
  readonly key?: string | undefined;
  readonly split?: string | undefined;
}

export function parseRoute(hash: string): Route {
  const [, view, namespace, search] = /^#\/(\w+)(?:\/([^?]*))?(?:\?(.*))?$/s.exec(hash) ?? [];
  const query = new URLSearchParams(search);
  return {
    view: (["data", "cluster", "usage", "tokens"] as const).find((name) => name === view),
    namespace: namespace || undefined,
    prefix: query.get("prefix") || undefined,
    key: query.get("key") || undefined,
    split: DELIMITERS.find((each) => each === query.get("split")),
  };
}

export function hashOf({ view = "data", namespace, prefix, key, split }: Route): string {
  const query = new URLSearchParams({
    ...(prefix && { prefix }),
    ...(split !== undefined && split !== DELIMITERS[0] && { split }),
    ...(key && { key }),
  });
  const search = String(query).replace(/%2F|%3A/g, decodeURIComponent);
  return `#/${view}${namespace ? `/${namespace}` : ""}${search && `?${search}`}`;
}
