/** Records what each node has committed, and checks acks and dropped hints against that (checkers/custody.ts). */
import { equalDots } from "../../src/core/records/context.ts";
import type { PeerRequest, PeerResponse } from "../../src/env/transport.ts";
import { decodeHintNote } from "../../src/replication/replica/hint-note.ts";
import {
  acksIn,
  judgeCountedAcks,
  judgeDroppedHint,
  judgeDroppedOrphanedRow,
  judgeLeavingAcks,
  type LeavingAck,
} from "./checkers/custody.ts";
import type { Mint } from "./checkers/dot-reuse.ts";
import { judgeMachinesOfWrite } from "./checkers/machines.ts";
import type { Report } from "./checkers/report.ts";
import type { Op } from "./history.ts";
import { isHintSideTable, OWN_ROWS } from "./holdings.ts";
import type { KeyState } from "./key-state.ts";
import type { Ledger } from "./ledger.ts";
import { generationMeta, type SimNode } from "./sim-node.ts";

const MESSAGES = /\/messages$/;

/** A node's database lost data or was replaced, so its generation changed. */
interface Change {
  readonly atMs: number;
  /** The generation until then. */
  readonly before: number;
}

interface Ack extends LeavingAck {
  readonly owner: number;
  readonly to: number;
}

export class Custodian {
  readonly #ledger: Ledger;
  readonly #nodes: readonly SimNode[];
  readonly #report: Report;
  readonly #nowMs: () => number;
  readonly #generations = new Map<number, number>();
  /** By node, oldest first. */
  readonly #changes = new Map<number, Change[]>();
  /** Acks sent after a node's first generation change. Before that it can have reported only one generation. */
  readonly #acks: Ack[] = [];

  constructor(
    ledger: Ledger,
    nodes: readonly SimNode[],
    { report, nowMs }: { readonly report: Report; readonly nowMs: () => number },
  ) {
    this.#ledger = ledger;
    this.#nodes = nodes;
    this.#report = report;
    this.#nowMs = nowMs;
    ledger.startOf = (node) => nodes[node]?.incarnation ?? 0;
    ledger.sideRowsOf = (node) => nodes[node]?.disk.sideRows() ?? [];
    ledger.generationsAt = (node, key) => this.#generationsAt(node, key);
    ledger.onCommitted.push((node, key, context, sideTable, note, generations) => {
      const needed = isHintSideTable(sideTable) ? decodeHintNote(note).needed : 0;
      key.holdings.push({ node, sideTable, context, generations, needed });
    });
    ledger.onHintDropped = (node, row) => judgeDroppedHint(ledger, report, node, row);
    ledger.onRowDropped = (node, row) => judgeDroppedOrphanedRow(ledger, report, node, row);
    ledger.onNoted = (node, name) => this.#noted(node, name);
  }

  /** Called when `owner` sends a response to `to`. */
  leaves(owner: number, to: number, request: PeerRequest, response: PeerResponse): void {
    if (response.status !== 200 || !MESSAGES.test(request.path)) return;
    // Otherwise a row is either durable or was never written. The final state shows the latter.
    const isOpen = this.#ledger.hasUndurable(owner);
    const hasChanged = this.#changes.has(owner);
    if (!isOpen && !hasChanged) return;
    const acks = acksIn(this.#ledger, request.body, response.body);
    if (isOpen) judgeLeavingAcks(this.#report, owner, acks);
    if (!hasChanged) return;
    for (const ack of acks) if (ack.sideTable === OWN_ROWS) this.#acks.push({ ...ack, owner, to });
  }

  acknowledged(
    op: Op,
    key: KeyState,
    response: { readonly acks: number; readonly fallbacks: number },
  ): void {
    judgeCountedAcks(this.#report, op, key, response, (owner, mint) =>
      this.#namedBy(owner, mint, op, key),
    );
    judgeMachinesOfWrite(this.#report, this.#nodes, key, op);
  }

  /** Returns Infinity if the generation is unknown. */
  #namedBy(owner: number, { dot, node: coordinator }: Mint, op: Op, key: KeyState): number {
    const changes = this.#changes.get(owner);
    // It is unknown which of several attempts the owner acknowledged, or when a coordinator counted itself.
    if (changes === undefined || op.repeats > 0 || owner === coordinator) {
      return Number.POSITIVE_INFINITY;
    }
    const at = key.owners.indexOf(owner);
    const named = this.#acks
      .filter((ack) => ack.owner === owner && ack.to === coordinator && ack.key === key)
      .filter(({ dots }) => dots.some((other) => equalDots(other, dot)))
      .map(({ generations }) => generations[at] ?? 0);
    if (named.length > 0) return Math.max(...named);
    // No ack was recorded, so the owner responded before its first change since the write began.
    return changes.find(({ atMs }) => atMs >= op.startMs)?.before ?? Number.POSITIVE_INFINITY;
  }

  #noted(node: number, name: string): void {
    const one = this.#nodes[node];
    if (one === undefined || name !== generationMeta(one)) return;
    const before = this.#generations.get(node);
    this.#generations.set(node, Math.max(before ?? 0, one.generationOf(one)));
    if (before === undefined) return;
    const changes = this.#changes.get(node) ?? [];
    changes.push({ atMs: this.#nowMs(), before });
    this.#changes.set(node, changes);
  }

  #generationsAt(node: number, key: KeyState): number[] {
    return key.owners.map((owner) => {
      const of = this.#nodes[owner];
      return of === undefined ? 0 : (this.#nodes[node]?.generationOf(of) ?? 0);
    });
  }
}
