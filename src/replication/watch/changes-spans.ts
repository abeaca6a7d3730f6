/** The keys that a question for changes is about, in a form that is cheap to compare. */
import { byteString, bytesFromByteString } from "../../core/base/bytes.ts";
import { bisect } from "../../core/collections/bisect.ts";
import type { RowName } from "../../storage/contract/record-store.ts";
import type { ChangesQuestion } from "./changes-message.ts";
import { merged } from "./subscriptions.ts";

/** A row's namespace in two characters, then one character for each byte of its key. Sorts like `compareNames`. */
export type SortKey = string;

/** Follows every key of a namespace, because it is above any byte. */
const END = "\u0100";

/** Part of one namespace. `end` is exclusive. */
export interface Span {
  readonly start: SortKey;
  readonly end: SortKey;
}

export function sortKeyOf({ namespace, bytes }: RowName): SortKey {
  return String.fromCharCode(namespace >>> 16, namespace & 0xffff) + byteString(bytes);
}

export function nameOf(key: SortKey): RowName {
  const namespace = key.charCodeAt(0) * 0x10000 + key.charCodeAt(1);
  return { namespace, bytes: bytesFromByteString(key.slice(2)) };
}

/** The end of a span as a scan takes it. */
export function endOf({ end }: Span): Uint8Array | null {
  return end.slice(2) === END ? null : nameOf(end).bytes;
}

/** The question's ranges after its `afterKey`: in order, disjoint and not empty. */
export function spansOf({ ranges, afterKey }: ChangesQuestion): Span[] {
  const first = afterKey === null ? "" : `${sortKeyOf(afterKey)}\0`;
  return merged([...ranges]).flatMap(({ namespace, start: bytes, end: bound }) => {
    const from = sortKeyOf({ namespace, bytes });
    const hasBegun = from < first;
    const start = hasBegun ? first : from;
    const end = bound === null ? from.slice(0, 2) + END : sortKeyOf({ namespace, bytes: bound });
    return start < end ? [{ start, end }] : [];
  });
}

export function isInSpans(spans: readonly Span[], key: SortKey): boolean {
  const span = spans[bisect(spans, ({ end }) => end <= key)];
  return span !== undefined && span.start <= key;
}
