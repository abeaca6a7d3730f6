/** The kinds of request that the scale benchmark measures. */
import { VALUE } from "../bulk/batches.ts";
import { KEYS_PER_USER, keyOf, prefixOf, type ScaleCluster } from "./cluster.ts";

export interface Kind {
  readonly title: string;
  readonly method: "GET" | "PUT";
  /** The path of request number `n`. */
  readonly path: (n: number) => string;
  /** The keys that a list must return. Absent for other requests. */
  readonly keys?: number;
}

export const LONG_LIST: Kind = {
  title: "list of 1,000",
  method: "GET",
  path: () => "/v1/keys/plain?limit=1000",
  keys: 1_000,
};

export const PARTITION_LIST: Kind = {
  title: "list of 10 within a partition key",
  method: "GET",
  path: (n) => `/v1/keys/partitioned?prefix=${prefixOf(n)}`,
  keys: KEYS_PER_USER,
};

export const KINDS: readonly Kind[] = [
  { title: "get", method: "GET", path: (n) => `/v1/kv/plain/${keyOf(n)}` },
  // Puts have a prefix that the lists do not reach, so that those read the same rows as a release's.
  { title: "put", method: "PUT", path: (n) => `/v1/kv/plain/written-${keyOf(n)}` },
  LONG_LIST,
  {
    title: "list of 10 by prefix",
    method: "GET",
    path: (n) => `/v1/keys/plain?prefix=${prefixOf(n)}`,
    keys: KEYS_PER_USER,
  },
  PARTITION_LIST,
];

/** Sends request number `n`. Returns what was wrong with the response, or null. */
export async function attempt(
  cluster: ScaleCluster,
  kind: Kind,
  n: number,
): Promise<string | null> {
  const { method, path, keys } = kind;
  const body = method === "PUT" ? VALUE : null;
  const response = await fetch(cluster.url(n, path(n)), { method, body });
  const text = await response.text();
  if (!response.ok) return `${response.status} ${text}`;
  if (keys === undefined) return null;
  const listed = (JSON.parse(text) as { keys: unknown[] }).keys.length;
  return listed === keys ? null : `${listed} keys instead of ${keys}`;
}

/** @throws Error if the request fails, because its cost would mean nothing. */
export async function send(cluster: ScaleCluster, kind: Kind, n: number): Promise<void> {
  const fault = await attempt(cluster, kind, n);
  if (fault === null) return;
  throw new Error(`A ${kind.title} on ${cluster.servers.length} nodes failed: ${fault}`);
}
