/** A pass: the pages of some sources, merged in key order. A follower runs it for all, a watcher for itself. */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { RowName } from "../../storage/contract/record-store.ts";
import {
  type ChangedRow,
  type ChangesPage,
  type ChangesQuestion,
  compareNames,
  type SourcePosition,
} from "./changes-message.ts";
import type { Heard } from "./coverage.ts";
import type { HubParts } from "./hub-parts.ts";

/** One source's part in a pass. */
export interface SourceScan {
  readonly source: NodeId;
  after: ChangesQuestion["after"];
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
}

type Asked = Pick<ChangesQuestion, "ranges" | "interval">;

export class Pass {
  /** Those that have not failed. */
  scans: readonly SourceScan[];
  readonly #hub: HubParts;
  readonly #asked: Asked;
  #afterKey: RowName | null = null;
  #hasMore = true;

  constructor(hub: HubParts, asked: Asked, scans: readonly SourceScan[]) {
    this.#hub = hub;
    this.#asked = asked;
    this.scans = scans;
  }

  get isDone(): boolean {
    return !this.#hasMore || this.scans.length === 0;
  }

  /** The next changed keys, in order. There may be none although the pass is not done. */
  async nextPage(waitMs = 0, limit = this.#hub.limits.pageRows): Promise<NamedKey[]> {
    const { clock, sources } = this.#hub;
    const { layout, step } = this.#hub.owners();
    const sentMs = clock.monotonicMs();
    const afterKey = this.#afterKey;
    const question = { ...this.#asked, layoutVersion: layout.version, afterKey, waitMs, limit };
    const responses = await Promise.all(
      this.scans.map(({ source, after }) => sources.changes(source, { ...question, after })),
    );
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
    const ends = [...pages.values()].flatMap(({ last }) => last ?? []);
    this.#afterKey = ends.sort(compareNames)[0] ?? null;
    this.#hasMore = this.#afterKey !== null;
    return mergedKeys(pages, this.#afterKey);
  }

  /** The caller has dropped the rest of the page. */
  continueAfter({ namespace, bytes }: Key): void {
    this.#afterKey = { namespace, bytes };
    this.#hasMore = true;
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
    for (const { key, head, held } of rows) {
      if (last !== null && compareNames(key, last) > 0) break;
      const named = byId.get(key.id) ?? { key, heads: [], sources: [], held };
      named.heads.push(head);
      named.sources.push(source);
      byId.set(key.id, named);
    }
  }
  return [...byId.values()].sort((a, b) => compareNames(a.key, b.key));
}
