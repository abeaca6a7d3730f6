/**
 * The receipts in the ballots that a majority of a key's owners has committed. They tell what became of a write whose
 * client got no result. A write can lack one and yet have taken effect: a full ledger evicts receipts within one round.
 */
import { ballotOf } from "../../../src/core/atomic/columns.ts";
import { decodeLedger, LANE_BYTES, POOL_NAMES } from "../../../src/core/atomic/ledger-codec.ts";
import { byteString, utf8Encode } from "../../../src/core/base/bytes.ts";
import { splitLedger } from "../../../src/core/intents/traces-codec.ts";
import { LEDGER_COLUMN, siblingIn } from "../../../src/core/records/atomic-columns.ts";
import type { CausalRecord } from "../../../src/core/records/version.ts";
import type { KeyState } from "../key-state.ts";
import type { AtomicOp } from "../kinds/kind-history.ts";
import { copiesOf } from "../ring/owner-sets.ts";
import { simCrypto } from "../sim-crypto.ts";
import { majority } from "../terms.ts";

export interface ChosenWrite {
  readonly revision: number;
  /** The true wall time at which a majority had it. */
  readonly atMs: number;
}

export class ChosenReceipts {
  /** By key and ballot: the nodes that have committed it. */
  readonly #voters = new Map<string, Set<number>>();
  /** By sequence and lane. */
  readonly #writes = new Map<string, ChosenWrite>();

  committed(node: number, key: KeyState, record: CausalRecord, atMs: number): void {
    const ledger = siblingIn(record, LEDGER_COLUMN)?.value;
    const name = `${key.name} ${ballotOf(record)}`;
    const voters = this.#voters.get(name) ?? new Set<number>();
    if (!(ledger instanceof Uint8Array) || ledger.length === 0 || voters.has(node)) return;
    this.#voters.set(name, voters.add(node));
    if (voters.size !== majority(copiesOf(key))) return;
    const pools = decodeLedger(splitLedger(ledger).receipts);
    for (const [lane, { sequence, effect }] of POOL_NAMES.flatMap((pool) => [
      ...pools[pool].receipts,
    ])) {
      const isChange = "revision" in effect && effect.status !== "precondition-failed";
      if (!isChange || this.#writes.has(`${sequence} ${lane}`)) continue;
      this.#writes.set(`${sequence} ${lane}`, { revision: effect.revision, atMs });
    }
  }

  /** The first change that the operation made. Undefined if none is known, or it has no idempotency key. */
  of({ retry }: AtomicOp): ChosenWrite | undefined {
    if (retry === undefined) return undefined;
    const lane = byteString(simCrypto.sha256(utf8Encode(retry.key))).slice(0, LANE_BYTES);
    return this.#writes.get(`${retry.sequence} ${lane}`);
  }
}
