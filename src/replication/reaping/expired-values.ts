/**
 * Frees the expired values of namespaces that take more space than their quota, without waiting for the grace period
 * (docs/internals/usage.md#expired-values-are-freed). A shard's first owner finds them, and asks the other owners.
 */
import type { MessageHandlers } from "../../cluster/peers/wire/peer-channel.ts";
import { equalBytes, keyAfter } from "../../core/base/bytes.ts";
import type { NamespaceId, NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import {
  LARGE_VALUE_BYTES,
  REAP_KEYS_MAX,
  REQUEST_TIMEOUT_DEFAULT_MS,
} from "../../core/base/limits.ts";
import { hasIntent } from "../../core/intents/pending-rows.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { isAtomicRecord } from "../../core/records/atomic-columns.ts";
import { freed, isFreeable } from "../../core/records/freed.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { DiskFullError } from "../../env/disk.ts";
import { isDamage } from "../../env/sqlite.ts";
import type { Worker } from "../../env/worker.ts";
import type { ScanWindow } from "../../storage/contract/read-ahead.ts";
import { ask } from "../messages/ask.ts";
import { admission, type Guard } from "../messages/declaration.ts";
import type { Needs, RowJudge } from "../replica/context.ts";
import { keyOf } from "../replica/rows.ts";
import { routeOf } from "../routing/route.ts";
import { type ExpiredRow, FREE_ASK, FREE_DO, type FreeMessage } from "./free-messages.ts";
import { REMOVED_BYTES_MAX, valueBytesOf } from "./reap-acts.ts";

/** Passes that begin in the time for which a value is kept. */
const PASSES_PER_KEPT = 10;
const PASS_PAUSE_MIN_MS = 200;
const START = new Uint8Array(0);

interface Parts {
  readonly r: RowJudge & Needs<"adoptRefusal" | "channel" | "lifeMs" | "replica">;
  /** How long an expired value is kept at least. */
  readonly keptMs: number;
  /** The namespace's live and expired bytes together are above its quota. */
  readonly isOverQuota: (namespace: NamespaceId) => boolean;
  /** Reads an atomic key, which has its expired value replaced by a tombstone. False if that failed. */
  readonly getAtomic: (key: Key, timeoutMs: number) => Promise<boolean>;
}

interface DueRow extends ExpiredRow {
  readonly key: Key;
  readonly owners: readonly NodeId[];
}

/** A namespace of the current pass, and the key at which its scan resumes. */
interface Cursor {
  readonly namespace: NamespaceId;
  readonly start: Uint8Array;
  readonly ahead: ScanWindow;
  /** When the scan should have ended. */
  readonly dueMs: number;
}

export class ExpiredValues implements Worker {
  readonly name = "expired-values";
  readonly #parts: Parts;
  /** They take turns, so that a large one delays no other. A scan goes on when its namespace falls below the quota. */
  readonly #cursors: Cursor[] = [];
  readonly #passPauseMs: number;
  #nextPassMs = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#passPauseMs = Math.max(parts.keptMs / PASSES_PER_KEPT, PASS_PAUSE_MIN_MS);
  }

  handlers(guard: Guard): MessageHandlers {
    const { r } = this.#parts;
    return [
      guard.serve(FREE_ASK, async ({ namespace, rows }, context) => {
        const { layout, isVoid } = admission(r, context);
        await r.store.readAhead.rows(rows, "read", (row) => keyOf(r, namespace, row.keyBytes));
        return rows.map((row) => !isVoid() && this.#agreed(layout, namespace, row) !== null);
      }),
      guard.serve(FREE_DO, async (message, context) => {
        const { layout, isVoid } = admission(r, context);
        const { namespace, rows } = message;
        await r.store.readAhead.rows(rows, "remove", (row) => keyOf(r, namespace, row.keyBytes));
        if (!isVoid()) await r.scheduler.timed("reaper", () => this.#freeHere(layout, message));
      }),
    ];
  }

  async step(): Promise<number> {
    const { r } = this.#parts;
    const beganMs = r.env.clock.monotonicMs();
    const layout = r.membership.layout();
    if (layout === undefined || !r.may.showRows) return this.#passPauseMs;
    if (beganMs >= this.#nextPassMs) {
      this.#nextPassMs = beganMs + this.#passPauseMs;
      this.#beginPasses(layout);
    }
    const cursor = this.#cursors.shift();
    if (cursor === undefined) return Math.max(1, this.#nextPassMs - beganMs);
    if (beganMs > cursor.dueMs) r.scheduler.noteBehind();
    try {
      await cursor.ahead.fill({ ...cursor, end: null, reverse: false });
      const scan = (rows: number): DueRow[] => this.#scan(layout, cursor, cursor.ahead.take(rows));
      const due = await r.scheduler.run("reaper", scan, this.name);
      await r.store.readAhead.rows(due, "remove", ({ key }) => key);
      if (due.length > 0)
        await r.scheduler.timed("reaper", () => this.#round(layout, cursor.namespace, due));
    } catch (error) {
      // The next pass finds these rows again.
      if (!(error instanceof DiskFullError || isDamage(error))) throw error;
    }
    return 0;
  }

  #beginPasses(layout: ActiveLayout): void {
    for (const { id: namespace, kind } of layout.document.namespaces) {
      // A counter has no value, and its reversals are no tombstones.
      if (kind === "counters" || !this.#parts.isOverQuota(namespace)) continue;
      if (this.#cursors.some((cursor) => cursor.namespace === namespace)) continue;
      const ahead = this.#parts.r.store.readAhead.window();
      this.#cursors.push({ namespace, ahead, start: START, dueMs: this.#nextPassMs });
    }
  }

  /** Returns at most one round's worth of rows, and queues the rest of the namespace. */
  #scan(layout: ActiveLayout, { namespace, start, ...rest }: Cursor, limit: number): DueRow[] {
    const { r, keptMs } = this.#parts;
    const request = { namespace, start, end: null, reverse: false, limit };
    const nowMs = r.clock.nowForExpiryMs();
    const due: DueRow[] = [];
    let bytes = 0;
    for (const [at, row] of r.store.scanHeads(request).rows.entries()) {
      const head = row.state === "record" ? decodeHead(row.head) : null;
      // An intent keeps the value from expiring.
      if (head !== null && isFreeable(head, nowMs, keptMs) && !hasIntent(head)) {
        const own = this.#ownRow(layout, namespace, row.keyBytes);
        if (own !== null) {
          due.push(own);
          // Owners read the row in full, but not the file of a large value.
          bytes += Math.min(valueBytesOf(head), LARGE_VALUE_BYTES);
        }
      }
      if (at + 1 < limit && due.length < REAP_KEYS_MAX && bytes < REMOVED_BYTES_MAX) continue;
      this.#cursors.push({ ...rest, namespace, start: keyAfter(row.keyBytes) });
      break;
    }
    return due;
  }

  /** Null unless this node is the first owner, and can ask all others. */
  #ownRow(layout: ActiveLayout, namespace: NamespaceId, keyBytes: Uint8Array): DueRow | null {
    const { r } = this.#parts;
    const key = keyOf(r, namespace, keyBytes);
    const owners = (key && routeOf(layout, key)?.owners.all) ?? [];
    if (key === null || owners[0] !== r.self) return null;
    if (owners.some((owner) => r.membership.liveness(owner) === "down")) return null;
    const digest = r.store.digestOf(key);
    return digest && { key, keyBytes: key.bytes, digest, owners };
  }

  async #round(layout: ActiveLayout, namespace: NamespaceId, due: DueRow[]): Promise<void> {
    const { r, getAtomic } = this.#parts;
    const timeoutMs = Math.min(REQUEST_TIMEOUT_DEFAULT_MS, r.lifeMs / 2);
    const options = { timeoutMs, queue: "direct" } as const;
    const messageOf = <Row>(rows: Row[]) => ({ layoutVersion: layout.version, namespace, rows });
    const agreed = new Set(due.filter((row) => this.#agreed(layout, namespace, row) !== null));
    await Promise.all(
      this.#byPeer([...agreed]).map(async ([peer, rows]) => {
        const responses = await ask(r, peer, FREE_ASK, messageOf(rows), options);
        for (const [at, row] of rows.entries()) if (responses?.[at] !== true) agreed.delete(row);
      }),
    );
    const rows = [...agreed];
    if (r.membership.layout() !== layout) return;
    if (layout.namespaceById(namespace)?.kind === "atomic") {
      const done = await Promise.all(rows.map(({ key }) => getAtomic(key, timeoutMs)));
      r.counters.expiredFreed += done.filter(Boolean).length;
      return;
    }
    const free = (): Promise<number> => this.#freeHere(layout, messageOf(rows));
    // An owner that misses this gets the tombstones by anti-entropy.
    await Promise.all([
      ...this.#byPeer(rows).map(([peer, own]) => ask(r, peer, FREE_DO, messageOf(own), options)),
      r.scheduler.timed("reaper", free).then((count) => {
        r.counters.expiredFreed += count;
      }),
    ]);
  }

  #byPeer(rows: readonly DueRow[]): (readonly [NodeId, DueRow[]])[] {
    const peers = new Set(rows.flatMap(({ owners }) => owners));
    peers.delete(this.#parts.r.self);
    return Array.from(peers, (peer) => [peer, rows.filter(({ owners }) => owners.includes(peer))]);
  }

  /** The local row, if it is the same and has been expired for long enough by this node's clock. */
  #agreed(
    layout: ActiveLayout,
    namespace: number,
    { keyBytes, digest }: ExpiredRow,
  ): { readonly key: Key; readonly record: CausalRecord } | null {
    const { r, keptMs } = this.#parts;
    const key = r.may.showRows ? keyOf(r, namespace, keyBytes) : null;
    if (key === null || routeOf(layout, key)?.owners.all.includes(r.self) !== true) return null;
    const stored = r.store.read(key);
    const own = r.store.digestOf(key);
    if (stored.state !== "record" || own === null || !equalBytes(own, digest)) return null;
    const { record } = stored;
    return isFreeable(record, r.clock.nowForReapingMs(), keptMs) ? { key, record } : null;
  }

  /** Returns the number of rows. It waits for the disk, so that rounds do not outrun it. @throws DiskFullError */
  async #freeHere(layout: ActiveLayout, { namespace, rows }: FreeMessage): Promise<number> {
    const { replica, store } = this.#parts.r;
    const sequences: number[] = [];
    for (const row of rows) {
      // Before the row is read, because a full disk may roll it back.
      store.settle();
      const own = this.#agreed(layout, namespace, row);
      if (own === null || isAtomicRecord(own.record)) continue;
      sequences.push(replica.merge(own.key, freed(own.record)).sequence);
    }
    await store.whenAllDurable(sequences);
    return sequences.length;
  }
}
