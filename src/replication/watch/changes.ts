/**
 * The source of changes on a storage node (rules 1 to 3 of docs/internals/watch.md). It names the keys whose rows were
 * written above a sequence, and remembers no asker.
 */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { valueSiblingOf } from "../../core/atomic/columns.ts";
import type { KeyRange } from "../../core/base/key-range.ts";
import {
  CHANGES_QUESTIONS_MAX,
  CHANGES_RANGES_MAX,
  CHANGES_RING_IDLE_MS,
  CHANGES_RING_KEYS,
  WATCH_LIFE_MS,
} from "../../core/base/limits.ts";
import { isAtomicRecord } from "../../core/records/atomic-columns.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import type { WriteListener } from "../../storage/contract/record-store.ts";
import { notReady } from "../messages/refusals.ts";
import { committed } from "../replica/rows.ts";
import type { ChangesPage, ChangesQuestion, SourcePosition } from "./changes-message.ts";
import { ChangesRing } from "./changes-ring.ts";
import { type Deps, hasNoRevision, PageRows } from "./changes-rows.ts";
import { isInSpans, type Span, sortKeyOf, spansOf } from "./changes-spans.ts";
import { ExpiryIndex } from "./expiry-index.ts";
import { isSameRevision } from "./key-state.ts";

export class ChangeSource {
  readonly #r: Deps;
  readonly #awakeClock: Clock;
  readonly #ringKeys: number;
  /** The questions that wait for a write: what wakes each, and its keys. */
  readonly #polls = new Map<() => void, readonly Span[]>();
  /** By database and range. They live as long as the ring, and together have as many entries. */
  readonly #indexes = new Map<string, ExpiryIndex>();
  /** Null while nobody asks. */
  #ring: ChangesRing | null = null;
  #idleTimer: Timer | null = null;
  #askedMs = 0;
  #running = 0;
  #isClosed = false;

  /** `awakeClock` must never overestimate a duration, because a mark claims the time that a poll has waited. */
  constructor(r: Deps, awakeClock: Clock, ringKeys: number = CHANGES_RING_KEYS) {
    this.#r = r;
    this.#awakeClock = awakeClock;
    this.#ringKeys = ringKeys;
  }

  /** @throws PeerError refused `overloaded` or `not_ready`; SqliteError when pages cannot be read. */
  async page(question: ChangesQuestion): Promise<ChangesPage> {
    this.#refuseIfClosed();
    if (this.#running >= CHANGES_QUESTIONS_MAX) {
      throw new PeerError("refused", "overloaded", "This node has too many questions for changes");
    }
    this.#running++;
    try {
      return await this.#answer(question);
    } finally {
      this.#running--;
    }
  }

  /** Refuses the questions that wait, and all later ones. Call it before the store closes. */
  close(): void {
    this.#isClosed = true;
    this.#dropRing();
    for (const wake of this.#polls.keys()) wake();
  }

  async #answer(question: ChangesQuestion): Promise<ChangesPage> {
    const { store } = this.#r;
    const arrivedMs = this.#awakeClock.monotonicMs();
    const ring = this.#keepRing(arrivedMs);
    const spans = spansOf(question);
    // Rule 3: the position that "now" stands for must not be rolled back either.
    const now = await committed(this.#r, () => this.#position());
    const after = sequenceAfter(question.after, now);
    const settled = sequenceAfter(question.state?.settled ?? null, now);
    // The ring keeps writes that a full disk has rolled back. No position passes them, so the asker would spin.
    const hasNothing = (): boolean =>
      after >= store.lastSequence() ||
      (ring.reaches(after) && ring.keysAfter(after, spans, 1).length === 0);
    if (question.waitMs > 0 && question.interval === null && hasNothing()) {
      await this.#wait(spans, question.waitMs);
      // The write that ended the wait shares its commit with others, which belong in the same page.
      await committed(this.#r, () => this.#refuseIfClosed());
    }
    let isRebuilding = false;
    const vouched = this.#generationsFor(question);
    let mayVouch = vouched !== undefined;
    const check = (): void => {
      this.#refuseIfClosed();
      isRebuilding ||= this.#isRebuilding(question, spans);
      mayVouch &&= this.#r.may.countForAllShards;
    };
    const index = ring.reaches(after) ? this.#indexFor(question) : null;
    if (index !== null) await index.extend(question, check);
    const page = await committed(this.#r, () => {
      check();
      const found = new PageRows(this.#r, question, after, settled);
      const isInRing = ring.reaches(after) && question.state === undefined;
      const keys = isInRing ? ring.keysAfter(after, spans, question.limit + 1) : null;
      if (keys !== null && question.interval === null) found.read(keys);
      // An index that was dropped meanwhile has missed writes.
      const kept = index && [...this.#indexes.values()].find((one) => one === index);
      const isRead = keys && (question.interval === null || kept?.fill(found, question, keys));
      const waitedMs = Math.floor(this.#awakeClock.monotonicMs() - arrivedMs);
      return { ...this.#position(), found, isRead, waitedMs };
    });
    if (!page.isRead) await page.found.scan(spans, check);
    if (store.databaseId !== now.database) throw notReady("the database has been replaced");
    const { database, sequence, waitedMs, found } = page;
    const { rows, last, nextExpiryMs } = found;
    const isWhole = after === 0;
    const whole = { database, sequence, isWhole, isRebuilding, waitedMs, rows, last, nextExpiryMs };
    // Rule 30: the generations must hold for the time at which each row was read.
    mayVouch &&= !isRebuilding && this.#generationsFor(question)?.join() === vouched?.join();
    return mayVouch ? { ...whole, generations: vouched } : whole;
  }

  /** Undefined unless the question is for a state, and under this node's layout. */
  #generationsFor({ state, layoutVersion }: ChangesQuestion): readonly number[] | undefined {
    const layout = this.#r.membership.layout();
    if (state === undefined || layout?.version !== layoutVersion) return undefined;
    return layout.document.members.map(({ id }) => this.#r.actors.generationOf(id));
  }

  /** Rule 25. Null if the question needs no index, or has to scan for itself. */
  #indexFor(question: ChangesQuestion): ExpiryIndex | null {
    const { interval, ranges, afterKey } = question;
    if (interval === null) return null;
    const indexes = this.#indexes;
    const spans = spansOf({ ...question, afterKey: null });
    const id = JSON.stringify([this.#r.store.databaseId, spans]);
    let index = indexes.get(id);
    if (afterKey === null && index?.askedMs !== interval.fromMs && !index?.covers(interval.toMs)) {
      for (const [other, { askedMs }] of indexes) {
        if (other === id || askedMs < interval.fromMs - WATCH_LIFE_MS) indexes.delete(other);
      }
      // A range with fewer rows than the smallest index is cheap to scan, and must not displace a large one.
      const skip = Math.floor(this.#ringKeys / CHANGES_RANGES_MAX);
      const isLarge = (range: KeyRange): boolean =>
        this.#r.store.scan({ ...range, reverse: false, skip, limit: 1 }).rows.length > 0;
      if (indexes.size >= CHANGES_RANGES_MAX || !ranges.some(isLarge)) return null;
      index = new ExpiryIndex(this.#r, spans);
      indexes.set(id, index);
      const share = Math.ceil(this.#ringKeys / Math.max(4, indexes.size));
      for (const one of indexes.values()) one.limitTo(share);
    }
    if (index !== undefined) index.askedMs = interval.fromMs;
    return index?.covers(interval.toMs) ? index : null;
  }

  #position(): SourcePosition {
    return { database: this.#r.store.databaseId, sequence: this.#r.store.lastSequence() };
  }

  #isRebuilding({ ranges }: ChangesQuestion, spans: readonly Span[]): boolean {
    const { may, rebuild } = this.#r;
    // Rule 12: an older record or a mere promise may have overwritten a corrupt row, and would not reveal what is lost.
    if (rebuild.rows.some(({ key }) => isInSpans(spans, sortKeyOf(key)))) return true;
    return !may.countForScans || ranges.some(({ namespace }) => !may.countForNamespace(namespace));
  }

  #wait(spans: readonly Span[], waitMs: number): Promise<void> {
    this.#refuseIfClosed();
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel();
        this.#polls.delete(wake);
        resolve();
      };
      const timer = this.#r.env.clock.after(waitMs, wake);
      this.#polls.set(wake, spans);
    });
  }

  readonly #wrote: WriteListener = (key, sequence, before, record) => {
    if (isOnlyConsensus(before, record)) return;
    const sortKey = sortKeyOf(key);
    this.#ring?.add(sortKey, sequence);
    for (const index of this.#indexes.values()) index.add(sortKey, record);
    for (const [wake, spans] of this.#polls) if (isInSpans(spans, sortKey)) wake();
  };

  /** Rule 2: the ring exists only while questions come. */
  #keepRing(nowMs: number): ChangesRing {
    this.#askedMs = nowMs;
    if (this.#ring !== null) return this.#ring;
    this.#ring = new ChangesRing(this.#ringKeys, this.#r.store.lastSequence());
    this.#r.store.listenToWrites(this.#wrote);
    this.#dropRingIfIdle();
    return this.#ring;
  }

  readonly #dropRingIfIdle = (): void => {
    const clock = this.#awakeClock;
    // A question that is still running relies on the ring, even after a long pause of the process.
    const idleMs = this.#running > 0 ? 0 : Math.floor(clock.monotonicMs() - this.#askedMs);
    if (idleMs >= CHANGES_RING_IDLE_MS) this.#dropRing();
    else this.#idleTimer = clock.after(CHANGES_RING_IDLE_MS - idleMs, this.#dropRingIfIdle);
  };

  #dropRing(): void {
    this.#idleTimer?.cancel();
    this.#ring = null;
    this.#indexes.clear();
    this.#r.store.listenToWrites(null);
  }

  #refuseIfClosed(): void {
    if (this.#isClosed) throw notReady("this node is stopping");
  }
}

/** Rule 3: only a position of this database says what the asker has. One in its future shows that it was set back. */
function sequenceAfter(asked: ChangesQuestion["after"], now: SourcePosition): number {
  if (asked === "now") return now.sequence;
  if (asked === null || asked.database !== now.database) return 0;
  return asked.sequence <= now.sequence ? asked.sequence : 0;
}

/** The write changes an atomic key's promise, ballot or receipts, and leaves its value as it was. */
function isOnlyConsensus(before: CausalRecord | null, record: CausalRecord): boolean {
  if (!isAtomicRecord(record)) return false;
  return hasNoRevision(record) || isSameRevision(valueSiblingOf(before), valueSiblingOf(record));
}
