/**
 * Revoked tokens are kept for ever, so a part can outgrow a message. Two nodes then sync it in pages, in the order of
 * the ids. Either side may end a page: the requester with `IdRange.until`, the responder by naming the next id.
 */
import type { TokenRow } from "./token-row.ts";

/** Twice what a part has in a cluster with TOKENS_MAX tokens, so most clusters never need a second page. */
export const PAGE_ROWS_MAX = 1250;

export interface IdRange {
  readonly from: string;
  /** Exclusive. */
  readonly until: string;
}

/** Ids are hex digits, which sort before "g". */
export const ALL_IDS: IdRange = { from: "", until: "g" };

export interface Page {
  readonly rows: readonly TokenRow[];
  /** The lowest id that was left out, if any. */
  readonly nextId: string | undefined;
}

export function firstPage(rows: readonly TokenRow[]): Page {
  const sorted = rows.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  return { rows: sorted.slice(0, PAGE_ROWS_MAX), nextId: sorted[PAGE_ROWS_MAX]?.id };
}
