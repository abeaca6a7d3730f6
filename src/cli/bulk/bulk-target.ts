/** Identifies the store that a bulk command targets, so that it never resumes against a different one. */
import type { GyreClient } from "../../client/client.ts";
import { GyreConnectionError, GyreError } from "../../client/errors.ts";
import { isTransient } from "../kit/backoff.ts";
import { getJson } from "../kit/connection.ts";
import { CliError, EXIT } from "../kit/errors.ts";

export interface BulkTarget {
  /** The cluster's id. */
  readonly cluster: string;
  readonly namespace: string;
  /** Changes when the namespace is deleted and recreated. */
  readonly namespaceId: number;
}

/** @throws GyreError (no such namespace), GyreConnectionError or CliError. */
export async function findTarget(client: GyreClient, namespace: string): Promise<BulkTarget> {
  const { id } = await getJson<Record<string, unknown>>(
    client,
    `/v1/namespaces/${encodeURIComponent(namespace)}`,
  );
  const { clusterId } = await getJson<Record<string, unknown>>(client, "/v1/cluster");
  if (typeof id === "number" && typeof clusterId === "string")
    return { cluster: clusterId, namespace, namespaceId: id };
  throw new CliError("The server did not report its cluster id: try again shortly", {
    exitCode: EXIT.notReached,
  });
}

/** Passes if the kind cannot be read now: the store refuses each put to a counter too. @throws CliError */
export async function refuseCounters(client: GyreClient, namespace: string): Promise<void> {
  const target = `/v1/namespaces/${encodeURIComponent(namespace)}`;
  const found = await getJson<{ readonly kind?: string }>(client, target).catch(() => null);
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
  if (before.cluster !== now.cluster) return `the cluster ${before.cluster}, not ${now.cluster}`;
  if (before.namespaceId !== now.namespaceId)
    return `a namespace ${before.namespace} that has since been deleted and recreated`;
  return null;
}

export function isRetryable(error: unknown): error is GyreConnectionError | GyreError {
  return (
    error instanceof GyreConnectionError ||
    (error instanceof GyreError && isTransient(error.status))
  );
}
