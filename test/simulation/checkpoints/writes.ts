/** The writes of a trial, and what the store holds after each. A crash may undo only the newest, unacknowledged ones. */
import { utf8Decode, utf8Encode } from "../../../src/core/base/bytes.ts";
import type { StoreBench } from "../../support/store-bench.ts";
import type { SeededRandom } from "../seeded-random.ts";

const KEYS = Array.from({ length: 8 }, (_, i) => `key-${i}`);
const META = "promise";
/** Within a page, most of one, and several. */
const VALUE_BYTES = [40, 40, 3_000, 10_000];
const NONE = "absent";

/** Each key's value and the meta row, without their padding. */
export function contentOf({ store, values }: StoreBench): string {
  const rows = KEYS.map((key) => String(values(key)).trimEnd());
  const meta = store.meta.get(META);
  return [...rows, meta === undefined ? NONE : utf8Decode(meta)].join();
}

export class Writes {
  readonly #random: SeededRandom;
  /** The content before the first write, and after each. */
  readonly #contents = [[...KEYS, META].map(() => NONE).join()];
  /** The puts of the running process that are not acknowledged yet, oldest first. */
  #waiting: { readonly index: number; isDurable(): boolean }[] = [];
  #acknowledged = 0;
  #count = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  get newest(): string {
    return this.#contents.at(-1) as string;
  }

  /** What a crash may leave now. */
  get allowed(): readonly string[] {
    this.#acknowledged =
      this.#waiting.findLast((put) => put.isDurable())?.index ?? this.#acknowledged;
    return this.#contents.slice(this.#acknowledged);
  }

  /** A put, a change of a meta row, or a removal. None of them has to block. */
  any(bench: StoreBench): void {
    const { store } = bench;
    const slot = this.#random.below(KEYS.length);
    const kind = this.#random.pick(["put", "put", "put", "put", "meta", "removal"]);
    const key = bench.key(KEYS[slot] as string);
    const found = store.read(key);
    if (kind === "meta") store.meta.set(META, utf8Encode(this.#next(KEYS.length)));
    else if (kind === "removal" && found.state === "record" && store.mayCommit) {
      this.#next(slot, NONE);
      store.remove([{ key, sequence: found.sequence }]);
    } else this.#put(bench, slot, this.#random.pick(VALUE_BYTES));
  }

  /** Overwrites every key with a value of this size. */
  all(bench: StoreBench, valueBytes: number): void {
    for (const slot of KEYS.keys()) this.#put(bench, slot, valueBytes);
  }

  /** A new process serves this content, so that no later crash may undo it. */
  restarted(content: string): void {
    this.#contents.splice(0, this.#contents.length, content);
    this.#waiting = [];
    this.#acknowledged = 0;
  }

  #put({ store, write }: StoreBench, slot: number, valueBytes: number): void {
    const sequence = write(KEYS[slot] as string, this.#next(slot).padEnd(valueBytes));
    const index = this.#contents.length - 1;
    this.#waiting.push({ index, isDurable: () => store.isDurable(sequence) });
  }

  /** Call before the write, which may reach a crash point. */
  #next(slot: number, value = `v${++this.#count}`): string {
    this.#contents.push(this.newest.split(",").with(slot, value).join());
    return value;
  }
}
