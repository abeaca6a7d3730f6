/**
 * Settles the rows of a restored backup, which may come from this node or from a removed one. A restored row is neither
 * served nor merged until every other owner of its key has reported on it. It is then dropped, merged or quarantined
 * (core/records/restored.ts).
 *
 * The worker first moves all rows to a side table, in batches. It then makes passes over that table until it is empty.
 */

import { type MessageHandlers, PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { decideRestoredAtomic } from "../../core/atomic/restored.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import {
  REQUEST_TIMEOUT_DEFAULT_MS,
  RESTORED_BYTES_AT_ONCE,
  RESTORED_KEYS_AT_ONCE,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import { isAtomicRecord } from "../../core/records/atomic-columns.ts";
import { largeValueOf } from "../../core/records/large-value.ts";
import { mergeRecords } from "../../core/records/record.ts";
import {
  decideRestored,
  decideRestoredCounter,
  type OwnerReport,
} from "../../core/records/restored.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { Worker } from "../../env/worker.ts";
import type { SideRecord, SideRowFound } from "../../storage/contract/record-store.ts";
import { QUARANTINE_SIDE_TABLE, RESTORED_SIDE_TABLE } from "../../storage/contract/side-tables.ts";
import { ask } from "../messages/ask.ts";
import type { Guard } from "../messages/declaration.ts";
import type { Needs, RowJudge } from "../replica/context.ts";
import { hintFor, writeHint } from "../replica/hint-rows.ts";
import { committed } from "../replica/rows.ts";
import { routeOf } from "../routing/route.ts";
import type { Horizons } from "./horizons.ts";
import { RESTORED } from "./restored-messages.ts";

type Deps = RowJudge & Needs<"adoptRefusal" | "channel" | "lifeMs" | "rebuild" | "replica">;

const IDLE_MS = 1_000;
/** The pause before retrying rows that still wait for an owner. */
const RETRY_MS = 1_000;

export function restoredHandlers(r: Deps, horizons: Horizons, guard: Guard): MessageHandlers {
  return [
    guard.serve(RESTORED, ({ layoutVersion: asked, keys }) => {
      const layout = r.membership.layout();
      // A node that is still moving its own restored rows does not know what it holds.
      if (layout?.version !== asked || !r.may.reportRestored || !r.may.showRows) {
        throw new PeerError("refused", "not_ready", `Cannot report rows under layout ${asked}`);
      }
      return committed(r, () => keys.map((key) => ownReport(r, layout, horizons, key)));
    }),
  ];
}

/** This node's report on a key, or null if it has none yet. REQUIRES: it is sent only once what it read is durable. */
function ownReport(
  r: Deps,
  layout: ActiveLayout,
  horizons: Horizons,
  key: Key,
): OwnerReport | null {
  const route = routeOf(layout, key);
  const stored = r.replica.read(key);
  // Start recovering the row now: the requester is waiting for it, and the key may never be read otherwise.
  if (stored.state === "unknown") r.rebuild.noteUnreadable(key);
  const isLost = stored.state === "unknown" || !r.may.countForRow(key);
  if (isLost && !r.rebuild.hasAskedAll(key)) return null;
  let restored: CausalRecord | null = null;
  for (const found of r.store.sideRowsOf(key)) {
    if (found.sideTable === RESTORED_SIDE_TABLE && found.state === "record")
      restored = found.record;
  }
  return {
    record: stored.state === "record" ? stored.record : null,
    restored,
    horizon: route === undefined ? 0 : horizons.of(route.policy, route.partition),
  };
}

export class RestoredWorker implements Worker {
  readonly name = "restored";
  readonly #r: Deps;
  #cursor: PositionCursor | null = null;
  /** Sequences of rows that have failed one read. */
  readonly #unreadable = new Set<number>();
  /** The layout under which the current pass over the side table began. */
  #layout: ActiveLayout | null = null;
  /** Owners that were down during this pass. Their rows were skipped. */
  readonly #away = new Set<NodeId>();
  /** Rows that this pass left undecided although none of their owners was down. */
  #left = 0;

  constructor(r: Deps) {
    this.#r = r;
  }

  async step(): Promise<number> {
    const { store, scheduler } = this.#r;
    if (store.isRestoring) {
      const drain = (rows: number) => store.drainRestored(Math.min(rows, RESTORED_KEYS_AT_ONCE));
      const before = store.lastSequence();
      await scheduler.run("restore", drain);
      await store.whenDurable(store.lastSequence());
      // No row moves while too many commits wait for an fsync.
      return store.lastSequence() === before ? 1 : 0;
    }
    if (!store.sideTableUsage().has(RESTORED_SIDE_TABLE)) return IDLE_MS;
    const layout = this.#r.membership.layout();
    if (layout?.member(this.#r.self) === undefined) return RETRY_MS;
    if (this.#cursor === null && !this.#begin(layout)) return RETRY_MS;
    const rows = await scheduler.run("restore", (_, isOver) => this.#next(isOver), this.name);
    await this.#decide(layout, this.#withoutWaiting(layout, rows));
    return this.#cursor === null ? RETRY_MS : 0;
  }

  /**
   * Begins a pass. Returns false if all remaining rows wait for owners that are still down. An outage can last days,
   * and each useless pass would read every row, here and on its other owners.
   */
  #begin(layout: ActiveLayout): boolean {
    const onlyWaits = this.#layout === layout && this.#left === 0 && this.#away.size > 0;
    if (onlyWaits && [...this.#away].every((owner) => this.#isAway(owner))) return false;
    this.#layout = layout;
    this.#away.clear();
    this.#left = 0;
    return true;
  }

  #isAway(owner: NodeId): boolean {
    return this.#r.membership.liveness(owner) === "down";
  }

  /** Skips rows with an owner that is down. A request to that owner would time out and delay all other rows. */
  #withoutWaiting(layout: ActiveLayout, rows: readonly SideRecord[]): SideRecord[] {
    return rows.filter(({ key }) => {
      const away = othersOf(layout, key, this.#r.self).filter((owner) => this.#isAway(owner));
      for (const owner of away) this.#away.add(owner);
      return away.length === 0;
    });
  }

  /** The next readable rows of the side table, read one at a time because many large rows may not fit in memory. */
  #next(isOver: () => boolean): SideRecord[] {
    const readable: SideRecord[] = [];
    let bytes = 0;
    for (let i = 0; i < RESTORED_KEYS_AT_ONCE && bytes < RESTORED_BYTES_AT_ONCE; i++) {
      const { rows, next } = this.#r.store.scanSideTable(RESTORED_SIDE_TABLE, this.#cursor, 1);
      this.#cursor = next;
      if (next === null) break;
      for (const row of rows) {
        if (row.state !== "record") {
          this.#dropUnreadable(row);
          continue;
        }
        readable.push(row);
        for (const sibling of row.record.siblings) {
          if (largeValueOf(sibling) === null) bytes += sibling.valueBytes;
        }
      }
      if (isOver()) break;
    }
    return readable;
  }

  /**
   * Drops a row on its second failed read, since the first failure may be transient. Keeping a damaged row would leave
   * the node rebuilding forever.
   */
  #dropUnreadable({ key, sequence }: SideRowFound): void {
    if (!this.#r.store.mayCommit || !this.#unreadable.delete(sequence)) {
      this.#unreadable.add(sequence);
      this.#left++;
      return;
    }
    this.#r.env.logger.error("restored-row-unreadable", {
      namespace: key.namespace,
      advice: "the disk is damaged: if no other owner has the key, look for it in the backup",
    });
    this.#r.store.dropSideRow([{ sideTable: RESTORED_SIDE_TABLE, key, sequence }]);
  }

  async #decide(layout: ActiveLayout, rows: readonly SideRecord[]): Promise<void> {
    this.#left += rows.length;
    const reports = await this.#ask(layout, rows);
    if (this.#r.membership.layout() !== layout) return;
    const settled: { readonly row: SideRecord; readonly sequence: number }[] = [];
    for (const row of rows) {
      const route = routeOf(layout, row.key);
      const responses = reports.get(row.key.id);
      // The namespace was deleted, so the row is not needed any more.
      if (route === undefined) settled.push({ row, sequence: 0 });
      else if (
        responses !== undefined &&
        responses.length === othersOf(layout, row.key, this.#r.self).length
      ) {
        settled.push({ row, sequence: this.#settle(route.owners.all, row, responses) });
      }
    }
    // Drop a row from the side table only when its new copy is durable; a crash in between means it is decided again.
    // On a full disk only some writes may succeed, so check each row's own write.
    const { store } = this.#r;
    await store.whenDurable(
      settled.reduce((newest, { sequence }) => Math.max(newest, sequence), 0),
    );
    const going = settled.filter(({ sequence }) => store.isDurable(sequence));
    if (going.length === 0) return;
    const dropped = await store.whenMayCommit(() => store.dropSideRow(going.map(({ row }) => row)));
    this.#left -= dropped.filter((isGone) => isGone).length;
  }

  /** The reports of the other owners, by key. An owner that did not respond has no entry. */
  async #ask(
    layout: ActiveLayout,
    rows: readonly SideRecord[],
  ): Promise<ReadonlyMap<string, OwnerReport[]>> {
    const reports = new Map<string, OwnerReport[]>();
    const byOwner = new Map<NodeId, Key[]>();
    for (const { key } of rows) {
      reports.set(key.id, []);
      for (const owner of othersOf(layout, key, this.#r.self)) {
        byOwner.set(owner, [...(byOwner.get(owner) ?? []), key]);
      }
    }
    await Promise.all(
      [...byOwner].map(async ([owner, keys]) => {
        const responses = await this.#askOwner(layout, owner, keys);
        for (const [i, response] of responses.entries()) {
          if (response !== null) reports.get((keys[i] as Key).id)?.push(response);
        }
      }),
    );
    return reports;
  }

  async #askOwner(
    layout: ActiveLayout,
    owner: NodeId,
    keys: readonly Key[],
  ): Promise<readonly (OwnerReport | null)[]> {
    const question = { layoutVersion: layout.version, keys };
    const timeoutMs = Math.min(REQUEST_TIMEOUT_DEFAULT_MS, this.#r.lifeMs / 2);
    return (await ask(this.#r, owner, RESTORED, question, { timeoutMs, queue: "direct" })) ?? [];
  }

  /** Applies the row's fate. Returns the sequence that must be durable before the row leaves its side table, or 0. */
  #settle(
    owners: readonly NodeId[],
    { key, record: row }: SideRecord,
    reports: readonly OwnerReport[],
  ): number {
    const { store, replica, counters, env, clock, self } = this.#r;
    const kind = this.#r.membership.layout()?.namespaceById(key.namespace)?.kind;
    const ofNamespace = kind === "counters" ? decideRestoredCounter : decideRestored;
    const decide = isAtomicRecord(row) ? decideRestoredAtomic : ofNamespace;
    const decided = decide(row, reports, clock.nowForReapingMs());
    if (decided.fate === "drop") {
      counters.restoredDropped++;
      return 0;
    }
    if (decided.fate === "quarantine") {
      counters.quarantined++;
      env.logger.warn("restored-row-quarantined", { namespace: key.namespace, key: key.text });
      // An earlier restore may have quarantined this key too. Merge the two, because only an operator drops such data.
      const before = store.sideRowsOf(key).find(isQuarantined)?.record;
      const kept = before === undefined ? row : mergeRecords(before, row);
      return store.setSideRow(QUARANTINE_SIDE_TABLE, key, kept, null, new Uint8Array(0));
    }
    counters.restoredMerged++;
    if (owners.includes(self)) return replica.merge(key, decided.record).sequence;
    // This node does not own the key, so store a hint. Hinted handoff keeps it until a majority of the owners has it.
    const target = owners[0] as NodeId;
    const before = hintFor(store.sideRowsOf(key), target);
    const record = before === null ? decided.record : mergeRecords(before.record, decided.record);
    const needed = majorityOf(owners.length);
    const nowMs = Math.floor(clock.nowForExpiryMs());
    return writeHint(store, { key, target, record, minted: null, needed, before, nowMs });
  }
}

function isQuarantined(found: SideRowFound): found is { readonly state: "record" } & SideRecord {
  return found.state === "record" && found.sideTable === QUARANTINE_SIDE_TABLE;
}

/**
 * The other owners, except those declared lost. A lost node remains an owner until its shards have been copied, and
 * this node cannot be a source for that copy while it has unsettled rows. Waiting for it would deadlock.
 */
function othersOf(layout: ActiveLayout, key: Key, self: NodeId): readonly NodeId[] {
  const owners = routeOf(layout, key)?.owners.all ?? [];
  return owners.filter((owner) => owner !== self && !layout.lost.has(owner));
}
