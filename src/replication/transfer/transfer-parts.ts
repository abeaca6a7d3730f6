import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import type { Needs, RecordMerge } from "../replica/context.ts";
import type { Throttle } from "../replica/throttle.ts";

/** Rows and bytes that a transfer has sent and received. The bytes are estimates. */
export interface TransferFigures {
  rowsSent: number;
  rowsReceived: number;
  bytesSent: number;
  bytesReceived: number;
}

/** What a transfer of rows needs. Anti-entropy and rebalancing each have their own, with their own rate limits. */
export interface TransferParts {
  readonly r: RecordMerge &
    Needs<"adoptRefusal" | "may" | "newShards" | "rebuild" | "region" | "runRows" | "scheduler"> &
    Needs<"peerTimes">;
  readonly trees: Trees;
  /** Identifies the secret that keys the row digests. Nodes with different secrets cannot compare trees. */
  readonly keyId: string;
  readonly figures: TransferFigures;
  readonly bytesThrottle: Throttle;
  readonly rowsThrottle: Throttle;
  readonly isStopping: () => boolean;
}

/** @throws PeerError refused `overloaded` */
export function refuseIfStopping({ isStopping }: Pick<TransferParts, "isStopping">): void {
  if (isStopping()) throw new PeerError("refused", "overloaded", "This node is stopping");
}
