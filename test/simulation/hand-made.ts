/**
 * Hand-written histories for testing the checkers. No node runs: a test writes rows to disks and supplies responses.
 */

import { utf8Encode } from "../../src/core/base/bytes.ts";
import type { Hasher } from "../../src/core/base/hasher.ts";
import { actorIdFromBytes } from "../../src/core/base/ids.ts";
import { EMPTY_RECORD, mergeRecords, putSibling } from "../../src/core/records/record.ts";
import { encodeBody, encodeHead } from "../../src/core/records/record-codec.ts";
import type { CausalRecord, Context, Dot } from "../../src/core/records/version.ts";
import type { DiskRow } from "../../src/env/disk.ts";
import { Calls } from "./calls.ts";
import { drawOptions } from "./draw-options.ts";
import { type Condition, type Op, valueText } from "./history.ts";
import type { KeyState } from "./key-state.ts";
import { observedDisk } from "./observed-disk.ts";
import type { SimOptions } from "./options.ts";
import type { SimDiskHandle } from "./sim-disk.ts";
import { defaultTerms, type Terms } from "./terms.ts";
import { World } from "./world.ts";

/** Three owners, on nodes 0 to 2 of any world. */
const OWNERS = [0, 1, 2];

export class HandMade {
  readonly world: World;
  readonly key: KeyState;
  readonly #calls: Calls;
  readonly #disks: readonly SimDiskHandle[];
  #sequence = 0;

  constructor(hasher: Hasher, options: Partial<SimOptions> = {}) {
    const drawn = { ...drawOptions(1), ...options };
    const workload = { ...drawn.workload, expiring: 0 };
    const freeing = { keptMs: 0, ttlMaxMs: 1 };
    this.world = new World({ ...drawn, namespace: null, workload, freeing }, hasher, false);
    this.#calls = new Calls(this.world);
    this.key = this.world.ledger.addKey("key-0", { name: "default", isStrict: false });
    this.key.owners = OWNERS;
    this.#disks = this.world.nodes.map((node) =>
      observedDisk(node.disk.open(), this.world.ledger.observerFor(node.index), () => undefined),
    );
  }

  /** The checkers that reported a violation, each once. */
  get verdicts(): string[] {
    return [...new Set(this.world.violations.map((violation) => violation.checker))];
  }

  begin(
    kind: Op["kind"],
    options: { seen?: readonly Op[]; terms?: Terms; condition?: Condition } = {},
  ): Op {
    const { seen, terms = defaultTerms(OWNERS.length, true), condition = "none" } = options;
    return this.#calls.begin({
      kind,
      key: this.key,
      node: 0,
      terms,
      condition,
      seen: seen === undefined ? null : new Set(seen.map((op) => op.id)),
    });
  }

  /** The record that a coordinator holding `held` makes for the write. `context` is the client's. */
  record(op: Op, dot: Dot, held: CausalRecord | null, context: Context | null): CausalRecord {
    const value = utf8Encode(valueText(op.id, 0));
    return putSibling(held, context, {
      dot,
      stamp: op.id + 1,
      deleted: false,
      value,
      valueBytes: value.length,
      valueHash: { hi: 0, lo: op.id },
      contentType: "text/plain",
      metadata: "",
      expiresAtMs: 0,
      writeQuorum: 2,
      sloppy: false,
      idempotencyKey: "",
      bodyDigest: "",
    });
  }

  /** Stores a record at a node. `minted` is the dot that this node minted, or null for a replica write. */
  store(node: number, record: CausalRecord, minted: Dot | null = null, isCommitted = true): void {
    const disk = this.#disks[node] as SimDiskHandle;
    disk.begin();
    disk.put(this.#rowOf(record, minted));
    if (isCommitted) disk.commit();
  }

  /** Rolls back the node's open transaction, as a full disk would. */
  rollBack(node: number): void {
    (this.#disks[node] as SimDiskHandle).rollback();
  }

  /** Stores a hint for `owner` at `node`. */
  keep(node: number, owner: number, record: CausalRecord, note: Uint8Array): void {
    const disk = this.#disks[node] as SimDiskHandle;
    disk.begin();
    const sideTable = `hint/${this.world.node(owner).id}`;
    disk.putSideRow({ ...this.#rowOf(record, null), sideTable, note });
    disk.commit();
  }

  #rowOf(record: CausalRecord, minted: Dot | null): DiskRow {
    this.#sequence++;
    return {
      namespace: 1,
      key: this.key.bytes,
      position: 0,
      sequence: this.#sequence,
      minted,
      head: encodeHead(record),
      headSum: new Uint8Array(8),
      body: encodeBody(record),
    };
  }

  /** A put that these owners store and acknowledge. The first one coordinates. */
  put(
    dot: Dot,
    owners: readonly number[],
    options: { held?: CausalRecord; seen?: readonly Op[]; context?: Context } = {},
  ): { readonly op: Op; readonly record: CausalRecord } {
    const op = this.begin("put", options.seen === undefined ? {} : { seen: options.seen });
    const record = this.record(op, dot, options.held ?? null, options.context ?? null);
    const [first, ...others] = owners;
    this.store(first as number, record, dot);
    for (const owner of others) this.store(owner, mergeRecords(record, EMPTY_RECORD));
    this.acknowledge(op, owners.length);
    return { op, record };
  }

  acknowledge(op: Op, acks: number): void {
    op.acks = acks;
    this.#calls.close(op, "ok", 204, acks);
    this.key.acked.push(op);
    if (acks >= 2) this.key.strong.push(op);
  }

  refuse(op: Op): void {
    this.#calls.close(op, "fail", 412, 0);
  }
}

/** Dots of three coordinators. */
export function dotOf(node: number, counter: number, epoch = 1): Dot {
  return { actor: actorIdFromBytes(new Uint8Array(16).fill(node + 1)), epoch, counter };
}
