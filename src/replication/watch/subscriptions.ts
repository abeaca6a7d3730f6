/** The watchers of a node, indexed by what they watch, and the key ranges that the polls need for them (rule 8). */
import { compareBytes, keyAfter, utf8Encode } from "../../core/base/bytes.ts";
import type { NamespaceId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { type KeyRange, successorOfPrefix } from "../../core/base/key-range.ts";
import { CHANGES_RANGES_MAX } from "../../core/base/limits.ts";

/** One key, or all keys with a prefix. */
export interface Subject {
  readonly text: string;
  readonly isPrefix: boolean;
}

/** The watchers of one subject. */
export interface Group<Member> {
  readonly range: KeyRange;
  readonly members: Set<Member>;
  /** The ranges of this version, and of all later ones, include the group's. */
  readonly sinceVersion: number;
}

export class Subscriptions<Member> {
  /** Both by namespace and text, in the form of `Key.id`. */
  readonly #keys = new Map<string, Group<Member>>();
  readonly #prefixes = new Map<string, Group<Member>>();
  /** How many prefixes have each length, and how many groups each namespace has. */
  readonly #lengths = new Map<number, number>();
  readonly #namespaces = new Map<number, number>();
  readonly #rangesMax: number;
  #ranges: readonly KeyRange[] | null = null;
  #removed = 0;
  /** Rises whenever the ranges may come to include further keys. Read it after `ranges()`. */
  version = 0;
  /** How many members were ever added. */
  arrivals = 0;

  constructor(rangesMax: number) {
    this.#rangesMax = rangesMax;
  }

  /** A range cannot be widened beyond its namespace. */
  hasSpaceFor(namespace: NamespaceId): boolean {
    return this.#namespaces.has(namespace) || this.#namespaces.size < CHANGES_RANGES_MAX;
  }

  add(namespace: NamespaceId, subject: Subject, member: Member): Group<Member> {
    const groups = subject.isPrefix ? this.#prefixes : this.#keys;
    const id = `${namespace}/${subject.text}`;
    let group = groups.get(id);
    if (group === undefined) {
      const start = utf8Encode(subject.text);
      const end = subject.isPrefix ? successorOfPrefix(start) : keyAfter(start);
      const range = { namespace, start, end };
      if (this.#ranges?.some((outer) => includes(outer, range)) !== true) {
        this.#ranges = null;
        this.version++;
      }
      group = { range, members: new Set(), sinceVersion: this.version };
      groups.set(id, group);
      count(this.#namespaces, namespace, 1);
      if (subject.isPrefix) count(this.#lengths, id.length, 1);
    }
    group.members.add(member);
    this.arrivals++;
    return group;
  }

  remove(namespace: NamespaceId, subject: Subject, member: Member): void {
    const groups = subject.isPrefix ? this.#prefixes : this.#keys;
    const id = `${namespace}/${subject.text}`;
    const group = groups.get(id);
    if (group === undefined || !group.members.delete(member) || group.members.size > 0) return;
    groups.delete(id);
    count(this.#namespaces, namespace, -1);
    if (subject.isPrefix) count(this.#lengths, id.length, -1);
    // Ranges that are too wide only cost rows, whereas sorting thousands for each departure would stall the node.
    const isWasteful = ++this.#removed * 8 >= this.#keys.size + this.#prefixes.size;
    if (isWasteful || !this.#namespaces.has(namespace)) this.#ranges = null;
  }

  /** Exactly those who watch the key, however wide the ranges are. */
  of({ id }: Pick<Key, "id">): Member[] {
    const found = [...(this.#keys.get(id)?.members ?? [])];
    for (const length of this.#lengths.keys()) {
      const group = length > id.length ? undefined : this.#prefixes.get(id.slice(0, length));
      for (const member of group?.members ?? []) found.push(member);
    }
    return found;
  }

  all(): Member[] {
    return this.#groups().flatMap(({ members }) => [...members]);
  }

  /** Sorted and disjoint. At most `rangesMax`, or one for each namespace. */
  ranges(): readonly KeyRange[] {
    if (this.#ranges !== null) return this.#ranges;
    this.#removed = 0;
    let ranges = merged(this.#groups().map(({ range }) => range));
    const max = Math.max(this.#rangesMax, this.#namespaces.size);
    // After a departure other neighbours are paired, so the result may include keys that the running polls do not.
    if (ranges.length > max) this.version++;
    while (ranges.length > max) ranges = paired(ranges);
    this.#ranges = ranges;
    return ranges;
  }

  #groups(): Group<Member>[] {
    return [...this.#keys.values(), ...this.#prefixes.values()];
  }
}

function count(counts: Map<number, number>, of: number, by: number): void {
  const sum = (counts.get(of) ?? 0) + by;
  if (sum === 0) counts.delete(of);
  else counts.set(of, sum);
}

function includes(outer: KeyRange, { namespace, start, end }: KeyRange): boolean {
  if (outer.namespace !== namespace || compareBytes(outer.start, start) > 0) return false;
  return outer.end === null || (end !== null && compareBytes(end, outer.end) <= 0);
}

/** Sorted and disjoint. Reorders its argument. */
export function merged(ranges: KeyRange[]): KeyRange[] {
  const disjoint: KeyRange[] = [];
  ranges.sort((a, b) => a.namespace - b.namespace || compareBytes(a.start, b.start));
  for (const range of ranges) {
    const last = disjoint.at(-1);
    if (last?.namespace !== range.namespace) disjoint.push(range);
    else if (last.end !== null && compareBytes(last.end, range.start) < 0) disjoint.push(range);
    else if (!includes(last, range)) disjoint[disjoint.length - 1] = { ...last, end: range.end };
  }
  return disjoint;
}

/** Joins each two neighbours of a namespace, with the keys between them. */
function paired(ranges: readonly KeyRange[]): KeyRange[] {
  const wider: KeyRange[] = [];
  for (let at = 0; at < ranges.length; at++) {
    const range = ranges[at] as KeyRange;
    const next = ranges[at + 1];
    if (next?.namespace === range.namespace) at++;
    wider.push({ ...range, end: (ranges[at] as KeyRange).end });
  }
  return wider;
}
