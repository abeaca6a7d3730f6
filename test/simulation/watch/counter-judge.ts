/** A counter's total tells which adds it holds. An add may leave only by a delete or with its window, and never returns. */
import type { KeyState } from "../key-state.ts";
import { addsIn, addsOf, type CounterOp } from "../kinds/kind-history.ts";
import { type KeyData, textOf } from "./events.ts";
import type { KeyJudge } from "./key-judge.ts";
import type { WatchBook } from "./watch-book.ts";

export class CounterJudge implements KeyJudge {
  readonly #book: WatchBook;
  readonly #ops: readonly CounterOp[];
  /** The adds that the reader has had, and those whose delete it has had. */
  readonly #had = new Set<CounterOp>();
  readonly #deleted = new Set<CounterOp>();
  /** The last event, and when it arrived. */
  #view = { held: [] as readonly CounterOp[], wallMs: 0 };

  constructor(book: WatchBook, key: KeyState) {
    this.#book = book;
    this.#ops = book.world.kinds.counters.get(key) ?? [];
  }

  invented(data: KeyData): string | null {
    const total = totalOf(data);
    if (Number(textOf(data) ?? total) !== total) return "its value is not its total";
    const isSum = addsIn(total, addsOf(this.#ops))?.every((add) => add.expiresAtMs !== null);
    return isSum ? null : "it is no sum of distinct committed adds";
  }

  told(data: KeyData): string | null {
    const { world } = this.#book;
    const held = addsIn(totalOf(data), addsOf(this.#ops)) ?? [];
    this.#view = { held, wallMs: world.kinds.wallMs };
    for (const add of held) this.#had.add(add);
    return this.#lacked();
  }

  marked(sinceMs: number, untilMs: number): string | null {
    const [since, until] = [this.#book.wallAt(sinceMs), this.#book.wallAt(untilMs)];
    const strong = this.#ops.filter(({ isStrict, ended }) => isStrict && ended < until);
    const deletes = strong.filter(({ kind }) => kind === "delete");
    for (const add of addsOf(strong).filter(({ began }) => began > since)) {
      this.#book.world.count("watch write under a mark");
      this.#had.add(add);
      // A delete leaves the shares of an ended window alone.
      if (deletes.some(({ began, ended }) => add.ended < began && this.#isOpenAt(add, ended))) {
        this.#deleted.add(add);
      }
    }
    return this.#lacked();
  }

  hasChanged(sinceMs: number): boolean {
    const since = this.#book.wallAt(sinceMs);
    return addsOf(this.#ops).some(({ began, status }) => began > since && status === "ok");
  }

  #isOpenAt({ id, began, expiresAtMs }: CounterOp, wallMs: number): boolean {
    return this.#book.world.clocks.isAhead(id, expiresAtMs ?? 0, began, wallMs);
  }

  #lacked(): string | null {
    const { held, wallMs } = this.#view;
    for (const add of this.#had) {
      if (add.began > wallMs) return `op ${add.id}`;
      if (held.includes(add)) {
        if (this.#deleted.has(add)) return `the delete of op ${add.id}`;
      } else if (this.#isOpenAt(add, wallMs)) {
        if (add.deletedMs > wallMs) return `op ${add.id}`;
        this.#deleted.add(add);
      }
    }
    return null;
  }
}

/** A counter's ETag begins with its total. */
function totalOf({ etag = '"0' }: KeyData): number {
  return Number.parseInt(etag.slice(1), 10);
}
