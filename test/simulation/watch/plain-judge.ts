/**
 * An event of a plain key shows only the sibling that won, and a delete not even that. So this judge keeps the versions
 * that may have won, and asks whether one of them can win in a record that has merged all that the reader has had.
 */
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import { newestOf } from "../../../src/core/records/conflict.ts";
import { covers } from "../../../src/core/records/context.ts";
import { holds } from "../../../src/core/records/record.ts";
import { idOfValue } from "../history.ts";
import type { KeyState } from "../key-state.ts";
import { type KeyData, textOf } from "./events.ts";
import type { KeyJudge } from "./key-judge.ts";
import { storedRecord } from "./stored-state.ts";
import type { Version, WatchBook } from "./watch-book.ts";

/** The last event, and the world when it arrived. */
interface View {
  readonly isPut: boolean;
  /** Null stands for a key without a row. */
  winners: readonly (Version | null)[];
  readonly versions: readonly Version[];
  readonly forgotten: KeyState["forgotten"];
  readonly wallMs: number;
}

export class PlainJudge implements KeyJudge {
  readonly #book: WatchBook;
  readonly #key: KeyState;
  /** The reader has had at least one version of each entry. */
  readonly #had: (readonly Version[])[] = [];
  readonly #markedOps = new Set<number>();
  #view: View = { isPut: false, winners: [], versions: [], forgotten: new Set(), wallMs: 0 };

  constructor(book: WatchBook, key: KeyState) {
    this.#book = book;
    this.#key = key;
  }

  invented(data: KeyData): string | null {
    if (data.etag === undefined) return null;
    const sibling = this.#versionsOf(data.metadata)[0]?.sibling;
    if (sibling === undefined || sibling.valueBytes !== data.size)
      return "no disk has committed it";
    if (sibling.valueBytes > LARGE_VALUE_BYTES) this.#book.world.count("watch large value");
    const text = textOf(data);
    return text === null || idOfValue(text) === data.metadata ? null : "it has another value";
  }

  told(data: KeyData): string | null {
    const { wallMs } = this.#book.world.kinds;
    const versions = this.#book.versionsOf(this.#key);
    const isPut = data.etag !== undefined;
    const winners = isPut
      ? this.#versionsOf(data.metadata)
      : [null, ...versions.filter((one) => !this.#book.isSurelyLive(one, wallMs))];
    const forgotten = new Set(this.#key.forgotten);
    this.#view = { isPut, winners, versions, forgotten, wallMs };
    const lacked = this.#had.findLast((had) => !this.#narrowTo(had));
    if (lacked !== undefined) return `op ${lacked.map(({ mint }) => mint.op).join(" or ")}`;
    const left = this.#view.winners;
    if (!left.every((one) => one !== null)) return null;
    this.#had.push(left);
    for (const { mint } of left) this.#book.world.atlas.shown.add(mint);
    return null;
  }

  marked(sinceMs: number, untilMs: number): string | null {
    for (const { id, startMs, endMs } of this.#key.strong) {
      if (startMs <= sinceMs || endMs >= untilMs || this.#markedOps.has(id)) continue;
      this.#markedOps.add(id);
      this.#book.world.count("watch write under a mark");
      const versions = this.#versionsOf(id);
      if (!this.#narrowTo(versions)) return `op ${id}, acknowledged at ${endMs}`;
      this.#had.push(versions);
    }
    return null;
  }

  hasChanged(sinceMs: number): boolean {
    const { world } = this.#book;
    const { siblings = [] } = storedRecord(world, this.#key) ?? {};
    return siblings.some((one) => world.ledger.op(world.ledger.opOf(one)).startMs > sinceMs);
  }

  #versionsOf(op: unknown): Version[] {
    return this.#book.versionsOf(this.#key).filter(({ mint }) => mint.op === op);
  }

  /** Keeps the winners that reflect one of these versions. False, and without effect, if there is none. */
  #narrowTo(versions: readonly Version[]): boolean {
    const left = this.#view.winners.filter((winner) =>
      versions.some((version) => this.#reflects(winner, version)),
    );
    if (left.length > 0) this.#view.winners = left;
    return left.length > 0;
  }

  /** A record that has merged `version` holds it or a replacement as a sibling, until that is reaped. */
  #reflects(winner: Version | null, version: Version): boolean {
    const { versions, forgotten } = this.#view;
    if (winner !== null && replaces(version, winner)) return false;
    if (forgotten.has(version.mint)) return true;
    if (winner === null) return false;
    return versions.some(
      (heir) => (heir === version || replaces(heir, version)) && this.#winsOver(winner, heir),
    );
  }

  #winsOver(winner: Version, other: Version): boolean {
    if (replaces(other, winner)) return false;
    if (this.#book.showsSiblings(this.#key)) {
      if (!this.#book.isSurelyLive(other, this.#view.wallMs)) return true;
      if (!this.#view.isPut) return false;
    }
    return newestOf([winner.sibling, other.sibling]) === winner.sibling;
  }
}

function replaces({ record }: Version, { sibling }: Version): boolean {
  return covers(record.context, sibling.dot) && !holds(record, sibling);
}
