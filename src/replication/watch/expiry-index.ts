/** A source's next expiries in one range, from one scan and the later writes (rule 25 of docs/internals/watch.md). */
import { bisect } from "../../core/collections/bisect.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { RowName } from "../../storage/contract/record-store.ts";
import { keyOf } from "../replica/rows.ts";
import type { ChangesQuestion } from "./changes-message.ts";
import { type Deps, expiriesOf, PageRows } from "./changes-rows.ts";
import { isInSpans, nameOf, type SortKey, type Span, sortKeyOf, spansOf } from "./changes-spans.ts";

const NONE = Number.POSITIVE_INFINITY;
/** One question removes at most this many entries of overwritten values. A further one costs a needless pass. */
const PRUNED_MAX = 256;

type Entry = { readonly atMs: number; readonly key: SortKey };

export class ExpiryIndex {
  /** The start of the last interval that was asked for. */
  askedMs = 0;
  readonly #r: Deps;
  readonly #spans: readonly Span[];
  /** In order. They include every expiry of a scanned key that lies strictly between the two times. */
  readonly #entries: Entry[] = [];
  #afterMs = -1;
  #untilMs = NONE;
  #capacity = 0;
  /** The last key that was scanned; null at the start and at the end. */
  #last: RowName | null = null;
  /** The running page of the scan, or its final one. */
  #page: Promise<void> | null = null;

  constructor(r: Deps, spans: readonly Span[]) {
    this.#r = r;
    this.#spans = spans;
  }

  covers(atMs: number): boolean {
    return this.#afterMs < atMs && atMs < this.#untilMs;
  }

  /** Up to a quarter of the entries are past ones, for watchers that lag. */
  limitTo(capacity: number): void {
    this.#capacity = capacity;
    const entries = this.#entries;
    while (entries.length > capacity) {
      const isPast = (entries[capacity >> 2] as Entry).atMs < this.askedMs;
      if (isPast) this.#afterMs = (entries.shift() as Entry).atMs;
      else this.#untilMs = Math.min(this.#untilMs, (entries.pop() as Entry).atMs);
    }
  }

  /** Keeps the entries of the key's previous record, because a full disk may roll this write back. */
  add(key: SortKey, record: CausalRecord): void {
    if (!isInSpans(this.#spans, key)) return;
    for (const atMs of expiriesOf(record).filter((one) => this.covers(one))) {
      const at = this.#seek(atMs, key);
      const isKnown = this.#entries[at]?.atMs === atMs && this.#entries[at]?.key === key;
      if (!isKnown) this.#entries.splice(at, 0, { atMs, key });
    }
    this.limitTo(this.#capacity);
  }

  /** Scans one more page, if there is one. Questions that arrive meanwhile share it. @throws as `PageRows.scan` */
  extend(question: ChangesQuestion, check: () => void): Promise<void> {
    this.#page ??= this.#scan(question, check).catch((error: unknown) => {
      this.#page = null;
      throw error;
    });
    return this.#page;
  }

  /** Reads the changed and the expiring rows, as far as the scan has come. False if the page needs its own scan. */
  fill(page: PageRows, question: ChangesQuestion, changed: readonly SortKey[]): boolean {
    const { interval, afterKey } = question;
    if (!interval || !this.covers(interval.fromMs) || !this.covers(interval.toMs)) return false;
    const after = afterKey === null ? "" : sortKeyOf(afterKey);
    const last = this.#last && sortKeyOf(this.#last);
    if (last !== null && last <= after) return false;
    const entries = this.#entries;
    const end = this.#seek(Math.floor(interval.toMs) + 1, "");
    for (let n = 0; n < PRUNED_MAX && this.#isStale(entries[end]); n++) entries.splice(end, 1);
    const due = entries.slice(this.#seek(interval.fromMs, ""), end).map(({ key }) => key);
    const keys = [...changed, ...due].filter((key) => key > after && key <= (last ?? key));
    page.last = this.#last;
    page.nextExpiryMs = entries[end]?.atMs ?? this.#untilMs;
    page.read([...new Set(keys)].sort());
    return true;
  }

  async #scan(question: ChangesQuestion, check: () => void): Promise<void> {
    const rest = { ...question, afterKey: this.#last, interval: { fromMs: NONE, toMs: NONE } };
    const page = new PageRows(this.#r, rest, NONE);
    page.onScanned = (key, record) => this.add(key, record);
    await page.scan(spansOf(rest), check);
    // This scan lists only unreadable rows, whose expiries are unknown.
    if (page.rows.length > 0) this.#untilMs = -1;
    this.#last = page.last;
    if (page.last !== null) this.#page = null;
  }

  #isStale(entry: Entry | undefined): boolean {
    if (entry === undefined) return false;
    const { namespace, bytes } = nameOf(entry.key);
    const key = keyOf(this.#r, namespace, bytes);
    const row = key && this.#r.store.peek(key);
    if (row?.state !== "record" || !this.#r.store.isDurable(row.sequence)) return false;
    return !expiriesOf(row.record).includes(entry.atMs);
  }

  #seek(atMs: number, key: SortKey): number {
    const isBefore = (one: Entry): boolean => (one.atMs === atMs ? one.key < key : one.atMs < atMs);
    return bisect(this.#entries, isBefore);
  }
}
