/**
 * A small map that every member holds in full, in memory and in its meta values. Namespace settings and access tokens
 * are two of them.
 *
 * Rows only ever merge, so members converge whatever the order of messages. A change is sent to all members at once
 * (broadcast.ts). Gossip compares digests to find a member that missed it, and the two then exchange their rows, one
 * part of the keys in each message.
 */
import { decode, encode } from "@msgpack/msgpack";
import type { Env } from "../../env/env.ts";
import type { MetaStore, MetaValues } from "../../env/meta-store.ts";
import type { WireValue } from "../peers/wire/peer-channel.ts";

type Key = string | number;

/** What differs from map to map. */
export interface MapRules<K extends Key, Row> {
  /** A row's meta value has the name `prefix + key`. */
  readonly prefix: string;
  readonly keyOf: (row: Row) => K;
  readonly encode: (row: Row) => WireValue;
  /** @throws if the stored value is unreadable */
  readonly decode: (stored: WireValue) => Row;
  /** Logs an unreadable row. It is skipped instead of failing the start, because a peer will send it again. */
  readonly onUnreadable: (name: string, error: unknown) => void;
  /** REQUIRES: commutative, associative and idempotent. */
  readonly merge: (a: Row, b: Row) => Row;
  /** Whether merging `row` into `other` would change `other`. */
  readonly addsTo: (row: Row, other: Row) => boolean;
  /** What the digest hashes. REQUIRES: it changes only with a call of `store`, `delete` or `forget`. */
  readonly summary: () => readonly WireValue[];
  readonly digestBytes: number;
  /** Called whenever a row enters, changes or leaves, also while the constructor loads them. */
  readonly onChange?: (before: Row | undefined, after: Row | undefined) => void;
}

export interface MapParts {
  readonly env: Pick<Env, "crypto">;
  readonly meta: MetaStore;
}

export class ReplicatedMap<K extends Key, Row> {
  readonly #parts: MapParts;
  readonly #rules: MapRules<K, Row>;
  readonly #rows = new Map<K, Row>();
  #digest: Uint8Array | undefined;

  constructor(parts: MapParts, rules: MapRules<K, Row>) {
    this.#parts = parts;
    this.#rules = rules;
    for (const name of parts.meta.names(rules.prefix)) {
      try {
        const bytes = parts.meta.get(name);
        if (bytes !== undefined) this.#set(rules.decode(decode(bytes) as WireValue));
      } catch (error) {
        rules.onUnreadable(name, error);
      }
    }
  }

  get(key: K): Row | undefined {
    return this.#rows.get(key);
  }

  /** All rows, or those of one part of the keys. */
  rows(isInPart: (key: K) => boolean = () => true): Row[] {
    return [...this.#rows.values()].filter((row) => isInPart(this.#rules.keyOf(row)));
  }

  /** Two members have the same digest if, and only if, they have the same summary. */
  digest(): Uint8Array {
    const { summary, digestBytes } = this.#rules;
    this.#digest ??= this.#parts.env.crypto.sha256(encode(summary())).slice(0, digestBytes);
    return this.#digest;
  }

  /** The rows that `received` would change, as they would be afterwards. Stores nothing. */
  changesFrom(received: readonly Row[]): Map<K, Row> {
    const { keyOf, addsTo, merge } = this.#rules;
    const changes = new Map<K, Row>();
    for (const row of received) {
      const key = keyOf(row);
      const known = changes.get(key) ?? this.#rows.get(key);
      if (known === undefined) changes.set(key, row);
      else if (addsTo(row, known)) changes.set(key, merge(known, row));
    }
    return changes;
  }

  /** What to return to a member that has sent all its rows of a part: those that it lacks, or has in an older state. */
  newsFor(sent: readonly Row[], isInPart: (key: K) => boolean): Row[] {
    const { keyOf, addsTo } = this.#rules;
    const theirs = new Map(sent.map((row) => [keyOf(row), row]));
    return this.rows().filter((row) => {
      const other = theirs.get(keyOf(row));
      return other === undefined ? isInPart(keyOf(row)) : addsTo(row, other);
    });
  }

  /** Replaces rows, in one commit with the meta values `beside`. @throws DiskFullError, and then changes nothing */
  store(rows: readonly Row[], beside: MetaValues = new Map()): void {
    const rules = this.#rules;
    const values = rows.map(
      (row) => [rules.prefix + rules.keyOf(row), encode(rules.encode(row))] as const,
    );
    this.#parts.meta.setAll(new Map([...values, ...beside]));
    for (const row of rows) this.#set(row);
    this.#digest = undefined;
  }

  /**
   * Deletes rows, in one commit with the meta values `beside`. A peer may send them again, so the caller must know them
   * when they return. @throws DiskFullError, and then changes nothing
   */
  delete(keys: readonly K[], beside: readonly string[] = []): void {
    this.#parts.meta.delete(...keys.map((key) => this.#rules.prefix + key), ...beside);
    this.forget(keys);
  }

  /** Removes rows from memory only. The next start loads them again. */
  forget(keys: readonly K[]): void {
    for (const key of keys) {
      this.#rules.onChange?.(this.#rows.get(key), undefined);
      this.#rows.delete(key);
    }
    this.#digest = undefined;
  }

  #set(row: Row): void {
    const key = this.#rules.keyOf(row);
    this.#rules.onChange?.(this.#rows.get(key), row);
    this.#rows.set(key, row);
  }
}
