/** The sources of a node's `/metrics`, in the order of the response. */
import type { Cluster } from "../cluster/cluster.ts";
import type { PeerClient } from "../cluster/peers/peer-client.ts";
import type { MetricSource } from "../core/base/metrics.ts";
import { clusterVersionIn } from "../core/layout/cluster-version.ts";
import type { HttpsStatus } from "../env/https-status.ts";
import type { PeerTlsStatus } from "../env/peer-tls-status.ts";
import { antiEntropyMetrics } from "../replication/anti-entropy/anti-entropy-figures.ts";
import type { Service } from "../service/service.ts";
import type { Store } from "../storage/store.ts";
import type { FsyncTimes } from "./fsync-times.ts";
import { type Health, healthMetrics } from "./health-metrics.ts";
import type { DataPlane } from "./node-data-plane.ts";
import { diskMetrics, httpsMetrics, nodeMetrics, peerTlsMetrics } from "./node-metrics.ts";
import type { ReadMonitor } from "./read-monitor.ts";

interface Collector {
  readonly collect: MetricSource;
}

/** What exists before the store is opened. */
interface Monitors {
  readonly runtime: string;
  readonly fsyncs: FsyncTimes;
  readonly reads: ReadMonitor;
  readonly space: Collector;
  readonly process: Collector | undefined;
  readonly logged?: Collector;
  readonly tls?: PeerTlsStatus;
  readonly https?: HttpsStatus;
}

interface Parts {
  readonly cluster: Cluster;
  readonly store: Store;
  readonly client: PeerClient;
  readonly plane: DataPlane;
  readonly service: Service;
  readonly usage: Collector;
}

export function metricSources(
  monitors: Monitors,
  { cluster, store, client, plane, service, usage }: Parts,
  health: () => Pick<Health, "process" | "isReady" | "hasCrashed">,
): MetricSource[] {
  const { replication, reaping, antiEntropy, trees, rebalance } = plane;
  const { runtime } = monitors;
  const membership = (): Pick<Health, "clusterVersion" | "self" | "members"> => {
    const document = cluster.layout()?.document;
    const clusterVersion = document === undefined ? null : clusterVersionIn(document);
    return { clusterVersion, self: cluster.self, members: cluster.members() };
  };
  return [
    () => healthMetrics({ ...health(), ...membership(), runtime }),
    () => monitors.process?.collect() ?? [],
    () => monitors.logged?.collect() ?? [],
    nodeMetrics({ replication, store, client, clocks: cluster.clocks, rebalance, reaping }),
    () => diskMetrics(monitors.fsyncs, cluster.disk, monitors.reads.report),
    () => monitors.space.collect(),
    () => antiEntropyMetrics(antiEntropy.figures, trees),
    () => peerTlsMetrics(monitors.tls),
    () => httpsMetrics(monitors.https),
    () => plane.hub.collect(),
    () => plane.intentSweeper.collect(),
    () => service.admission.collect(),
    () => service.machine?.router.collect() ?? [],
    () => usage.collect(),
    () => cluster.lastBackup.collect(),
  ];
}
