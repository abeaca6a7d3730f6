/** Identifies the store that a bulk command targets, so that it never resumes against a different one. */

import type { GyreClient } from "../../client/client.ts";
import { GyreConnectionError, GyreError } from "../../client/contract/errors.ts";
import { CliError } from "../platform/errors.ts";
import { isTransient } from "./backoff.ts";
import { getJson, jsonOf, sendGet } from "./connection.ts";
import type { NamespaceView } from "./views.ts";

/**
 * `/v1/cluster` tells the cluster's id only to a token with the `metrics` right. Another cluster refuses the token
 * itself, unless it was restored with the tokens of this one.
 */
const CLUSTER_UNKNOWN = "";

export interface BulkTarget {
  /** The cluster's id, or CLUSTER_UNKNOWN. */
  readonly cluster: string;
  readonly namespace: string;
  /** Changes when the namespace is deleted and recreated. */
  readonly namespaceId: number;
}

export interface FoundTarget {
  readonly target: BulkTarget;
  /** The namespace's `requestsPerSecondPerNode`. It may change, and so is no part of the target's identity. */
  readonly rateLimit: number | null;
  readonly hasTransactions: boolean;
}

/** @throws GyreError (no such namespace), GyreConnectionError or CliError. */
export async function findTarget(client: GyreClient, namespace: string): Promise<BulkTarget> {
  return (await findTargetAndLimit(client, namespace)).target;
}

/** @throws like findTarget. */
export async function findTargetAndLimit(
  client: GyreClient,
  namespace: string,
): Promise<FoundTarget> {
  const response = await sendGet(client, `/v1/namespaces/${encodeURIComponent(namespace)}`);
  const view = jsonOf<Partial<NamespaceView>>(response);
  const { id, requestsPerSecondPerNode: rateLimit = null, transactions } = view;
  if (typeof id !== "number") throw new CliError("The server did not report the namespace's id");
  const cluster = response.headers.get("gyre-cluster") ?? (await findCluster(client));
  const target = { cluster, namespace, namespaceId: id };
  return { target, rateLimit, hasTransactions: transactions === true };
}

/** @throws GyreError; GyreConnectionError, also while the node belongs to no cluster. */
export async function findCluster(client: GyreClient): Promise<string> {
  try {
    const response = await sendGet(client, "/v1/cluster");
    const { clusterId } = jsonOf<Record<string, unknown>>(response);
    if (typeof clusterId === "string") return clusterId;
    const cause = new Error("it has not joined a cluster yet");
    throw new GyreConnectionError(response.endpoint, { cause });
  } catch (error) {
    if (error instanceof GyreError && error.code === "forbidden") return CLUSTER_UNKNOWN;
    throw error;
  }
}

/** Passes if the kind cannot be read now: the store refuses each put to a counter too. @throws CliError */
export async function refuseCounters(client: GyreClient, namespace: string): Promise<void> {
  const target = `/v1/namespaces/${encodeURIComponent(namespace)}`;
  const found = await getJson<NamespaceView>(client, target).catch(() => null);
  if (found?.kind !== "counters") return;
  throw new CliError(
    `Cannot import into the namespace ${namespace}: it holds counters, which take only adds. Nothing was stored. ` +
      "Import into a plain or atomic namespace, or move counters with `gyre backup` and `gyre restore`",
  );
}

/** Describes the difference, such as `the namespace a, not b`. Null if there is none. */
export function differenceOf(before: BulkTarget, now: BulkTarget): string | null {
  if (before.namespace !== now.namespace)
    return `the namespace ${before.namespace}, not ${now.namespace}`;
  if (isOtherCluster(before.cluster, now.cluster))
    return `the cluster ${before.cluster}, not ${now.cluster}`;
  if (before.namespaceId !== now.namespaceId)
    return `a namespace ${before.namespace} that has since been deleted and recreated`;
  return null;
}

export function isOtherCluster(before: string, now: string): boolean {
  return before !== now && before !== CLUSTER_UNKNOWN && now !== CLUSTER_UNKNOWN;
}

export function isRetryable(error: unknown): error is GyreConnectionError | GyreError {
  return (
    error instanceof GyreConnectionError ||
    (error instanceof GyreError && isTransient(error.status))
  );
}
