/**
 * Wires the code that runs gets and puts. A coordinator has three such paths: for ordinary, single requests, for those
 * of cached keys while the disk is slow, and for the slices of batches. They are made of the same classes, and differ
 * in their context.
 */
import type { PeerChannel } from "../cluster/peers/wire/peer-channel.ts";
import { bulkContexts } from "./bulk/bulk-context.ts";
import type { SingleRequests } from "./bulk/single-requests.ts";
import { Reader } from "./get/reader.ts";
import { SharedReads } from "./get/shared-reads.ts";
import { PutPath } from "./put/put-path.ts";
import type { Replication } from "./replica/context.ts";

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

/**
 * A peer responds to a request when all its keys have been read. A key that is cached here is probably cached there
 * too, so it shares neither a message nor a request with the cold ones.
 */
export function cachedPath(r: Replication): RequestPath {
  const channel: PeerChannel = {
    send: (node, kind, fields, options) =>
      r.channel.send(node, kind, fields, { ...options, isCached: true }),
    sendTo: (...message) => r.channel.sendTo(...message),
  };
  return singlePath({ ...r, channel });
}

export function bulkPath(single: Replication, singles: SingleRequests): RequestPath {
  const { reading, writing } = bulkContexts(single, singles);
  const reader = new Reader(reading);
  return {
    r: writing,
    reader,
    gets: new SharedReads(reading, reader, "bulk"),
    putPath: new PutPath(writing, reader),
  };
}
