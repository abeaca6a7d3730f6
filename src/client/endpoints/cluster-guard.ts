/**
 * Keeps a client to one cluster: the first that responds, until all of its endpoints have shown one other.
 * Requests name it, so that a node of another cluster refuses them unexecuted.
 */

import type { HttpResponse } from "../contract/http.ts";
import { CLUSTER } from "../contract/wire.ts";
import { jsonOf } from "../transport/failures.ts";
import { type ClusterGuard, isWrite, type Outgoing } from "../transport/request.ts";
import { type Scope, sharedWith } from "../transport/scope.ts";

interface Known {
  cluster?: string;
  /** The cluster that each endpoint has shown last. */
  readonly shown: Record<string, string>;
}

const known = sharedWith<Known>("clusters");

/** REQUIRES: `urls` are the configured endpoints, as results of `parseEndpoint`. */
export function clusterGuard(scope: Scope, urls: readonly string[]): ClusterGuard {
  const key = urls.toSorted().join(" ");
  const state = (): Known => known(scope, key, () => ({ shown: {} }));
  return {
    expected: () => state().cluster ?? "any",
    refusalFor(response: HttpResponse, request: Outgoing): HttpResponse | undefined {
      const { endpoint, headers, hidesHeaders } = response;
      const cluster = headers.get(CLUSTER);
      if (cluster === null) return undefined;
      const now = state();
      const { shown } = now;
      shown[endpoint] = cluster;
      if (!now.cluster || urls.every((url) => shown[url] === cluster)) now.cluster = cluster;
      if (cluster === now.cluster) return undefined;
      const all = urls.map((url) => `${url} (${shown[url] ?? "unknown"})`).join(", ");
      const problem = {
        type: "/docs#other_cluster",
        code: "other_cluster",
        detail: `${endpoint} is in cluster ${cluster}, want ${now.cluster}. Endpoints: ${all}`,
        // A browser's request names no cluster, nor does a first one. Sent on, it could be executed twice in that one.
        indeterminate: isWrite(request) && jsonOf(response)["code"] !== "other_cluster",
      };
      const body = new TextEncoder().encode(JSON.stringify(problem));
      return { status: 503, headers, body, endpoint, hidesHeaders };
    },
  };
}
