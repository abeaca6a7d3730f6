/** Hands orphaned rows to one owner: asks which it lacks, pushes those, and asks again. */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { Obstacle } from "../../cluster/rebalance/work.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { REQUEST_TIMEOUT_DEFAULT_MS, REQUEST_TIMEOUT_MAX_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Ask } from "../messages/read-whole.ts";
import { exchangeRecords, type Peer } from "./exchange-records.ts";
import { askLacking, MANY_HELD_ROWS, type RowHead } from "./held-rows.ts";
import { peerObstacle } from "./peer-obstacle.ts";
import type { TransferParts } from "./transfer-parts.ts";

interface Given<Row> {
  /** The rows that the owner has not confirmed. It holds all others durably. */
  readonly unconfirmed: ReadonlySet<Row>;
  /** False if a failed request ended the exchange early. */
  readonly isComplete: boolean;
  /** The last request that failed. */
  readonly failure: Obstacle | null;
}

/** @throws DiskFullError */
export async function giveRows<Row extends RowHead>(
  parts: TransferParts,
  layout: ActiveLayout,
  owner: NodeId,
  rows: readonly Row[],
): Promise<Given<Row>> {
  let failure: Obstacle | null = null;
  // Taken from the requests, because `exchangeRecords` does not report that the owner's disk is full.
  const peer = peerOf(parts, layout, owner, (error) => {
    failure = peerObstacle(owner, error);
  });
  let unconfirmed = rows;
  try {
    unconfirmed = await askLacking(peer, rows);
    if (unconfirmed.length > 0) {
      const keys = unconfirmed.map(({ key }) => key);
      await exchangeRecords(parts, peer, [], keys);
      unconfirmed = await askLacking(peer, unconfirmed);
    }
    return { unconfirmed: new Set(unconfirmed), isComplete: true, failure };
  } catch (error) {
    if (!(error instanceof PeerError)) throw error;
    if (error.code === "stale_layout") parts.r.adoptRefusal(error.detail);
    return { unconfirmed: new Set(unconfirmed), isComplete: false, failure };
  }
}

function peerOf(
  { r, keyId }: TransferParts,
  layout: ActiveLayout,
  node: NodeId,
  onFailure: (error: PeerError) => void,
): Peer {
  const ask: Ask = async (kind, fields) => {
    // Only a transfer of values gets the long timeout, because a lost request delays all other rows.
    const isCheck = kind === MANY_HELD_ROWS;
    const timeoutMs = isCheck ? REQUEST_TIMEOUT_DEFAULT_MS : REQUEST_TIMEOUT_MAX_MS;
    try {
      return await r.channel.send(node, kind, fields, { timeoutMs, queue: "direct" });
    } catch (error) {
      if (error instanceof PeerError) onFailure(error);
      throw error;
    }
  };
  return { node, ask, head: { layoutVersion: layout.version, keyId } };
}
