/** This node's part in a rebalance: it copies the shards that it gains and hands over those that it loses. */

import { type MessageHandlers, PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import {
  type Obstacle,
  obstacle,
  type RebalanceWork,
  type RebalanceWorker,
} from "../../cluster/rebalance/work.ts";
import {
  COPY_BYTES_PER_SECOND,
  COPY_ROW_BYTES,
  SHARD_RESPONSES_MAX,
} from "../../core/base/limits.ts";
import { memberShare } from "../../core/base/member-share.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Worker } from "../../env/worker.ts";
import { QUARANTINE_SIDE_TABLE } from "../../storage/contract/side-tables.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import { checkedLayout, type Guard } from "../messages/declaration.ts";
import type { Needs, SyncHorizons } from "../replica/context.ts";
import { EarlierHints } from "../replica/earlier-hints.ts";
import { hintUsage } from "../replica/hint-rows.ts";
import { Throttle } from "../replica/throttle.ts";
import { handleHeldRows, MANY_HELD_ROWS } from "../transfer/held-rows.ts";
import { ROW_RUN } from "../transfer/row-run.ts";
import { runSource } from "../transfer/run-source.ts";
import { SHARD_ROWS } from "../transfer/shard-rows.ts";
import { shardPages } from "../transfer/shard-source.ts";
import type { TransferParts } from "../transfer/transfer-parts.ts";
import { Copier } from "./copier.ts";
import { OrphanedRows } from "./orphaned-rows.ts";

export interface ShardTransferOptions {
  readonly r: TransferParts["r"];
  readonly trees: Trees;
  /** Identifies the secret that keys the row digests. */
  readonly keyId: string;
  readonly isStopping: () => boolean;
  readonly syncHorizons: SyncHorizons;
  /** The members of the machine, among which the rate is divided. */
  readonly cores?: number | undefined;
  /** Default: COPY_BYTES_PER_SECOND. */
  readonly bytesPerSecond?: number | undefined;
}

export interface ShardTransfer {
  readonly worker: RebalanceWorker;
  readonly workers: readonly Worker[];
  /** False only if this node certainly has no orphaned rows. */
  readonly mayHaveOrphans: () => boolean;
  /** Hinted handoff reports its passes here. */
  readonly earlierHints: EarlierHints;
  handlers(guard: Guard): MessageHandlers;
}

export function createShardTransfer(options: ShardTransferOptions): ShardTransfer {
  const { r, trees, keyId, isStopping, syncHorizons } = options;
  let rate = options.bytesPerSecond ?? COPY_BYTES_PER_SECOND;
  const parts: TransferParts = {
    r,
    trees,
    keyId,
    isStopping,
    figures: { rowsSent: 0, rowsReceived: 0, bytesSent: 0, bytesReceived: 0 },
    bytesThrottle: new Throttle(r.env.clock, rate),
    // Even a tiny row has a fixed cost.
    rowsThrottle: new Throttle(r.env.clock, rate / COPY_ROW_BYTES),
  };
  const copier = new Copier(parts, syncHorizons);
  const orphanedRows = new OrphanedRows(parts);
  const earlierHints = new EarlierHints(r.store);
  const mayHaveOrphans = (): boolean => trees.state !== "built" || orphanedRows.rows > 0;
  const work = (): RebalanceWork => {
    const copying = copier.view();
    const layout = r.membership.layout();
    const isInRound = layout?.document.change?.round != null;
    const isAwaited = layout?.document.relabelling !== undefined && !isInRound && showsAllRows(r);
    const hasEarlierHints = isAwaited && !earlierHints.areDelivered(layout.moved);
    const isDelivered = isAwaited && !hasEarlierHints && !mayHaveOrphans();
    const held = hasEarlierHints ? [obstacle("hints")] : sideTableObstacles(r);
    const failures = isInRound ? copying.obstacles : [...orphanedRows.obstacles, ...held];
    return {
      ...copying,
      holdsNothing: holdsNothing(r),
      deliveredUnder: isDelivered ? layout.moved : 0,
      orphanedRows: orphanedRows.rows,
      rowsHeld: rowsHeld(r),
      obstacles: obstaclesOf(parts, failures),
    };
  };
  const setCopyRate = (bytesPerSecond: number): void => {
    rate = bytesPerSecond;
    const share = memberShare(bytesPerSecond, options.cores);
    parts.bytesThrottle.setRate(share);
    parts.rowsThrottle.setRate(share / COPY_ROW_BYTES);
    // An operator who asks for more than the default accepts slower requests.
    r.scheduler.urgency = Math.max(1, bytesPerSecond / COPY_BYTES_PER_SECOND);
  };
  setCopyRate(rate);

  return {
    worker: { work, copyRate: () => rate, setCopyRate },
    workers: [copier, orphanedRows],
    mayHaveOrphans,
    earlierHints,
    handlers: (guard) => [
      guard.serve(SHARD_ROWS, limited(parts, shardPages)),
      guard.serve(ROW_RUN, limited(parts, runSource())),
      guard.serve(MANY_HELD_ROWS, limited(parts, handleHeldRows)),
    ],
  };
}

/** True if there are no rows, hints or restored rows, including quarantined ones. */
function holdsNothing({ store }: Needs<"store">): boolean {
  return store.usage().rows === 0 && store.sideTableUsage().size === 0 && !store.isRestoring;
}

/** The rows of a restored or copied database may yet turn into hints. */
function showsAllRows({ may, store }: Needs<"may" | "store">): boolean {
  return may.showRows && !store.isRestoring;
}

function rowsHeld({ store }: Needs<"store">): number {
  return [...store.sideTableUsage().values()].reduce(
    (sum, { rows }) => sum + rows,
    store.usage().rows,
  );
}

/** The workers do nothing while this node may not use its rows, so their last `failures` are outdated then. */
function obstaclesOf(
  { r, bytesThrottle, rowsThrottle }: TransferParts,
  failures: readonly Obstacle[],
): readonly Obstacle[] {
  if (r.rebuild.any) return [obstacle("rebuilding")];
  if (!r.may.showRows) return [obstacle("copy-check")];
  if (failures.length > 0) return failures;
  return bytesThrottle.isThrottled || rowsThrottle.isThrottled ? [obstacle("rate-limit")] : [];
}

/** The reasons why a leaving node is not empty yet, apart from its orphaned rows. */
function sideTableObstacles({ store }: Needs<"store">): readonly Obstacle[] {
  if (store.isRestoring) return [obstacle("restoring")];
  if (store.usage().rows > 0) return [];
  if (hintUsage(store).count > 0) return [obstacle("hints")];
  const names = [...store.sideTableUsage().keys()];
  if (names.length === 0) return [];
  return [
    obstacle(names.every((name) => name === QUARANTINE_SIDE_TABLE) ? "quarantine" : "restoring"),
  ];
}

/** Refuses more than SHARD_RESPONSES_MAX requests at once. */
function limited<Request, Response>(
  parts: TransferParts,
  respond: (parts: TransferParts, request: Request, layout: ActiveLayout) => Promise<Response>,
): (request: Request) => Promise<Response> {
  let inFlight = 0;
  return async (request) => {
    if (inFlight >= SHARD_RESPONSES_MAX) {
      throw new PeerError("refused", "overloaded", "Too many concurrent shard requests");
    }
    inFlight++;
    try {
      return await respond(parts, request, checkedLayout(parts.r));
    } finally {
      inFlight--;
    }
  };
}
