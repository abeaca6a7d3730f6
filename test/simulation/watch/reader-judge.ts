/** Checks promises 1 to 4 of docs/internals/watch.md for one reader, over all its connections. It sees only events. */
import { utf8Encode } from "../../../src/core/base/bytes.ts";
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import { partitionKeyLength } from "../../../src/core/base/partition-key.ts";
import type { KeyState } from "../key-state.ts";
import { AtomicJudge } from "./atomic-judge.ts";
import { CounterJudge } from "./counter-judge.ts";
import { describeKey, type KeyData, type WatchPlan } from "./events.ts";
import type { KeyJudge } from "./key-judge.ts";
import { PlainJudge } from "./plain-judge.ts";
import { causeOfReset, type LastMark, namesNoOwner, type Standing } from "./reset-causes.ts";
import { storedRecord, storedState } from "./stored-state.ts";
import type { WatchBook } from "./watch-book.ts";

const JUDGES = { plain: PlainJudge, atomic: AtomicJudge, counters: CounterJudge };

interface Watched {
  readonly key: KeyState;
  readonly judge: KeyJudge;
  /** The last event since the reader was without an id. */
  data: KeyData | null;
  /** The true wall time at which the connection of that event began. */
  toldSinceMs: number;
}

export class ReaderJudge {
  last: LastMark = { id: "", asOfMs: 0 };
  readonly #book: WatchBook;
  readonly #name: string;
  readonly #plan: WatchPlan;
  readonly #watched: readonly Watched[];
  /** The watch covers the writes that began after this. */
  #sinceMs = Number.NEGATIVE_INFINITY;
  #openedMs = 0;
  #awaitsReset = false;
  #isResuming = false;

  /** REQUIRES: the plan covers some key of the world. */
  constructor(book: WatchBook, name: string, plan: WatchPlan) {
    this.#book = book;
    this.#name = name;
    this.#plan = plan;
    const { space, subject } = plan;
    this.#watched = [...book.world.ledger.keys.values()]
      .filter((key) => key.space === space)
      .filter((key) =>
        "key" in subject ? key.name === subject.key : key.name.startsWith(subject.prefix),
      )
      .map((key) => ({ key, judge: new JUDGES[key.kind](book, key), data: null, toldSinceMs: 0 }));
  }

  /** A request with the last id arrives at a node. */
  opened(): void {
    this.#openedMs = this.#book.world.nowMs;
    this.#awaitsReset = this.last.id === "" && this.#plan.state;
    this.#isResuming = true;
    if (this.last.id === "") this.#startOver();
  }

  reset(): void {
    const { world } = this.#book;
    const cause = this.#awaitsReset ? "state" : causeOfReset(world, this.#standing());
    if (cause !== null) world.count(`watch reset: ${cause}`);
    else
      this.#violate("watch-resume", `is reset, although its mark of ${this.last.asOfMs} is valid`);
    if (cause === "rollback") {
      world.excuse("undetectable loss, watch", `${this.#name} at ${world.nowMs}`);
    }
    this.#awaitsReset = false;
    this.#startOver();
  }

  told(data: KeyData): void {
    const { world } = this.#book;
    const watched = this.#watched.find(({ key }) => key.name === data.key);
    const wrong =
      watched === undefined ? "it does not watch that key" : this.#flawOf(watched, data);
    if (watched === undefined || wrong !== null) {
      this.#violate("watch-events", `gets ${describeKey(data)} of ${data.key}, but ${wrong}`);
      return;
    }
    world.count(`watch ${watched.key.kind} ${data.etag === undefined ? "delete" : "put"}`);
    if (data.expired) world.count("watch expiry");
    if ((data.siblings ?? 0) > 1) world.count("watch siblings");
    if (watched.key.moves.at(-1)?.writes.length === 2) world.count("watch event in a round");
    this.#apply(watched, data, "watch-order");
  }

  marked(id: string, atMs: number): void {
    const { world } = this.#book;
    const asOfMs = this.#openedMs + atMs;
    if (asOfMs > world.nowMs) this.#violate("watch-marks", `gets a mark of the future, ${asOfMs}`);
    if (this.#awaitsReset) this.#violate("watch-resume", "gets its state without a reset");
    if (namesNoOwner(world, this.#standing())) {
      this.#violate("watch-resume", "is not reset, although its id names no owner");
    }
    this.#isResuming = false;
    if (this.last.id === "" && !this.#plan.state) this.#sinceMs = world.nowMs;
    this.last = { id, asOfMs };
    world.count("watch mark");
    for (const watched of this.#watched) {
      const { key, judge } = watched;
      // A key that the state has not named is absent.
      if (this.#plan.state && watched.data === null) {
        this.#apply(watched, { key: key.name }, "watch-marks");
      }
      const lacked = judge.marked(this.#sinceMs, asOfMs);
      if (lacked === null) continue;
      const has = `has ${describeKey(watched.data)} of ${key.name}`;
      this.#violateUnlessLost(
        key,
        "watch-marks",
        `${has} at its mark of ${asOfMs}, without ${lacked}`,
      );
    }
  }

  /** Promise 1: how the reader differs from the store, or null. REQUIRES: the owners have converged. */
  difference(): string | null {
    const book = this.#book;
    const { clocks } = book.world;
    const { wallMs } = book.world.kinds;
    for (const { key, judge, data, toldSinceMs } of this.#watched) {
      if (!this.#plan.state && !judge.hasChanged(this.#sinceMs)) continue;
      // A node whose time was ahead may have told an expiry early.
      const early = (storedRecord(book.world, key)?.siblings ?? [])
        .map(({ expiresAtMs }) => expiresAtMs)
        .filter((atMs) => atMs > wallMs && !clocks.isAhead(this.#name, atMs, toldSinceMs, wallMs));
      if (data !== null && [wallMs, ...early].some((atMs) => this.#isStored(key, data, atMs)))
        continue;
      const stored = describeKey(storedState(book, key, wallMs));
      return `${this.#name} has ${describeKey(data)} of ${key.name}, and the store ${stored}`;
    }
    return null;
  }

  #standing(): Standing {
    const { subject } = this.#plan;
    const keys = this.#watched.map(({ key }) => key);
    const isNarrow =
      "key" in subject ||
      keys.some(({ namespace }) => partitionKeyLength(namespace, utf8Encode(subject.prefix)) > 0);
    return { keys, isNarrow, last: this.last, resumedMs: this.#isResuming ? this.#openedMs : null };
  }

  #isStored(key: KeyState, data: KeyData, wallMs: number): boolean {
    const { etag, siblings } = storedState(this.#book, key, wallMs);
    if (!this.#plan.expiries && expiryMsOf(data) <= wallMs) return etag === undefined;
    return etag === data.etag && siblings === data.siblings;
  }

  #flawOf({ judge }: Watched, data: KeyData): string | null {
    const book = this.#book;
    const wantsValue =
      this.#plan.values && data.size !== undefined && data.size <= LARGE_VALUE_BYTES;
    if (wantsValue !== (data.value !== undefined))
      return `it wants ${wantsValue ? "the" : "no"} value`;
    const { clocks, kinds } = book.world;
    if (clocks.isPast(this.#name, expiryMsOf(data), book.wallAt(this.#openedMs), kinds.wallMs)) {
      return "that had expired before it connected";
    }
    return judge.invented(data, this.#openedMs);
  }

  #apply(watched: Watched, data: KeyData, checker: string): void {
    watched.data = data;
    watched.toldSinceMs = this.#book.wallAt(this.#openedMs);
    const { omitDeleted = false, subject } = this.#plan;
    const lacked = watched.judge.told(data, omitDeleted && "prefix" in subject);
    if (lacked === null) return;
    const text = `steps back to ${describeKey(data)} of ${data.key}, after ${lacked}`;
    this.#violateUnlessLost(watched.key, checker, text);
  }

  /** The judges keep what the reader has had: no key may step back across a reset either. */
  #startOver(): void {
    this.last = { id: "", asOfMs: this.#openedMs };
    this.#isResuming = false;
    for (const watched of this.#watched) watched.data = null;
  }

  /** Majorities need not overlap after a loss that no node can detect (weak-owners.ts). */
  #violateUnlessLost(key: KeyState, checker: string, text: string): void {
    const { world } = this.#book;
    if (world.weakOwners.everWeakened.has(key)) {
      world.excuse("undetectable loss, watch", `${this.#name} at ${world.nowMs}`);
    } else this.#violate(checker, text);
  }

  #violate(checker: string, text: string): void {
    this.#book.world.violate(checker, `${this.#name} ${text}`);
  }
}

function expiryMsOf({ expiration = Number.POSITIVE_INFINITY }: KeyData): number {
  return Math.round(1_000 * expiration);
}
