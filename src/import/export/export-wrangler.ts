/**
 * The limits of `wrangler kv bulk put` (4.173) and Cloudflare. One invalid item makes wrangler reject the whole file,
 * or Cloudflare the whole request, so the export omits and reports such items.
 */
import type { ListedKey } from "../../client/contract/types.ts";
import { utf8Length } from "../../core/base/bytes.ts";
import { type ExportedValue, formatItem } from "../formats/bulk-write.ts";
import type { ItemFormat, LeftOut } from "./export-run.ts";

const METADATA_BYTES_MAX = 1024;
const LIFETIME_LEAST_SECONDS = 60;
/** Warn only about keys that expire this soon. */
const WARN_SECONDS = 3600;
/** Items per wrangler request, in file order. */
const REQUEST_ITEMS = 1000;
const REQUEST_BYTES_MAX = 100_000_000;
/** wrangler reads the file into one string, and this is V8's maximum string length. */
const FILE_BYTES_MAX = 0x1fffffe8;

export class WranglerFormat implements ItemFormat {
  readonly #nowMs: () => number;
  #requestBytes = 0;
  #isRequestTooLarge = false;
  /** Earliest expiry among the written items, in unix seconds. */
  #firstExpires = Number.POSITIVE_INFINITY;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  textOf(key: ListedKey, value: ExportedValue, index: number): Iterable<string> | LeftOut {
    const refused = refusalOf(key.name, value, this.#nowMs());
    if (refused !== null) return refused;
    this.#firstExpires = Math.min(this.#firstExpires, value.expires ?? Number.POSITIVE_INFINITY);
    if (index % REQUEST_ITEMS === 0) this.#requestBytes = 0;
    return this.#counted(formatItem("wrangler", key, value, index === 0), key.size);
  }

  *#counted(pieces: Iterable<string>, valueBytes: number): Generator<string, void, void> {
    let characters = 0;
    for (const piece of pieces) {
      characters += piece.length;
      yield piece;
    }
    // `valueBytes` accounts for multi-byte characters, `characters` for escapes.
    this.#requestBytes += Math.max(characters, valueBytes);
    this.#isRequestTooLarge ||= this.#requestBytes > REQUEST_BYTES_MAX;
  }

  warning(fileBytes: number): string | null {
    const inParts = "export the keys in parts, with --prefix";
    if (fileBytes > FILE_BYTES_MAX)
      return `wrangler cannot read a file of more than 512 MiB: ${inParts}`;
    if (this.#isRequestTooLarge)
      return `wrangler sends ${REQUEST_ITEMS} keys per request, and one request would exceed Cloudflare's limit of 100 MB: ${inParts}`;
    const leftSeconds = Math.floor(this.#firstExpires - this.#nowMs() / 1000);
    return leftSeconds < WARN_SECONDS
      ? `the first of these keys expires in ${leftSeconds} s: Cloudflare rejects a request if any key has less than ${LIFETIME_LEAST_SECONDS} s left`
      : null;
  }
}

/** Null if the item is acceptable. Keys and values always fit: Gyre's limits equal Cloudflare's. */
function refusalOf(key: string, value: ExportedValue, nowMs: number): LeftOut | null {
  const { expires, metadata } = value;
  if (expires !== undefined && expires - nowMs / 1000 < LIFETIME_LEAST_SECONDS) {
    const reason = `it expires within ${LIFETIME_LEAST_SECONDS} s, which Cloudflare does not allow`;
    return { reason, isExpiring: true };
  }
  const reason =
    key === "." || key === ".." ? "Cloudflare does not allow this key" : faultOf(metadata);
  return reason === null ? null : { reason, isExpiring: false };
}

function faultOf(metadata: unknown): string | null {
  if (metadata === undefined || metadata === null) return null;
  if (typeof metadata !== "object" || metadata instanceof Number)
    return "wrangler accepts only an object or an array as metadata";
  // wrangler serializes the metadata again, with its own number notation.
  const sent = JSON.stringify(JSON.parse(JSON.stringify(metadata)));
  return utf8Length(sent) > METADATA_BYTES_MAX
    ? `its metadata has more than ${METADATA_BYTES_MAX} bytes as wrangler writes it`
    : null;
}
