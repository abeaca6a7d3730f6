/** A pass: the pages of some sources, merged in key order. A follower runs it for all, a watcher for itself. */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { WATCH_STALL_MS } from "../../core/base/limits.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { RowName } from "../../storage/contract/record-store.ts";
import {
  type ChangedRow,
  type ChangesPage,
  type ChangesQuestion,
  compareNames,
  type EncodedRow,
  type SourcePosition,
  type StateTerms,
} from "./changes-message.ts";
import type { Heard } from "./coverage.ts";
import type { HubParts } from "./hub-parts.ts";
import { vouchersOf } from "./vouchers.ts";

/** The pause before a pass that is stuck tries again. */
export const STUCK_PAUSE_MS = 250;

/** One source's part in a pass. */
export interface SourceScan {
  readonly source: NodeId;
  after: ChangesQuestion["after"];
  state?: StateTerms | undefined;
  /** These two hold once the pass is done. `heard` is null for a source that is rebuilding. */
  to: SourcePosition | null;
  heard: Heard | null;
  nextExpiryMs: number;
}

export function sourceScan(source: NodeId, after: SourceScan["after"]): SourceScan {
  return { source, after, to: null, heard: null, nextExpiryMs: Number.POSITIVE_INFINITY };
}

/** A key with all that the sources said of it. A head is null for an unreadable row. */
export interface NamedKey {
  readonly key: Key;
  readonly heads: (CausalRecord | null)[];
  readonly sources: NodeId[];
  /** From the first source. Only a poll gets it, and a poll has one source. */
  readonly held: ChangedRow["held"];
  /** From the first source that has sent a body. */
  encoded?: EncodedRow | undefined;
}

type Asked = Pick<ChangesQuestion, "ranges" | "interval">;

/** Whether the pass would still serve its purpose with only these scans. */
export type Suffices = (scans: readonly SourceScan[]) => boolean;

/**
 * A source that is dropped from a pass loses all its progress, because a position holds only for a whole scan. The next
 * pass begins at the first key again. On an overloaded machine some page or read times out every few seconds, so a
 * long pass that dropped a source for each would never end.
 *
 * So a pass drops a failing source at once only if that costs little: it is still at its start, or the other sources
 * suffice. Otherwise it is *stuck*: it stays at its place and tries again. It gives up after WATCH_STALL_MS at one
 * place, so that a source that is gone for good is replaced by another (rule 26 of docs/internals/watch.md).
 */
export class Pass {
  /** Those that have not failed. */
  scans: readonly SourceScan[];
  /** Rule 30: the sources whose rows in the last page count as the responses to a confirmed read would. */
  vouchers: ReadonlySet<NodeId> = new Set();
  readonly #hub: HubParts;
  readonly #asked: Asked;
  readonly #suffices: Suffices;
  #afterKey: RowName | null = null;
  #hasMore = true;
  /** The last place at which the pass was stuck. */
  #stuck: { readonly afterKey: RowName; readonly sinceMs: number } | null = null;

  constructor(hub: HubParts, asked: Asked, scans: readonly SourceScan[], suffices: Suffices) {
    this.#hub = hub;
    this.#asked = asked;
    this.scans = scans;
    this.#suffices = suffices;
  }

  /** The next page begins after this key; null at the start. */
  get afterKey(): RowName | null {
    return this.#afterKey;
  }

  get isDone(): boolean {
    return !this.#hasMore || this.scans.length === 0;
  }

  /**
   * The next changed keys, in order. There may be none although the pass is not done. Null if the pass is stuck, which
   * it never is at its first page: ask again after STUCK_PAUSE_MS.
   */
  async nextPage(waitMs = 0, limit = this.#hub.limits.pageRows): Promise<NamedKey[] | null> {
    const { clock, sources } = this.#hub;
    const { layout, step } = this.#hub.owners();
    const sentMs = clock.monotonicMs();
    const afterKey = this.#afterKey;
    const question = { ...this.#asked, layoutVersion: layout.version, afterKey, waitMs, limit };
    const responses = await Promise.all(
      this.scans.map(({ source, after, state }) =>
        sources.changes(source, { ...question, after, ...(state && { state }) }),
      ),
    );
    const silent = this.scans.filter((_, at) => !responses[at]).map(({ source }) => source);
    if (silent.length > 0 && this.waitsFor(silent, afterKey)) return null;
    const pages = new Map<NodeId, ChangesPage>();
    this.scans = this.scans.filter((scan, at) => {
      const page = responses[at] ?? null;
      if (page === null || (scan.to !== null && !continues(scan.to, page))) return false;
      // Rule 4: a key before this page may have changed since the first one.
      if (scan.to === null) {
        scan.to = { database: page.database, sequence: page.sequence };
        scan.heard = { atMs: Math.min(sentMs + page.waitedMs, clock.monotonicMs()), step };
      }
      if (scan.after === "now") scan.after = scan.to;
      // Rule 12: a source that may lack rows proves nothing about what is absent.
      if (page.isRebuilding) scan.heard = null;
      scan.nextExpiryMs = Math.min(scan.nextExpiryMs, page.nextExpiryMs);
      pages.set(scan.source, page);
      return true;
    });
    if (this.scans.some(({ state }) => state)) this.vouchers = vouchersOf(layout, pages);
    const ends = [...pages.values()].flatMap(({ last }) => last ?? []);
    this.#afterKey = ends.sort(compareNames)[0] ?? null;
    this.#hasMore = this.#afterKey !== null;
    return mergedKeys(pages, this.#afterKey);
  }

  /** The caller wants the keys after this one again, or all of them for null. */
  continueAfter(key: RowName | null): void {
    this.#afterKey = key && { namespace: key.namespace, bytes: key.bytes };
    this.#hasMore = true;
  }

  /** These sources, or reads of their keys, have failed after that key. True to try again, false to drop them. */
  waitsFor(failed: readonly NodeId[], afterKey: RowName | null): boolean {
    if (afterKey === null) return false;
    if (this.#suffices(this.scans.filter(({ source }) => !failed.includes(source)))) return false;
    const nowMs = this.#hub.clock.monotonicMs();
    // Only a later key is progress: a failed read and a failed page may take turns at neighbouring places.
    if (this.#stuck === null || compareNames(afterKey, this.#stuck.afterKey) > 0) {
      this.#stuck = { afterKey, sinceMs: nowMs };
    }
    if (nowMs - this.#stuck.sinceMs < WATCH_STALL_MS) return true;
    // The remaining sources get the same patience.
    this.#stuck = null;
    return false;
  }

  /** Rule 29: whether a source leaves out its settled dead rows. */
  get skipsSettled(): boolean {
    return this.scans.some(({ state }) => state?.settled);
  }

  /** The sources name those rows too from now on. */
  stopSkipping(): void {
    for (const scan of this.scans) scan.state &&= { ...scan.state, settled: null };
  }

  drop(sources: readonly NodeId[]): void {
    this.scans = this.scans.filter(({ source }) => !sources.includes(source));
  }
}

/** Whether `later` lies in the same history: the database was neither replaced nor set back. */
export function continues(position: SourcePosition, later: SourcePosition): boolean {
  return later.database === position.database && later.sequence >= position.sequence;
}

/** The source's database has not reached the position: it was set back, or the id was never issued. */
export function isFromTheFuture({ after, to }: SourceScan): boolean {
  if (after === null || after === "now" || to === null) return false;
  return after.database === to.database && after.sequence > to.sequence;
}

/** Keys after `last` must wait, because a source that has more may still name one before them. */
function mergedKeys(pages: ReadonlyMap<NodeId, ChangesPage>, last: RowName | null): NamedKey[] {
  const byId = new Map<string, NamedKey>();
  for (const [source, { rows }] of pages) {
    for (const { key, head, held, encoded } of rows) {
      if (last !== null && compareNames(key, last) > 0) break;
      const named: NamedKey = byId.get(key.id) ?? { key, heads: [], sources: [], held, encoded };
      if (encoded?.body && !named.encoded?.body) named.encoded = encoded;
      named.heads.push(head);
      named.sources.push(source);
      byId.set(key.id, named);
    }
  }
  return [...byId.values()].sort((a, b) => compareNames(a.key, b.key));
}
