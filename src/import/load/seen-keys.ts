/** Finds the keys that a file has twice. Keeps only digests, because the keys may not fit in memory. */
import { utf8Encode } from "../../core/base/bytes.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { BulkItem, ParsedItem } from "../formats/bulk-item.ts";
import type { Input } from "./input.ts";

/** Each table grows alone, so that growth never needs twice the memory, or an array beyond a runtime's limit. */
const TABLES = 256;
const SLOTS_LEAST = 16;
const LOAD_MAX = 0.75;

/** The same input, whose notes also name the items that a later, different one replaces. */
export function notingRepeats(platform: Platform, input: Input): Input {
  const seen = new SeenKeys(platform);
  async function* items(): AsyncGenerator<ParsedItem, void, void> {
    for await (const parsed of input.items) {
      if (parsed.status === "item" && seen.replaces(parsed.item))
        input.notes.skip("a later item has the same key", parsed.item.key, "repeated-keys");
      yield parsed;
    }
  }
  return { ...input, items: items() };
}

class SeenKeys {
  readonly #platform: Pick<Platform, "sha256">;
  readonly #tables = new Map<number, DigestTable>();

  constructor(platform: Pick<Platform, "sha256">) {
    this.#platform = platform;
  }

  /** Remembers the item. True if the last one with its key had another text. */
  replaces({ key, raw }: BulkItem): boolean {
    const ofKey = this.#hexOf(utf8Encode(key));
    const at = Number.parseInt(ofKey.slice(-4), 16) % TABLES;
    const table = this.#tables.getOrInsertComputed(at, () => new DigestTable());
    const ofText = wordOf(this.#hexOf(raw.text));
    const before = table.swap(wordOf(ofKey), ofText);
    return before !== 0n && before !== ofText;
  }

  #hexOf(bytes: Uint8Array): string {
    const sum = this.#platform.sha256();
    sum.update(bytes);
    return sum.hex();
  }
}

/** 64 bits, and never 0. With its table's 8 bits, a billion keys give a false repeat in one import of 10,000. */
function wordOf(hex: string): bigint {
  return BigInt(`0x${hex.slice(0, 16)}`) || 1n;
}

/** Open addressing. A slot is a key and a value, and the key 0 marks a free one. */
class DigestTable {
  #words = new BigUint64Array(2 * SLOTS_LEAST);
  #size = 0;

  /** Returns the key's previous value, or 0. */
  swap(key: bigint, value: bigint): bigint {
    const words = this.#words;
    let at = 2 * Number(key % BigInt(words.length / 2));
    while (words[at] !== 0n && words[at] !== key) at = (at + 2) % words.length;
    const before = words[at + 1] ?? 0n;
    words[at] = key;
    words[at + 1] = value;
    if (before === 0n && ++this.#size > (LOAD_MAX * words.length) / 2) this.#grow();
    return before;
  }

  #grow(): void {
    const old = this.#words;
    this.#words = new BigUint64Array(2 * old.length);
    this.#size = 0;
    for (let at = 0; at < old.length; at += 2)
      if (old[at] !== 0n) this.swap(old[at] ?? 0n, old[at + 1] ?? 0n);
  }
}
