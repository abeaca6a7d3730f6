import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { DiskFullError } from "../../env/disk.ts";
import { within } from "../../env/worker.ts";
import type { RecordMerge } from "../replica/context.ts";
import { stillOwns } from "../routing/still-owns.ts";
import { hasForeignValue, type Incoming, withOwnValues } from "./own-values.ts";

/**
 * Merges a peer's record into the local row, durably. False when its large values could not be fetched, or the key has
 * moved to other owners. @throws DiskFullError
 */
export async function mergeShown(r: RecordMerge, incoming: Incoming): Promise<boolean> {
  const { key, record } = incoming;
  const merge = async (own: CausalRecord): Promise<boolean> => {
    if (!stillOwns(r, key)) return false;
    await r.store.whenDurable(r.replica.merge(key, own).sequence);
    return true;
  };
  if (!hasForeignValue(record)) return await merge(record);
  try {
    return await withOwnValues(r, incoming, "transfer-values", merge);
  } catch (error) {
    if (!(error instanceof PeerError)) throw error;
    r.env.logger.debug("value-not-fetched", { error: error.message });
    return false;
  }
}

/** A peer's record with its large values fetched, and kept until it expires. Null when they cannot be fetched. */
export async function ownCopy(r: RecordMerge, incoming: Incoming): Promise<CausalRecord | null> {
  const { clock } = r.env;
  const copied = withOwnValues(r, incoming, "client", (own) => {
    r.underWay.keep(own, incoming.diesMs);
    return own;
  });
  try {
    // The local disk may hang while it stores the values.
    return (await within(clock, incoming.diesMs - clock.monotonicMs(), copied)) ?? null;
  } catch (error) {
    if (error instanceof PeerError || error instanceof DiskFullError) return null;
    throw error;
  }
}
