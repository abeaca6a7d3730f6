/**
 * Leaves deleted and expired keys out of one watcher's state, without a read (rule 24 of docs/internals/watch.md).
 *
 * At its first mark, the reader takes every key that it was not told for absent. So to omit a key is to send its
 * delete, and the omission must be as safe as that event would be. The reader must hold no value of the key, because
 * silence would not remove it. And a majority must hold the dead record, or a later read could return the old value.
 */
import { awaitsBallot, withoutPromise } from "../../core/atomic/columns.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import { sumOf } from "../../core/records/counter.ts";
import { equalRecords, isLive } from "../../core/records/record.ts";
import { routeOf } from "../routing/route.ts";
import type { Dispatcher } from "./dispatcher.ts";
import type { HubParts } from "./hub-parts.ts";
import type { NamedKey, Pass } from "./pass.ts";

/** The bits of a KeyFilter. Keys that share one only cause a read that was not needed. */
const SLOTS = 16_384;
/** Dead keys of one page that only some sources have left out. More: naming them all is cheaper than their reads. */
const UNEVEN_KEYS_MAX = 16;

type Parts = HubParts & { readonly dispatcher: Dispatcher };

export class DeadKeys {
  readonly #hub: Parts;
  /** Every key that the reader was told since its reset. */
  readonly #told = new KeyFilter();
  /**
   * The keys that the running pass must read even if they are dead: those told before it began, and those that the
   * hub's polls have told since. The reader may have a value of theirs that is older than the pass.
   *
   * The keys that the pass itself has told are left out, or a large state would fill every slot and nothing would be
   * omitted. That is safe even where the pass repeats a page. It read those keys after its first page, and its
   * positions are those of that page (rule 4), so a later delete is named again. By then a new pass has begun, or the
   * hub reads the key.
   */
  #toldOutsidePass = new KeyFilter();
  /**
   * The sources on whose word the last page has omitted a key that not all owners named.
   *
   * Their pages were not written at one instant. A may list a tombstone, lose its disk and rebuild without it, and only
   * then B receives that tombstone and lists it too. Two of three have named it, but no majority ever held it. A
   * confirmed read detects this by generations, which pages lack. So each of these sources must respond to one more
   * page from the same database, which shows that they all held the record at once. If all owners named the key, none
   * is left with an older value, and no witness is needed.
   */
  readonly #witnesses = new Set<NodeId>();
  /** Whether any key was omitted here. */
  hasOmitted = false;

  constructor(hub: Parts) {
    this.#hub = hub;
  }

  /** If so, the pass must not end before another page. */
  get awaitsWitnesses(): boolean {
    return this.#witnesses.size > 0;
  }

  beginPass(): void {
    this.#toldOutsidePass = this.#told.copy();
    // Those of an earlier pass have all failed, so it moved no position past its omissions.
    this.#witnesses.clear();
  }

  noteTold(key: Key, isFromPass: boolean): void {
    this.#told.add(key);
    if (!isFromPass) this.#toldOutsidePass.add(key);
  }

  /**
   * Call once for each page, as it arrives. Returns its keys that need a read, or null if a witness is lost: the
   * omissions of the previous page are then void, and the pass must repeat that page. It must also if it had to stop
   * skipping (rule 29).
   */
  filter(pass: Pass, keys: readonly NamedKey[]): NamedKey[] | null {
    const { step } = this.#hub.owners();
    // As for a mark, a source counts only under the present owners, and not while it is rebuilding.
    const heard = pass.scans.filter((scan) => scan.heard?.step === step).map((scan) => scan.source);
    const hasLostWitness = [...this.#witnesses].some((node) => !heard.includes(node));
    this.#witnesses.clear();
    if (hasLostWitness) return null;
    const { r, agreedTime } = this.#hub;
    const nowMs = Math.min(r.clock.nowForExpiryMs(), agreedTime().passedMs);
    const wanted = keys.filter((named) => !this.#tryOmit(named, heard, nowMs));
    this.hasOmitted ||= wanted.length < keys.length;
    if (!pass.skipsSettled) return wanted;
    // Rule 29: a source that has lagged, or is new, names what the others leave out.
    const { layout } = this.#hub.owners();
    const uneven = wanted.filter((named) =>
      isDead(named, layout.namespaceById(named.key.namespace)?.kind, nowMs),
    );
    if (uneven.length <= UNEVEN_KEYS_MAX) return wanted;
    pass.stopSkipping();
    return null;
  }

  #tryOmit(named: NamedKey, heard: readonly NodeId[], nowMs: number): boolean {
    const { key, sources } = named;
    const { layout } = this.#hub.owners();

    // The reader may hold a value, which only an event can remove.
    if (this.#toldOutsidePass.mayHave(key)) return false;

    // The key has a value, or the sources disagree.
    if (!isDead(named, layout.namespaceById(key.namespace)?.kind, nowMs)) return false;

    // Too few owners are known to have the record. A read writes it back (rule 6).
    const holders = sources.filter((node) => heard.includes(node));
    const holds = (node: NodeId): boolean => holders.includes(node);
    const isHeld = (set: readonly NodeId[]) => set.filter(holds).length >= majorityOf(set.length);
    const owners = routeOf(layout, key)?.owners;
    if (!owners?.writes.every(isHeld)) return false;

    // A read of the key is running, and may still bring the reader an older value.
    if (!this.#hub.dispatcher.omit(key)) return false;

    if (!owners.all.every(holds)) for (const node of holders) this.#witnesses.add(node);
    return true;
  }
}

/** A set of keys in constant memory, with one bit for each slot. It may claim a key that was never added. */
class KeyFilter {
  readonly #bits: Uint8Array;

  constructor(bits = new Uint8Array(SLOTS / 8)) {
    this.#bits = bits;
  }

  add({ hash }: Key): void {
    const slot = hash.lo % SLOTS;
    this.#bits[slot >> 3] = (this.#bits[slot >> 3] ?? 0) | (1 << (slot % 8));
  }

  mayHave({ hash }: Key): boolean {
    const slot = hash.lo % SLOTS;
    return ((this.#bits[slot >> 3] ?? 0) & (1 << (slot % 8))) !== 0;
  }

  copy(): KeyFilter {
    return new KeyFilter(this.#bits.slice());
  }
}

/** All heads are equal, and only a write can give the key a value again. */
function isDead({ heads }: NamedKey, kind: string | undefined, nowMs: number): boolean {
  // As in an atomic get, a higher promise shows that the ballot may have lost.
  const [first, ...others] = heads.map((head) => {
    if (head === null || kind !== "atomic") return head;
    return awaitsBallot(head) ? null : withoutPromise(head);
  });
  if (!first || !others.every((head) => head !== null && equalRecords(head, first))) return false;
  if (kind === "counters") return sumOf(first, nowMs) === null;
  return !dataOf(first).siblings.some((one) => isLive(one, nowMs));
}
