/**
 * Checks acks and hints against what the disks have committed. A row must be durable before its ack is sent. A response
 * must not count more acks than there are such nodes, nor an ack from a database that another ack shows to be lost. A
 * hint may be dropped only when W owners have its contents.
 *
 * A violation loses a write only if other disks fail at the same time, which the fault atlas prevents. The final state
 * would not show it, so it is checked when it happens.
 */
import type { WireFields } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeRequest, decodeResponse } from "../../../src/cluster/peers/wire/peer-codec.ts";
import { covers } from "../../../src/core/records/context.ts";
import { decodeHead } from "../../../src/core/records/record-codec.ts";
import type { Dot } from "../../../src/core/records/version.ts";
import type { DiskRow, SideRow } from "../../../src/env/disk.ts";
import { decodeHintNote } from "../../../src/replication/replica/hint-note.ts";
import { MESSAGES } from "../../support/peer-messages.ts";
import type { Op } from "../history.ts";
import { heldAt, holdsAll, isHintSideTable, OWN_ROWS } from "../holdings.ts";
import type { KeyState } from "../key-state.ts";
import type { Ledger } from "../ledger.ts";
import { fewestNeeded, setsDuring, setsNow } from "../ring/owner-sets.ts";
import { majority, neededOf } from "../terms.ts";
import type { Mint } from "./dot-reuse.ts";
import type { Report } from "./report.ts";

/** An ack for a row or a hint: the dots that the node received, and the owner generations that it reports. */
export interface LeavingAck {
  readonly key: KeyState;
  /** `OWN_ROWS`, or the side table of the hint. */
  readonly sideTable: string;
  readonly dots: readonly Dot[];
  readonly generations: readonly number[];
}

/** Extracts the acks from a peer response. */
export function acksIn(ledger: Ledger, request: Uint8Array, response: Uint8Array): LeavingAck[] {
  const acks: LeavingAck[] = [];
  const { flat } = decodeRequest(request);
  const responses = decodeResponse(response, flat.length / 3);
  for (let at = 0; 3 * at < flat.length; at++) {
    const [isRefusal, said] = responses.slice(2 * at);
    const kind = flat[3 * at] as number;
    const fields = flat[3 * at + 2] as WireFields;
    if (isRefusal !== 0) continue;
    if (kind === MESSAGES.writeSlice.id)
      acks.push(...acksOfSlice(ledger, fields, said as WireFields));
    if (!isAck(kind, said as WireFields)) continue;
    const key = ledger.keys.get(fields[2] as string);
    if (key === undefined || key.namespace !== fields[1]) continue;
    const sideTable = kind === MESSAGES.hint.id ? `hint/${fields[5] as string}` : OWN_ROWS;
    const dots = decodeHead(fields[3] as Uint8Array).siblings.map(({ dot }) => dot);
    const [generations] = said as [readonly number[]];
    acks.push({ key, sideTable, dots, generations });
  }
  return acks;
}

/** One ack for each row that was not skipped. */
function acksOfSlice(ledger: Ledger, fields: WireFields, said: WireFields): LeavingAck[] {
  const flat = fields[2] as WireFields;
  const [ofAll, skipped] = said as [readonly number[], readonly number[]];
  const keys = Array.from({ length: flat.length / 3 }, (_, row) => {
    const key = ledger.keys.get(flat[3 * row] as string);
    return key?.namespace === fields[1] ? key : undefined;
  });
  // The generations are in the order of the owners at that time, which is known only if none has changed.
  const isKnown = keys.every((key) => key?.moves.length === 0);
  const owners = [...new Set(keys.flatMap((key) => key?.owners ?? []))];
  const generationOf = (owner: number): number =>
    isKnown ? (ofAll[owners.indexOf(owner)] ?? 0) : Math.max(...ofAll);
  return keys.flatMap((key, row) => {
    if (key === undefined || skipped.includes(row)) return [];
    const dots = decodeHead(flat[3 * row + 1] as Uint8Array).siblings.map(({ dot }) => dot);
    return [{ key, sideTable: OWN_ROWS, dots, generations: key.owners.map(generationOf) }];
  });
}

function isAck(kind: number, said: WireFields): boolean {
  if (kind === MESSAGES.held.id) return said[0] !== null;
  return kind === MESSAGES.write.id || kind === MESSAGES.hint.id;
}

/** Every ack that a node sends must refer to a row that it has committed. */
export function judgeLeavingAcks(report: Report, node: number, acks: readonly LeavingAck[]): void {
  for (const { key, sideTable, dots } of acks) {
    const held = heldAt(key, node, (other) => other === sideTable);
    for (const dot of dots) {
      if (holdsAll(held, [dot])) continue;
      const op = key.dots.of(dot)?.op;
      report("acks", `node ${node} acknowledged op ${op} of ${key.name} before its commit`);
    }
  }
}

/** The newest generation that the owner can have reported for itself when it acknowledged this dot. */
export type NamedGeneration = (owner: number, mint: Mint) => number;

/** Checks the ack counts in the response to a successful write. */
export function judgeCountedAcks(
  report: Report,
  op: Op,
  key: KeyState,
  response: { readonly acks: number; readonly fallbacks: number },
  named: NamedGeneration,
): void {
  const mints = key.mintsOf.get(op.id) ?? [];
  const owners = Math.max(0, ...mints.map((mint) => ackersOf(key, op, mint, named)));
  const others = new Set<number>();
  // A hint that records a smaller W than the write's would be dropped too early, so it does not count.
  const asked = fewestNeeded(key, op);
  for (const { node, sideTable, context, needed } of key.holdings) {
    if (!isHintSideTable(sideTable) || needed < asked) continue;
    if (mints.some(({ dot }) => covers(context, dot))) others.add(node);
  }
  if (response.acks <= owners && response.fallbacks <= others.size) return;
  report(
    "acks",
    `op ${op.id} of ${key.name} was acknowledged by ${response.acks} owners and ${response.fallbacks} fallbacks, but only ${owners} and ${others.size} can have done so`,
  );
}

/** The largest set of owners that all committed the dot, where none reports a newer database of another. */
function ackersOf(key: KeyState, op: Op, mint: Mint, named: NamedGeneration): number {
  // The generations in an ack refer to the owners at that time. If the owners change, count commits only.
  if (key.moves.length > 0) {
    const owners = new Set(setsDuring(key, op).flat());
    return [...owners].filter((owner) => holdsAll(heldAt(key, owner), [mint.dot])).length;
  }
  const ackers = key.owners.flatMap((owner, at) => {
    // The ack reports at least the generations that the owner knew when it first committed the write.
    const first = heldAt(key, owner).find(({ context }) => covers(context, mint.dot));
    return first === undefined ? [] : [{ at, known: first.generations, own: named(owner, mint) }];
  });
  let most = 0;
  for (let subset = 1; subset < 2 ** ackers.length; subset++) {
    const chosen = ackers.filter((_, at) => ((subset >> at) & 1) === 1);
    const newest = (at: number): number =>
      Math.max(...chosen.filter((one) => one.at !== at).map(({ known }) => known[at] ?? 0));
    if (chosen.every(({ at, own }) => own >= newest(at))) most = Math.max(most, chosen.length);
  }
  return most;
}

/** A fallback may delete a hint only when W owners have had its contents. */
export function judgeDroppedHint(ledger: Ledger, report: Report, node: number, row: SideRow): void {
  const key = ledger.keyOf(row);
  if (key === undefined || !isHintSideTable(row.sideTable)) return;
  const dots = decodeHead(row.head).siblings.map(({ dot }) => dot);
  const { needed } = decodeHintNote(row.note);
  for (const set of setsNow(key, node)) {
    const having = set.filter((owner) => holdsAll(heldAt(key, owner), dots));
    const least = Math.min(needed, set.length);
    if (having.length >= least) continue;
    report(
      "custody",
      `node ${node} dropped its hint of ${key.name} for ${row.sideTable}: ${having.length} owners have had it, its write asked for ${least}`,
    );
  }
}

/** A node may delete an orphaned row only when a majority of each owner set has had it. */
export function judgeDroppedOrphanedRow(
  ledger: Ledger,
  report: Report,
  node: number,
  row: DiskRow,
): void {
  const key = ledger.keyOf(row);
  if (key === undefined || ledger.rotten.has(`${node}/${key.name}`)) return;
  const sets = setsNow(key, node);
  if (key.moves.length === 0 || sets.some((set) => set.includes(node))) return;
  for (const { dot, writeQuorum } of decodeHead(row.head).siblings) {
    const mint = key.dots.of(dot);
    if (mint === undefined || key.forgotten.has(mint)) continue;
    const op = ledger.op(mint.op);
    // `consistency=all` meant all owners at the time of the write. There may be more now.
    const promised = Math.max(writeQuorum, fewestNeeded(key, op));
    for (const set of sets) {
      const having = set.filter((owner) => holdsAll(heldAt(key, owner), [dot]));
      const asked = op.status === "fail" ? 0 : Math.min(promised, neededOf(op.terms, set.length));
      const least = Math.max(majority(set.length), asked);
      if (having.length >= least) continue;
      report(
        "custody",
        `node ${node} drops op ${op.id} of ${key.name}, which it does not own any more: ${having.length} of ${set.length} owners have had it, ${least} must`,
      );
    }
  }
}
