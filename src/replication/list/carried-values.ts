/** Takes a key's value from the scans of a list, so that the key needs no get. */

import { equalBytes, isBytes } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { orNull } from "../../core/base/or-null.ts";
import { decodeRecord, valuesIntact } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { ScanRow } from "../messages/data-messages.ts";
import type { ListRequest } from "../replica/requests.ts";
import { type Cover, CoverTally } from "./list-cover.ts";

/**
 * The value of an atomic key is only known after a read of its register, and a counter's is a sum. A session must
 * learn which nodes hold what it has read, which only a get tells.
 */
export function mayCarryValues({ wantsValues, namespace, session }: ListRequest): boolean {
  return wantsValues === true && namespace.kind === undefined && session === null;
}

/** Chooses the nodes whose scans carry values: the first one that is asked of each quorum. */
export class ValueSenders {
  readonly #senders: CoverTally;

  /** @param kept earlier scans whose rows are still being merged. */
  constructor(cover: Cover, kept: readonly { node: NodeId; rows: readonly ScanRow[] }[]) {
    this.#senders = new CoverTally({ ...cover, needed: cover.needed.map(() => 1) });
    for (const { node, rows } of kept) if (rows.some(({ body }) => body)) this.#senders.add(node);
  }

  /** True if the node is needed, and then counts it as a sender. */
  choose(node: NodeId): boolean {
    if (!this.#senders.needs(node)) return false;
    this.#senders.add(node);
    return true;
  }

  delete(node: NodeId): void {
    this.#senders.delete(node);
  }
}

/**
 * The record of this head with its values, from the next row of one of the scans. Null if none has sent them, or they
 * are damaged: a get then finds them.
 */
export function carriedRecord(
  hasher: Hasher,
  head: Uint8Array,
  holders: readonly { readonly rows: readonly ScanRow[]; readonly consumed: number }[],
): CausalRecord | null {
  for (const { rows, consumed } of holders) {
    const { body, head: ownHead } = rows[consumed] as ScanRow;
    if (body === undefined || ownHead === null || !equalBytes(ownHead, head)) continue;
    const record = orNull(() => decodeRecord(head, body));
    const isInline = record?.siblings.every(({ value }) => isBytes(value)) === true;
    if (isInline && valuesIntact(hasher, record)) return record;
  }
  return null;
}
