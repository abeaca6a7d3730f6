/** Between two polls of the cluster, and before a failed request is retried. */
export const POLL_MS = 2_000;
/** Between two reads of namespaces, of tokens, and of keys that are not watched. */
export const SLOW_POLL_MS = 5_000;
/** A request that takes longer counts as no response. Above the node's own timeout, whose error says more. */
export const REQUEST_TIMEOUT_MS = 30_000;
/** A value gets more time, for a link this slow. Nodes refuse slower uploads. */
export const TRANSFER_BYTES_PER_SECOND_MIN = 64 * 1024;
/** Rows that a folder loads at a time. "Load more" gets the next ones. */
export const FOLDER_ROWS = 100;
/** List requests for those rows. Each large subfolder costs one, so fewer rows may be shown. */
export const FOLDER_REQUESTS_MAX = 12;
/** Folders that open by themselves above a linked key. Deeper ones stay closed. */
export const REVEAL_DEPTH_MAX = 8;
/** Watch streams of all tabs together; further tabs poll. Browsers have only six HTTP/1.1 connections to a host. */
export const STREAMS_MAX = 3;
/** Events between two syncs. Above this, polling is cheaper for the nodes and for the browser. */
export const EVENTS_PER_BEAT_MAX = 2_500;
/** Polls before a watch is tried again that was too busy. */
export const POLLS_AFTER_FLOOD = 6;
/** How much of a value is fetched to show it. A longer one cannot be edited as text. */
export const FETCHED_BYTES_MAX = 1024 * 1024;
/** How much of a text is shown, to keep the page responsive. */
export const TEXT_BYTES_MAX = 64 * 1024;
/** How much of a binary value is shown as hex. */
export const HEX_BYTES_MAX = 4_096;
/** Deeper JSON gets no more indentation, whose size would be quadratic. */
export const JSON_INDENT_MAX = 32;
/** Keys that one confirmation deletes. Their names are held in memory; the dialog says if there are more. */
export const BULK_KEYS_MAX = 10_000;
/** To delete more keys than this, the user must type the name of the namespace. */
export const BULK_UNTYPED_MAX = 100;
/** Deletes in one batch: few enough to finish within a request's timeout. */
export const BULK_BATCH_KEYS = 200;
/** A bulk delete reads values up to this size in batches, to learn their versions. Each larger one costs a HEAD. */
export const BULK_VALUE_BYTES_MAX = 8 * 1024;
/** Those requests at a time, which leaves connections for the rest of the page. */
export const BULK_HEADS_MAX = 4;
/** Keys that the dialog of a bulk delete lists, until the user asks for all. */
export const BULK_ROWS = 100;
/** Retries in a row that delete nothing. Then the user must confirm again, since the keys may be in use by now. */
export const BULK_RETRIES_MAX = 30;
/** Charts drop older samples. */
export const CHART_SPAN_MS = 300_000;
/** Of the changed part of a value, this much is shown: its start and its end. */
export const DIFFERENCE_CHARS_MAX = 400;
/** The equal text that is shown before and after that part. */
export const DIFFERENCE_CONTEXT_CHARS = 30;
/** Namespaces whose usage a token without the right `metrics` is shown. Each poll of one costs it a list. */
export const OWN_USAGES_MAX = 10;
