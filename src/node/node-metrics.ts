/** The figures of one node, as `/metrics` shows them. */

import type { DiskReport, ReadsReport } from "../cluster/members/member-report.ts";
import type { PeerClient } from "../cluster/peers/peer-client.ts";
import type { RebalanceWork, RebalanceWorker } from "../cluster/rebalance/work.ts";
import type { ClockMonitor } from "../cluster/time/clock-monitor.ts";
import {
  counter,
  countMetrics,
  gauge,
  type Metric,
  type MetricSource,
} from "../core/base/metrics.ts";
import type { HttpsStatus } from "../env/https-status.ts";
import type { PeerTlsStatus } from "../env/peer-tls-status.ts";
import type { Replication } from "../replication/replica/context.ts";
import { hintUsage } from "../replication/replica/hint-rows.ts";
import { COUNTED, type Counters } from "../replication/replica/metrics.ts";
import type { RebuildState } from "../replication/replica/rebuild-state.ts";
import type { Store } from "../storage/store.ts";
import type { FsyncTimes } from "./fsync-times.ts";

export function nodeMetrics(parts: {
  readonly replication: Pick<
    Replication,
    "counters" | "gaps" | "membership" | "rebuild" | "scheduler"
  >;
  readonly store: Store;
  readonly client: PeerClient;
  readonly clocks: ClockMonitor;
  readonly rebalance: Pick<RebalanceWorker, "work">;
  readonly reaping: { readonly reaper: Readonly<{ backlogMs: number; isBehind: boolean }> };
}): MetricSource {
  const { reaper } = parts.reaping;
  return () => [
    ...clockMetrics(parts.clocks),
    ...countMetrics(COUNTED, {
      ...parts.replication.counters,
      diskFull: refusedWrites(parts.replication.counters, parts.store),
    }),
    ...rebuildMetrics(parts.replication.rebuild),
    gauge(
      "restore_gaps",
      "Shards that no restored backup held, or that an outdated database cannot rebuild. Reads of their keys fail.",
      parts.replication.gaps.shards.size +
        parts.replication.rebuild.outdated.gaps(parts.replication.membership.layout()).size,
    ),
    gauge("reap_backlog_seconds", "How long due rows wait to be reaped.", reaper.backlogMs / 1000),
    gauge("reaping_behind", "1 while that backlog is too long.", reaper.isBehind ? 1 : 0),
    ...storeMetrics(parts.store),
    ...rebalanceMetrics(parts.rebalance.work()),
    gauge(
      "transfer_thread_share",
      "Share of the event loop that urgent background work keeps however many requests wait.",
      parts.replication.scheduler.urgentShare,
    ),
    gauge(
      "transfer_yielding",
      "1 while urgent background work gets only that share, because the node has clients and waits for a core.",
      parts.replication.scheduler.isYielding ? 1 : 0,
    ),
    ...Array.from(parts.replication.scheduler.spentMs, ([worker, ms]) => ({
      ...counter("background_seconds", "Time of background work on the event loop.", ms / 1000),
      labels: { worker },
    })),
    ...parts.client.metrics(),
  ];
}

/** Rows are counted where a request fails, and large values where their file does. */
export function refusedWrites({ diskFull }: Counters, store: Store): number {
  return diskFull + store.counters.valuesRefused;
}

/** None without TLS, so that an alert on the expiry does not fire there. */
export function peerTlsMetrics(tls: PeerTlsStatus | undefined): Metric[] {
  if (tls === undefined) return [];
  return [
    gauge(
      "peer_certificate_expiry_timestamp_seconds",
      "When the first certificate in this node's chain expires, its authorities included.",
      tls.expiresAtMs / 1000,
    ),
    gauge(
      "peer_certificate_refused",
      "1 while the certificate files on disk are unusable. The node uses the previous ones, and would not start again.",
      tls.isReloadRefused ? 1 : 0,
    ),
    counter("peer_tls_failures", "Failed TLS handshakes with peers.", tls.failedHandshakes),
  ];
}

export function httpsMetrics(https: HttpsStatus | undefined): Metric[] {
  if (https === undefined) return [];
  return [
    gauge(
      "https_certificate_expiry_timestamp_seconds",
      "When the certificate that this node shows to HTTPS clients expires.",
      https.expiresAtMs / 1000,
    ),
    gauge(
      "https_certificate_refused",
      "1 while the HTTPS certificate files on disk are unusable. The node uses the previous ones.",
      https.isReloadRefused ? 1 : 0,
    ),
  ];
}

export function diskMetrics(
  fsyncs: FsyncTimes,
  { isSlow }: DiskReport,
  reads?: ReadsReport,
): Metric[] {
  return [
    fsyncs.histogram(),
    gauge("read_bound", "1 while requests keep waiting for reads.", reads?.isReadBound ? 1 : 0),
    gauge(
      "disk_is_slow",
      "1 while this node's fsyncs are far slower than its peers', or very slow by themselves.",
      isSlow ? 1 : 0,
    ),
  ];
}

function rebalanceMetrics({ shardsToCopy, shardsCopied, orphanedRows }: RebalanceWork): Metric[] {
  return [
    gauge(
      "units_to_copy",
      "Shards that this node has yet to copy in the running rebalance.",
      shardsToCopy - shardsCopied,
    ),
    gauge("left_over_rows", "Orphaned rows: their shards have moved away.", orphanedRows),
  ];
}

function rebuildMetrics(rebuild: RebuildState): Metric[] {
  return [
    gauge(
      "in_doubt",
      "1 while this node is rebuilding: it may lack acknowledged writes and does not count in reads.",
      rebuild.any ? 1 : 0,
    ),
    gauge("rows_in_doubt", "Single rows that are being rebuilt.", rebuild.rows.length),
  ];
}

function clockMetrics(clocks: ClockMonitor): Metric[] {
  return [
    gauge(
      "clock_offset_milliseconds",
      "Median of the peers' wall clocks minus this node's; 0 while no peer has responded.",
      Math.round(clocks.offsetMs() ?? 0),
    ),
    gauge(
      "clock_is_off",
      "1 while this node's clock is more than 5 s from the median of its peers'.",
      clocks.isOff ? 1 : 0,
    ),
    counter("clock_jumps", "Jumps of this node's wall clock by more than 5 s.", clocks.jumps),
    counter(
      "future_stamps",
      "Writes whose timestamp was more than 60 s ahead of this node's time.",
      clocks.futureStamps,
    ),
  ];
}

function storeMetrics(store: Store): Metric[] {
  const { keys, rows, bytes } = store.usage();
  const hints = hintUsage(store);
  const figures = store.counters;
  return [
    gauge("keys", "Keys on this node's disk that hold a value, expired ones included.", keys),
    gauge("rows", "Rows on this node's disk: keys, and tombstones of deleted ones.", rows),
    gauge("stored_bytes", "Bytes of records on this node's disk.", bytes),
    gauge("hints", "Hints kept here for unreachable members.", hints.count),
    gauge("hint_bytes", "Bytes of the hints kept here.", hints.bytes),
    counter("cache_hits", "Reads served from the cache.", figures.cacheHits),
    counter("cache_misses", "Reads that went to the disk.", figures.cacheMisses),
    gauge("cache_records", "Records in the cache, decoded or as bytes.", figures.cachedRecords),
    gauge("cache_bytes", "Bytes of records in memory, estimated.", figures.cachedBytes),
    counter("read_wait_seconds", "Time that reads held the event loop.", figures.readWaitMs / 1000),
    counter("read_ahead_pages", "Database pages read in the background.", figures.readAheadPages),
    counter("read_ahead_seconds", "Summed time of background reads.", figures.readAheadMs / 1000),
    counter(
      "read_ahead_late",
      "Operations whose rows were not read in time.",
      figures.readAheadLate,
    ),
    counter("read_ahead_hung", "Background reads given up as hung.", figures.readAheadHung),
    gauge(
      "reading_ahead",
      "1 while slow reads keep read-ahead on.",
      Number(figures.isReadingAhead),
    ),
    counter("commits", "Transactions made durable.", figures.commits),
    counter(
      "background_checkpoints",
      "Checkpoints on another thread.",
      figures.backgroundCheckpoints,
    ),
    counter("commit_milliseconds", "Time spent in commits.", figures.commitMs),
    counter("rolled_back_turns", "Commits rolled back on a full disk.", figures.rollbacks),
    counter("rows_written", "Rows written.", figures.rowsWritten),
    counter("written_bytes", "Bytes of records written.", figures.bytesWritten),
  ];
}
