/**
 * When an owner reaps a row or compacts its context, no value that the row had replaced may remain on any disk or in
 * flight. Such a value would come back as if it were new. Each such commit is checked against all disks, long before a
 * client could see the value again. Every later write is checked too.
 */

import { MESSAGES_PATH } from "../../../src/cluster/peers/auth/peer-auth.ts";
import { equalBytes } from "../../../src/core/base/bytes.ts";
import { GRACE_DEFAULT_MS, MESSAGE_LIFE_MS } from "../../../src/core/base/limits.ts";
import { covers, descends, equalDots } from "../../../src/core/records/context.ts";
import { decodeRecord } from "../../../src/core/records/record-codec.ts";
import type { CausalRecord, Dot } from "../../../src/core/records/version.ts";
import type { DiskRow, SideRow } from "../../../src/env/disk.ts";
import type { PeerRequest, PeerResponse } from "../../../src/env/transport.ts";
import {
  QUARANTINE_SIDE_TABLE,
  RESTORED_SIDE_TABLE,
} from "../../../src/storage/contract/side-tables.ts";
import { OWN_ROWS } from "../holdings.ts";
import type { KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import type { DiskObserver } from "../observed-disk.ts";
import type { SimOptions } from "../options.ts";
import { ownsNow } from "../ring/owner-sets.ts";
import type { SimNode } from "../sim-node.ts";
import { acksIn, type LeavingAck } from "./custody.ts";
import type { Mint } from "./dot-reuse.ts";
import { type Asked, isOneWriteDone, objectionsTo, overruled } from "./reap-responses.ts";
import type { Report } from "./report.ts";

/** A value deleted from a disk may still be in a read response, and then in the message that results from it. */
const LIVES_OF_A_COPY = 2;
/** One message lifetime, plus a margin for slow clocks and for the commit. */
const OLDEST_LIVES = 1.05;

type Row = DiskRow | SideRow;

/** The message lifetime if nodes can reap in this world, or null. A long wait outlasts even the default grace period. */
export function reapingLifeMs({ reaping, late }: SimOptions): number | null {
  if (reaping !== null) return reaping.messageLifeMs;
  const waitsMs = (late?.pauseMs ?? 0) + (late?.idleMs ?? 0);
  return waitsMs >= GRACE_DEFAULT_MS ? MESSAGE_LIFE_MS : null;
}

export interface ReapBookParts {
  readonly ledger: Ledger;
  readonly nodes: readonly SimNode[];
  readonly nowMs: () => number;
  /** The message lifetime D. Null in worlds without reaping. */
  readonly lifeMs: number | null;
  readonly report: Report;
}

interface Before {
  readonly before: CausalRecord;
  /** A process that has a corrupt row cached can still reap it. Any other process finds it unreadable. */
  readonly wasRotten: boolean;
}

/** A row or context entries that a node's open transaction removes. */
interface Loss extends Before {
  readonly key: KeyState;
  /** Null if the row is deleted. */
  readonly after: CausalRecord | null;
}

export class ReapBook {
  readonly #parts: ReapBookParts;
  /** When a disk last ceased to hold the sibling. */
  readonly #leftMs = new Map<Mint, number>();
  /** When the record that had replaced the sibling was reaped. */
  readonly #buriedMs = new Map<Mint, number>();
  /** By `node/key`: when the node last committed the row. */
  readonly #changedMs = new Map<string, number>();
  /** By `siblingId`: when the sibling was last added to the row. */
  readonly #enteredMs = new Map<string, number>();
  /** By `node/key`: the record last written, which shows what a corrupt row held. */
  readonly #written = new Map<string, CausalRecord>();

  constructor(parts: ReapBookParts) {
    this.#parts = parts;
  }

  /** Wraps the ledger's observer. Each process gets its own, so a crash discards its uncommitted changes. */
  observerFor(node: number): DiskObserver {
    const { ledger, lifeMs } = this.#parts;
    const inner = ledger.observerFor(node);
    if (lifeMs === null) return inner;
    let losses: Loss[] = [];
    let copyIds: string[] = [];
    const changed = (row: DiskRow, old: Before | null, after: CausalRecord | null): void => {
      const key = ledger.keyOf(row);
      if (key === undefined) return;
      if (after !== null) {
        this.#written.set(`${node}/${key.name}`, after);
        copyIds.push(`${node}/${key.name}`);
      }
      if (old === null) return;
      this.#left(row, old.before, after);
      if (after !== null && descends(after.context, old.before.context)) return;
      // Deleting an orphaned row is not reaping. custody.ts checks it.
      if (after === null && key.moves.length > 0 && !ownsNow(key, node)) return;
      losses.push({ key, ...old, after });
    };
    return {
      wrote: (row, old) => {
        const known = this.#before(node, old);
        inner.wrote(row, old);
        const record = decodeRecord(row.head, row.body);
        this.#stored(node, row, record);
        this.#entered(node, row, known?.before ?? null, record);
        changed(row, known, record);
      },
      wroteSideRow: (row, old) => {
        inner.wroteSideRow(row, old);
        const record = decodeRecord(row.head, row.body);
        this.#stored(node, row, record);
        const before = old === undefined ? null : decodeRecord(old.head, old.body);
        this.#entered(node, row, before, record);
        if (before !== null) this.#left(row, before, record);
      },
      deleted: (row) => {
        const known = this.#before(node, row);
        inner.deleted(row);
        changed(row, known, null);
      },
      deletedSideRow: (row) => {
        inner.deletedSideRow(row);
        this.#left(row, decodeRecord(row.head, row.body), null);
      },
      noted: (name) => inner.noted(name),
      committed: (isDurable) => {
        inner.committed(isDurable);
        for (const loss of losses) this.#forgot(node, loss);
        for (const copyId of copyIds) this.#changedMs.set(copyId, this.#parts.nowMs());
        losses = [];
        copyIds = [];
      },
      rolledBack: () => {
        inner.rolledBack();
        losses = [];
        copyIds = [];
      },
    };
  }

  /**
   * Returns the check for the response to a peer request. A message older than D must be refused, because it may carry
   * the last copy of a reaped value. A member must not agree to a reap that its disk contradicts.
   */
  take(index: number, request: PeerRequest, ageMs: number): (response: PeerResponse) => void {
    const { lifeMs, report, nodes, ledger } = this.#parts;
    const node = nodes[index];
    if (lifeMs === null || node === undefined || request.path !== MESSAGES_PATH) {
      return () => undefined;
    }
    const asked: Asked = {
      node,
      keys: ledger.keys,
      lifeMs,
      isRotten: (key) => ledger.rotten.has(`${index}/${key.name}`),
      quietMs: (key) => this.#parts.nowMs() - (this.#changedMs.get(`${index}/${key.name}`) ?? 0),
    };
    const objections = objectionsTo(asked, request.body);
    const takenMs = this.#parts.nowMs();
    return ({ status, body }) => {
      if (status !== 200) return;
      if (ageMs > lifeMs) {
        report("reaping", `node ${index} accepts a message that is ${Math.floor(ageMs)} ms old`);
      }
      // Its large values are fetched before a record is merged.
      const oldestMs = takenMs - ageMs + OLDEST_LIVES * lifeMs;
      if (this.#parts.nowMs() > oldestMs && isOneWriteDone(request.body, body)) {
        // The response also waits for the fsync, so look at when the row was written.
        const mergedMs = this.#mergedMs(index, acksIn(ledger, request.body, body));
        const oldMs = Math.floor(ageMs + mergedMs - takenMs);
        if (mergedMs > oldestMs) {
          report("reaping", `node ${index} merges a record that is ${oldMs} ms old`);
        }
      }
      const standing = objections.filter(({ forMs }) => this.#parts.nowMs() - takenMs < forMs);
      for (const { key, why } of overruled(standing, request.body, body)) {
        report("reaping", `node ${index} agrees that ${key} may be reaped, but it ${why}`);
      }
    };
  }

  /** When the last of the acknowledged siblings entered its row or hint. */
  #mergedMs(node: number, acks: readonly LeavingAck[]): number {
    const times = acks.flatMap(({ key, sideTable, dots }) =>
      dots.map((dot) => this.#enteredMs.get(siblingId(node, sideTable, key, dot)) ?? 0),
    );
    return Math.max(0, ...times);
  }

  #entered(node: number, row: Row, before: CausalRecord | null, after: CausalRecord): void {
    const key = this.#parts.ledger.keyOf(row);
    if (key === undefined) return;
    const sideTable = "sideTable" in row ? row.sideTable : OWN_ROWS;
    for (const { dot } of after.siblings) {
      if (before?.siblings.some((old) => equalDots(old.dot, dot))) continue;
      this.#enteredMs.set(siblingId(node, sideTable, key, dot), this.#parts.nowMs());
    }
  }

  #isRotten(node: number, row: Row): boolean {
    const { ledger } = this.#parts;
    const key = ledger.keyOf(row);
    if (key === undefined) return false;
    return ledger.rotten.has(`${node}/${key.name}`) || ledger.lacksValue(node, row);
  }

  #before(node: number, row: DiskRow | undefined): Before | null {
    if (row === undefined) return null;
    if (!this.#isRotten(node, row)) {
      return { before: decodeRecord(row.head, row.body), wasRotten: false };
    }
    const key = this.#parts.ledger.keyOf(row);
    const before = this.#written.get(`${node}/${key?.name}`);
    return before === undefined ? null : { before, wasRotten: true };
  }

  #left(row: Row, before: CausalRecord, after: CausalRecord | null): void {
    const key = this.#parts.ledger.keyOf(row);
    if (key === undefined) return;
    for (const { dot } of before.siblings) {
      const mint = key.dots.of(dot);
      if (mint === undefined || isHeldIn(after, mint)) continue;
      this.#leftMs.set(mint, this.#parts.nowMs());
    }
  }

  #stored(node: number, row: Row, record: CausalRecord): void {
    const key = this.#parts.ledger.keyOf(row);
    if (this.#buriedMs.size === 0 || key === undefined || isRestored(row)) return;
    for (const { dot } of record.siblings) {
      const mint = key.dots.of(dot);
      const atMs = mint === undefined ? undefined : this.#buriedMs.get(mint);
      if (mint === undefined || atMs === undefined) continue;
      this.#parts.report(
        "resurrected",
        `node ${node} stores op ${mint.op} of ${key.name}; its replacement was reaped at ${atMs}`,
      );
    }
  }

  /** Checks a committed reap or context compaction. */
  #forgot(node: number, { key, before, after, wasRotten }: Loss): void {
    const gone = key.dots.covered(before.context).filter((mint) => !isCovered(after, mint));
    const replaced = gone.filter((mint) => !isHeldIn(before, mint));
    const isAlive = before.siblings.some((one) =>
      after === null
        ? !one.deleted && one.expiresAtMs === 0
        : // The compacted context must still cover all siblings.
          !covers(after.context, one.dot),
    );
    if (wasRotten) {
      // A corrupt row counts as reaped if reaping it was safe. Otherwise it is a loss, which other checkers cover.
      const isProven = replaced.every((mint) => this.#holder(key, mint) === undefined);
      if (!isAlive && isProven) for (const mint of gone) key.forgotten.add(mint);
      return;
    }
    if (isAlive) {
      this.#parts.report("reaping", `node ${node} reaps a live value of ${key.name}`);
    }
    for (const mint of gone) key.forgotten.add(mint);
    for (const mint of replaced) {
      this.#judge(node, key, mint);
      this.#buriedMs.set(mint, this.#parts.nowMs());
    }
  }

  #judge(node: number, key: KeyState, mint: Mint): void {
    const what = `node ${node} reaps the record that replaced op ${mint.op} of ${key.name}`;
    const holder = this.#holder(key, mint);
    if (holder !== undefined) {
      this.#parts.report("reaping", `${what}, but node ${holder.index} still holds that op`);
    }
    const leftMs = this.#leftMs.get(mint);
    const { lifeMs, nowMs } = this.#parts;
    if (leftMs === undefined || lifeMs === null) return;
    const agoMs = nowMs() - leftMs;
    if (agoMs >= LIVES_OF_A_COPY * lifeMs) return;
    this.#parts.report(
      "reaping",
      `${what}, but a disk held that op ${Math.floor(agoMs)} ms ago, so it may be in flight`,
    );
  }

  #holder(key: KeyState, mint: Mint): SimNode | undefined {
    return this.#parts.nodes.find((one) => this.#holds(one, key, mint));
  }

  /** Rows on a rolled-back machine do not count as copies. They are set apart once the rollback is detected. */
  #holds(node: SimNode, key: KeyState, mint: Mint): boolean {
    if (node.isSetBack) return false;
    const row = node.rowOf(key);
    if (row !== undefined && !this.#isRotten(node.index, row) && holdsDot(row, mint)) return true;
    return node.disk.sideRows().some((side) => isOf(side, key) && holdsDot(side, mint));
  }
}

/** Restored rows are checked against the reap horizons before they are merged. */
function isRestored(row: Row): boolean {
  return (
    "sideTable" in row &&
    (row.sideTable === RESTORED_SIDE_TABLE || row.sideTable === QUARANTINE_SIDE_TABLE)
  );
}

function isOf(side: SideRow, key: KeyState): boolean {
  return !isRestored(side) && side.namespace === key.namespace && equalBytes(side.key, key.bytes);
}

function holdsDot(row: Row, mint: Mint): boolean {
  return isHeldIn(decodeRecord(row.head, row.body), mint);
}

function isHeldIn(record: CausalRecord | null, { dot }: Mint): boolean {
  return record?.siblings.some((one) => equalDots(one.dot, dot)) === true;
}

function isCovered(record: CausalRecord | null, { dot }: Mint): boolean {
  return record !== null && covers(record.context, dot);
}

function siblingId(node: number, sideTable: string, key: KeyState, dot: Dot): string {
  return `${node}/${sideTable}/${key.name}/${dot.actor}/${dot.epoch}/${dot.counter}`;
}
