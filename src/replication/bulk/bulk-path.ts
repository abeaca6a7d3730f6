/**
 * The path of operations in slices. They follow the rules of single requests, with the same code and messages, but
 * travel in lanes of their own and give peers the time that a whole slice takes.
 */

import type { PeerLag } from "../../cluster/peers/lanes/peer-lag.ts";
import type { PeerChannel } from "../../cluster/peers/wire/peer-channel.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { FALLBACK_AFTER_MIN_MS, SLICE_FALLBACK_AFTER_MIN_MS } from "../../core/base/limits.ts";
import { Reader } from "../get/reader.ts";
import { SharedReads } from "../get/shared-reads.ts";
import { PutPath } from "../put/put-path.ts";
import type { Replication } from "../replica/context.ts";
import { LaggingPeers } from "./lagging-peers.ts";
import type { SingleRequests } from "./single-requests.ts";

/** What runs the gets and puts of one kind of traffic. */
export interface RequestPath {
  /** For writes. */
  readonly r: Replication;
  readonly reader: Reader;
  /** Runs the gets of clients. */
  readonly gets: Pick<SharedReads, "get">;
  readonly putPath: PutPath;
}

export function singlePath(r: Replication): RequestPath {
  const reader = new Reader(r);
  return { r, reader, gets: new SharedReads(r, reader, "single"), putPath: new PutPath(r, reader) };
}

export function bulkPath(single: Replication, singles: SingleRequests): RequestPath {
  const lagging = new LaggingPeers(single, (node) => singles.ask(node));
  const channel = bulkChannel(single.channel, lagging);
  const shared = {
    ...single,
    channel,
    lag: sliceLag(single),
    isLagging: (node: NodeId) => lagging.has(node),
  };
  const patience = (leastMs: number) => (node: NodeId, leftMs: number) =>
    Math.min(leastMs + single.sliceMs(node), Math.max(0, leftMs) / 2);
  // A hedged read only costs a read, but a fallback costs a hint and its handoff, so writes wait longer.
  const reading = {
    ...shared,
    patienceMs: patience(FALLBACK_AFTER_MIN_MS),
    // No spare reads: their budget is a small part of one slice.
    usualMs: () => 0,
  };
  const reader = new Reader(reading);
  const r = {
    ...shared,
    patienceMs: patience(SLICE_FALLBACK_AFTER_MIN_MS),
    // The latency of single requests says nothing about slices.
    patienceMaxMs: () => Number.POSITIVE_INFINITY,
  };
  return {
    r,
    reader,
    gets: new SharedReads(reading, reader, "bulk"),
    putPath: new PutPath(r, reader),
  };
}

/** A peer that is busy with slices is late with single requests too. */
function sliceLag({ lag, sliceOverdueMs }: Replication): PeerLag {
  const overdueMs = (node: NodeId): number => FALLBACK_AFTER_MIN_MS + sliceOverdueMs(node);
  return {
    waitedMs: (node) => lag.waitedMs(node),
    overdueMs,
    isOverdue: (node) => lag.waitedMs(node) > Math.max(overdueMs(node), lag.overdueMs(node)),
  };
}

function bulkChannel(channel: PeerChannel, lagging: LaggingPeers): PeerChannel {
  return {
    send: (node, kind, fields, { timeoutMs, lane, group }) => {
      lagging.track(node);
      return channel.send(node, kind, fields, { timeoutMs, lane, group, isBulk: true });
    },
    sendTo: (...message) => channel.sendTo(...message),
  };
}
