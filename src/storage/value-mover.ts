import { isBytes, utf8Decode } from "../core/base/bytes.ts";
import type { Hasher } from "../core/base/hasher.ts";
import { parseNamespaceId } from "../core/base/ids.ts";
import { type Key, makeKey } from "../core/base/key.ts";
import { LARGE_VALUE_BYTES } from "../core/base/limits.ts";
import type { CausalRecord, Sibling } from "../core/records/version.ts";
import { DiskFullError } from "../env/disk.ts";
import type { Worker } from "../env/worker.ts";
import { VALUES_MOVED_META } from "./contract/meta-names.ts";
import type { PlacedRow } from "./contract/record-store.ts";
import { WalkCursor, type WalkedStore } from "./contract/row-walk.ts";

const REST_MS = 10_000;
/** With this many keys waiting, the walk goes on without the mover. */
const KEYS_MAX = 10_000;

type Rows = Pick<WalkedStore, "meta" | "read" | "scanHeads" | "values" | "walk" | "write">;

/**
 * Moves inline large values into files, one at a time so that requests are served meanwhile. Such values come from
 * programs before format 4, or from later writes of a record that contained one.
 */
export class ValueMover implements Worker {
  readonly name = "move-values";
  readonly #store: Rows;
  readonly #cursor: WalkCursor;
  /** The keys with inline large values, by id. */
  readonly #keys = new Map<string, Key>();

  /** `isUnclean`: the last process may have written inline large values without recording that. */
  constructor(store: Rows, hasher: Hasher, isUnclean: boolean) {
    this.#store = store;
    this.#cursor = new WalkCursor(store.walk, this.name, {
      work: () => (this.#cursor.isDone || this.#keys.size >= KEYS_MAX ? null : "value-files"),
      visit: ({ namespace, keyBytes }, head) => {
        if (!head?.siblings.some(({ valueBytes }) => valueBytes > LARGE_VALUE_BYTES)) return;
        const key = makeKey(hasher, parseNamespaceId(namespace), utf8Decode(keyBytes));
        this.#keys.set(key.id, key);
      },
    });
    if (!isUnclean && store.meta.get(VALUES_MOVED_META) !== undefined) this.#cursor.finish();
  }

  /** Call when a row was written with its values inline. */
  wrote(key: Key, record: CausalRecord): void {
    if (record.siblings.some(isWhole)) this.#keys.set(key.id, key);
  }

  /** Whether inline large values may remain. */
  get isDue(): boolean {
    return !this.#cursor.isDone || this.#keys.size > 0;
  }

  readonly step = async (): Promise<number> => {
    const [key] = this.#keys.values();
    if (key === undefined) return this.#cursor.isDone ? REST_MS : this.#cursor.step();
    await this.#store.walk.scheduler.turn("value-files");
    this.#keys.delete(key.id);
    try {
      await this.#move(key);
    } catch (error) {
      this.#keys.set(key.id, key);
      if (error instanceof DiskFullError) return REST_MS;
      throw error;
    }
    return 0;
  };

  async #move(key: Key): Promise<void> {
    const found = this.#store.read(key);
    if (found.state !== "record" || !found.record.siblings.some(isWhole)) return;
    const releases: (() => void)[] = [];
    try {
      const siblings: Sibling[] = [];
      for (const sibling of found.record.siblings) {
        const { value } = sibling;
        if (!(isWhole(sibling) && isBytes(value))) {
          siblings.push(sibling);
          continue;
        }
        const taken = await this.#take(key, value);
        releases.push(taken.release);
        siblings.push({ ...sibling, value: taken.value });
      }
      // Skip a row that was overwritten meanwhile. If the new one has inline large values, `wrote` has queued it.
      const row = this.#rowOf(key);
      if (row?.sequence !== found.sequence || row.state !== "record") return;
      this.#store.write(key, { ...found.record, siblings }, found.minted, row.head);
    } finally {
      for (const release of releases) release();
    }
  }

  async #take(key: Key, value: Uint8Array) {
    const writer = this.#store.values.begin(key, "value-files");
    try {
      await writer.write(value);
      return await writer.end();
    } catch (error) {
      writer.abandon();
      throw error;
    }
  }

  /** Reads only the head. */
  #rowOf({ namespace, bytes }: Key): PlacedRow | undefined {
    const range = { namespace, start: bytes, end: null, reverse: false, limit: 1 };
    return this.#store.scanHeads(range).rows[0];
  }
}

function isWhole({ value }: Sibling): boolean {
  return isBytes(value) && value.length > LARGE_VALUE_BYTES;
}
