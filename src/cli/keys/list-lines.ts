/** The formats of `gyre list`. Each line is made from its own key alone, so that a list of any length can stream. */
import type { ListedKey, ListedValue } from "../../client/contract/types.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { formatTimeLeft } from "../../program/text/duration.ts";
import { humanBytes, isoTime, terminalName } from "../../program/text/output.ts";
import { contentField, valueFields } from "./get.ts";
import { quotedIfNeeded, safeJson, valueText } from "./watch-lines.ts";

/** The widths of the columns of `--long` on a terminal, which fit `1023 KiB`, a time in UTC and `3649d 23h`. */
const WIDTHS = { size: 8, expires: 20, ttl: 9 } as const;

type Listed = ListedKey | ListedValue;

export interface ListFormat {
  /** Precedes the first key. Empty, or a whole line. */
  readonly heading: string;
  /** Without the newline. */
  lineOf(key: Listed): string;
}

export function listFormat(
  { stdout, clock }: Pick<Platform, "stdout" | "clock">,
  flags: { readonly json?: boolean | undefined; readonly long?: boolean | undefined },
): ListFormat {
  if (flags.json === true) return { heading: "", lineOf: jsonLine };
  if (flags.long !== true)
    return { heading: "", lineOf: (key) => shortLine(key, stdout.isTerminal) };
  if (!stdout.isTerminal) return { heading: "", lineOf: tabbedLine };
  return {
    heading: `${columns("SIZE", "EXPIRES", "TTL", "KEY")}\n`,
    lineOf: (key) => alignedLine(key, clock.wallMs()),
  };
}

function shortLine(key: Listed, isTerminal: boolean): string {
  if ("bytes" in key) return nameAndValues(key);
  return isTerminal ? terminalName(key.name) : key.name;
}

/** For programs: exact bytes, and fields that hold no tab. */
function tabbedLine(key: Listed): string {
  const expires = key.expiration === undefined ? "never" : isoTime(key.expiration * 1000);
  return [key.size, expires, nameAndValues(key)].join("\t");
}

/** The key comes last, because only its width is unbounded. */
function alignedLine(key: Listed, nowMs: number): string {
  const size = humanBytes(key.size);
  const rest = shortLine(key, true);
  if (key.expiration === undefined) return columns(size, "never", "-", rest);
  const expiresMs = key.expiration * 1000;
  // This machine's clock may be ahead of the cluster's.
  return columns(size, isoTime(expiresMs), formatTimeLeft(Math.max(0, expiresMs - nowMs)), rest);
}

function columns(size: string, expires: string, ttl: string, key: string): string {
  return [
    size.padStart(WIDTHS.size),
    expires.padEnd(WIDTHS.expires),
    ttl.padEnd(WIDTHS.ttl),
    key,
  ].join("  ");
}

/** Tab-separated, as in `gyre watch`: the key, and each value that the conflict policy chose. */
function nameAndValues(key: Listed): string {
  const values = "bytes" in key ? key.values : [];
  const texts = values.map((value) => valueText({ value, size: value.bytes.length }));
  return [quotedIfNeeded(key.name), ...texts].join("\t");
}

function jsonLine(key: Listed): string {
  if (!("bytes" in key)) return JSON.stringify(key);
  const { name, size, expiration, metadata, contentType, etag, revision, context, siblings } = key;
  const content =
    key.values.length > 1
      ? { values: key.values.map(valueFields) }
      : { ...contentField(key), contentType, etag };
  return safeJson({ name, size, expiration, metadata, ...content, revision, context, siblings });
}
