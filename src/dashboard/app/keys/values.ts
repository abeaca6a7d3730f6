/** Reads and writes keys exactly as they are stored. */
import { decodeEtag } from "../../../client/contract/wire.ts";
import { getJson, request, transferTimeout, withTimeout } from "../kit/api.ts";
import type { KeyPage, ListQuery } from "../model/folder-scan.ts";
import { FETCHED_BYTES_MAX } from "../model/limits.ts";

type Bytes = Uint8Array<ArrayBuffer>;
export type Sibling = Readonly<ReturnType<typeof siblingOf>>;

export interface StoredKey {
  readonly name: string;
  /** Path and query. */
  readonly target: string;
  readonly context: string | null;
  /** Of its value, or of all its siblings together. Null if the key is missing. */
  readonly etag: string | null;
  /** Empty if the key is missing. */
  readonly siblings: readonly Sibling[];
  /** Whether it also has deleted or expired siblings, which the conflict policy may prefer. */
  readonly hasDeletedSiblings: boolean;
}

/** The key goes in the query, because browsers normalize ".." in a path and nginx rejects %00 there. */
export const keyTarget = (namespace: string, key: string): string =>
  `/v1/kv/${namespace}?${new URLSearchParams({ key })}`;

/** A key that is taken to be missing, without a read. */
export function missingKey(namespace: string, name: string): StoredKey {
  const target = keyTarget(namespace, name);
  return { name, target, context: null, etag: null, siblings: [], hasDeletedSiblings: false };
}

/** The conflict policy is that of `readKey`, so that a condition is judged by the same siblings. */
export const writeTarget = ({ target }: StoredKey): string => `${target}&conflict=siblings`;

/** An ETag changes with the value, the content type, the metadata and the expiry. */
export const isSameVersion = (a: StoredKey, b: StoredKey): boolean =>
  a.etag === b.etag && (a.etag === null || a.hasDeletedSiblings === b.hasDeletedSiblings);

/** Includes the keys whose value a concurrent delete hides under the namespace's conflict policy. */
export function listKeys(
  namespace: string,
  query: Partial<ListQuery>,
  signal: AbortSignal,
): Promise<KeyPage> {
  const given = Object.entries(query).filter(([, value]) => value !== "");
  return getJson(`/v1/keys/${namespace}?${new URLSearchParams(given)}&conflict=siblings`, signal);
}

export async function readKey(
  namespace: string,
  name: string,
  signal = new AbortController().signal,
): Promise<StoredKey> {
  const target = keyTarget(namespace, name);
  const init = {
    headers: { accept: "multipart/mixed", range: `bytes=0-${FETCHED_BYTES_MAX - 1}` },
    signal: withTimeout(signal),
  };
  const { status, headers, body } = await request(`${target}&conflict=siblings`, init, [300, 404]);
  const key = {
    name,
    target,
    context: headers.get("gyre-context"),
    etag: status === 404 ? null : (decodeEtag(headers.get("etag")) ?? ""),
    hasDeletedSiblings: headers.has("gyre-deleted-siblings"),
  };
  if (status === 404) return { ...key, siblings: [] };
  return { ...key, siblings: status === 300 ? siblingsIn(body) : [siblingOf(headers, body)] };
}

export function siblingOf(headers: Headers, value: Bytes) {
  const expires = headers.get("gyre-expires");
  const range = headers.get("content-range");
  return {
    /** Shorter than `size` if the value is large. */
    value,
    size: range === null ? value.length : Number(range.split("/")[1]),
    contentType: headers.get("content-type") ?? "",
    /** Stays text: parsing it would round large numbers, and saving would store the result. */
    metadata: decodeURIComponent(headers.get("gyre-metadata") ?? ""),
    expires: expires === null ? null : Number(expires),
    modified: headers.get("last-modified"),
    acks: headers.get("gyre-acks"),
    etag: decodeEtag(headers.get("etag")) ?? "",
    revision: headers.get("gyre-revision"),
    dot: headers.get("gyre-dot"),
  };
}

/** Splits a multipart body. Unlike the JSON form, it has each sibling's metadata exactly as it is stored. */
function siblingsIn(body: Bytes): Sibling[] {
  const siblings = [];
  let start = 0;
  const nextLine = (): string => {
    const end = body.indexOf(13, start);
    if (end < 0) throw new Error("The response with the siblings is incomplete. Try again.");
    const line = new TextDecoder().decode(body.subarray(start, end));
    start = end + 2;
    return line;
  };
  while (!nextLine().endsWith("--")) {
    const headers = new Headers();
    for (let line = nextLine(); line !== ""; line = nextLine()) {
      const colon = line.indexOf(":");
      headers.set(line.slice(0, colon), line.slice(colon + 1));
    }
    const end = start + Number(headers.get("content-length"));
    siblings.push(siblingOf(headers, body.subarray(start, end)));
    start = end + 2;
  }
  return siblings;
}

export async function wholeValue(
  { target }: StoredKey,
  { value, size, etag }: Sibling,
  stop = new AbortController().signal,
): Promise<Bytes> {
  if (value.length === size) return value;
  const signal = AbortSignal.any([stop, transferTimeout(size)]);
  return (await request(`${target}&conflict=siblings`, { headers: { "if-match": etag }, signal }))
    .body;
}

/** A write to `writeTarget` with these replaces what was shown. If the key has changed since, it gets 412. */
export function headersOfSeen({ context, etag }: StoredKey): Record<string, string> {
  return {
    ...(context !== null && { "gyre-context": context }),
    ...(etag === null ? { "if-none-match": "*" } : { "if-match": etag }),
  };
}

/** The text in the first `bytesMax` bytes, without a character that is cut there. Null for a binary value. */
export function textOf({ value, size }: Sibling, bytesMax = value.length): string | null {
  try {
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    const text = decoder.decode(value.subarray(0, bytesMax), { stream: bytesMax < size });
    return text.includes("\0") ? null : text;
  } catch {
    return null;
  }
}
