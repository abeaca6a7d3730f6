/**
 * The events of an atomic key are ordered by their revisions. Each value also joins the key's history as a get, so the
 * check of linearizability finds one that had lost its round.
 */
import type { KeyState } from "../key-state.ts";
import { type KeyData, textOf } from "./events.ts";
import type { KeyJudge } from "./key-judge.ts";
import { storedState } from "./stored-state.ts";
import type { Revision, WatchBook } from "./watch-book.ts";

export class AtomicJudge implements KeyJudge {
  readonly #book: WatchBook;
  readonly #key: KeyState;
  /** The highest revision that the reader has had, and the highest that its last event can stand for. */
  #had = 0;
  #shown = 0;

  constructor(book: WatchBook, key: KeyState) {
    this.#book = book;
    this.#key = key;
  }

  invented(data: KeyData, openedMs: number): string | null {
    const { revision, etag } = data;
    if (revision === 0 && etag === undefined) return null;
    if (revision === undefined || !this.#isAfter(revision, 0)) return "no disk has committed it";
    const value = textOf(data);
    if (value !== null) this.#addGet(revision, value, openedMs);
    return null;
  }

  told({ revision }: KeyData, mayOmit: boolean): string | null {
    // A key that the state omits has no revision. An event has revision 0 only if the key has no row.
    const isOmitted = revision === undefined;
    const mayBeDead = (isOmitted && mayOmit) || this.#book.world.options.reaping !== null;
    const dead = !revision && mayBeDead ? this.#deadRevisions() : [];
    this.#shown = revision || Math.max(0, ...dead);
    if (this.#shown < this.#had) return `revision ${this.#had}`;
    this.#had = Math.max(this.#had, revision ?? 0);
    // For a reader that has had nothing, the omission may date from before the first write.
    if (isOmitted && this.#had > 0) this.#had = Math.min(...dead.filter((one) => one >= this.#had));
    return null;
  }

  marked(sinceMs: number, untilMs: number): string | null {
    const { world } = this.#book;
    const { atomic, transactions } = world.kinds;
    const ops = [...(atomic.get(this.#key) ?? []), ...transactions.writesOf(this.#key)];
    for (const { id, request, ended, result } of ops) {
      const revision = request.op === "get" ? 0 : (result?.revision ?? 0);
      if (ended >= this.#book.wallAt(untilMs) || !this.#isAfter(revision, sinceMs)) continue;
      world.count("watch write under a mark");
      if (this.#shown < revision) return `revision ${revision} of op ${id}`;
      this.#had = Math.max(this.#had, revision);
    }
    return null;
  }

  hasChanged(sinceMs: number): boolean {
    return this.#isAfter(storedState(this.#book, this.#key, 0).revision ?? 0, sinceMs);
  }

  /** One round may make several revisions, and stores only the last. */
  #isAfter(revision: number, sinceMs: number): boolean {
    const first = this.#book.revisionsOf(this.#key).find(({ value }) => value.stamp >= revision);
    return revision > 0 && first !== undefined && first.committedMs > sinceMs;
  }

  #deadRevisions(): number[] {
    const { clocks, kinds } = this.#book.world;
    const isGone = ({ value, committedMs }: Revision): boolean =>
      value.deleted ||
      (value.expiresAtMs !== 0 &&
        !clocks.isAhead(
          `revision ${value.stamp}`,
          value.expiresAtMs,
          clocks.wallAt(committedMs),
          kinds.wallMs,
        ));
    const gone = this.#book.revisionsOf(this.#key).filter(isGone);
    return gone.map(({ value }) => value.stamp);
  }

  #addGet(revision: number, value: string, openedMs: number): void {
    const { world, linearized } = this.#book;
    const name = `${this.#key.name} ${revision} ${value}`;
    if (linearized.has(name)) return;
    linearized.add(name);
    world.kinds.atomic.get(this.#key)?.push({
      id: -linearized.size,
      request: { op: "get" },
      ttlMs: 0,
      began: this.#book.wallAt(openedMs),
      ended: world.kinds.wallMs,
      status: "ok",
      result: { status: "ok", value, revision },
      isDated: false,
      lateCopiesMs: [],
    });
  }
}
