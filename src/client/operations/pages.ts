/** Lists: the request for a page, and the iteration over all pages. */

import { ownKey } from "../confinement/keys.ts";
import { cannotUse, checkList, checkType } from "../contract/checks.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { LIST_OPTIONS, PAGE_OPTIONS } from "../contract/option-names.ts";
import type { ListedKey, ListOptions, ListPage, ListPageOptions } from "../contract/types.ts";
import { namespacePath, withQuery } from "../contract/wire.ts";
import { limitsOf, pick, pickKnown, withInherited } from "../encoding/inherited.ts";
import { readJson } from "../encoding/responses.ts";
import type { Outgoing, Requester } from "../transport/request.ts";
import type { Defaults } from "./defaults.ts";
import { inNamespace } from "./namespaces.ts";
import { isOwnGyreError } from "./own-errors.ts";

/** A node refuses a larger page. */
const PAGE_KEYS_MAX = 1000;

/** Implements GyreClient.list. */
export async function* listKeys(
  options: ListOptions,
  fetchPage: (options: ListPageOptions) => Promise<ListPage>,
): AsyncGenerator<ListedKey, void, void> {
  checkList(options);
  // Other stores mean either by it, and to guess wrong would shorten a list or lengthen it.
  if ((options as ListPageOptions).limit !== undefined)
    throw cannotUse(
      "limit with list: use maxKeys to end the list, or pageSize for the keys in one request",
    );
  refuseUnknown("list", options, LIST_OPTIONS);
  const maxKeys = options.maxKeys ?? undefined;
  checkCount("maxKeys", maxKeys, 0);
  if (maxKeys === 0) return;
  const wanted = withPageSize(options);
  // Later pages do not shrink to the keys that are left: a small page is slow to cross a run of deleted keys.
  const isShort = maxKeys !== undefined && maxKeys < (wanted.limit ?? PAGE_KEYS_MAX);
  let count = 0;
  for await (const { keys } of pagesOf(
    isShort ? { ...wanted, limit: maxKeys } : wanted,
    fetchPage,
  )) {
    for (const key of keys) {
      yield key;
      if (++count === maxKeys) return;
    }
  }
}

/** The options of a page, with `pageSize` as `limit`, which is its name in a request. */
export function withPageSize(given: ListPageOptions): ListPageOptions {
  const { pageSize, ...options } = pickKnown(given, PAGE_OPTIONS);
  if (options.end === "") throw cannotUse("an empty end: for no bound, leave it out");
  if (pageSize === undefined || pageSize === null) return options;
  if (options.limit !== undefined) throw cannotUse("limit with pageSize: give only pageSize");
  checkCount("pageSize", pageSize, 1);
  return { ...options, limit: Math.min(pageSize, PAGE_KEYS_MAX) };
}

/** Undefined and Infinity pass. */
function checkCount(name: string, count: number | undefined, min: number): void {
  checkType(name, count, "number");
  if (count !== undefined && (count < min || count !== Math.floor(count)))
    throw cannotUse(`${count} as ${name}: want a whole number from ${min}`);
}

type ListMode = "count" | "forDelete";

/** REQUIRES: the options come from `withPageSize`. */
export async function requestPage(
  defaults: Defaults,
  sender: Requester,
  options: ListPageOptions,
  mode?: ListMode,
): Promise<ListPage> {
  const { prefix, numbers } = defaults;
  const namespace = options.namespace ?? defaults.namespace;
  const request = listRequest(namespace, prefix ? withWholeRange(prefix, options) : options, mode);
  const response = await inNamespace(sender.send(request), defaults.kindOf(namespace), request);
  const page = readJson(response, numbers, "keys") as ListPage;
  if (prefix === "") return page;
  return { ...page, keys: page.keys.map((key) => ({ ...key, name: ownKey(prefix, key.name) })) };
}

/** Whether a node of 0.8 has refused the mode of a list. */
export function lacksListMode(error: unknown, options: ListPageOptions): boolean {
  const isOwn = isOwnGyreError(error, limitsOf(options));
  return isOwn && /Unknown query option "(count|forDelete)"/.test(error.message);
}

/** Null if the count cannot go on this way: its cursor has expired, or the node can only list. */
export async function requestCount(
  defaults: Defaults,
  sender: Requester,
  options: ListPageOptions,
): Promise<(ListPage & { readonly count: number }) | null> {
  try {
    const page = await requestPage(defaults, sender, options, "count");
    return page as ListPage & { readonly count: number };
  } catch (error) {
    const isExpired = isOwnGyreError(error, limitsOf(options)) && error.code === "invalid_cursor";
    if (isExpired || lacksListMode(error, options)) return null;
    throw error;
  }
}

/** A node lists only keys with `prefix`, whatever the bounds are. */
function withWholeRange(prefix: string, options: ListPageOptions): ListPageOptions {
  const whole = (bound: string | undefined) => (bound === undefined ? bound : prefix + bound);
  const { start, end } = options;
  return { ...options, prefix: whole(options.prefix ?? ""), start: whole(start), end: whole(end) };
}

function listRequest(namespace: string, options: ListPageOptions, mode?: ListMode): Outgoing {
  const query = pick(
    options,
    "prefix",
    "start",
    "end",
    "reverse",
    "limit",
    "cursor",
    "conflict",
    "consistency",
  );
  const target = withQuery(namespacePath("keys", namespace), {
    ...query,
    values: options.values ? true : undefined,
    ...(mode && { [mode]: true }),
  });
  return {
    method: "GET",
    target,
    repeatable: true,
    kind: "lookup",
    reads: { namespace, keys: [options.prefix ?? ""] },
    accept: [200],
    ...limitsOf(options),
  };
}

/** Yields all pages, each key once. If a cursor expires under a slow consumer, resumes from the last key. */
export async function* pagesOf<Key extends ListedKey>(
  options: ListPageOptions,
  fetchPage: (options: ListPageOptions) => Promise<ListPage<Key>>,
): AsyncGenerator<ListPage<Key>, void, void> {
  let wanted = options;
  let last: string | undefined;
  for (;;) {
    let page: ListPage<Key>;
    try {
      page = await fetchPage(wanted);
    } catch (error) {
      const isExpired = isOwnGyreError(error, limitsOf(options)) && error.code === "invalid_cursor";
      if (!(isExpired && last)) throw error;
      const rest = options.reverse === true ? { end: last } : { start: last };
      wanted = { ...withInherited(options), ...rest, cursor: undefined };
      continue;
    }
    // `start` is inclusive.
    const keys = page.keys.filter(({ name }) => name !== last);
    yield { ...page, keys };
    if (page.complete || page.cursor === undefined) return;
    last = keys.at(-1)?.name ?? last;
    wanted = { ...withInherited(wanted), cursor: page.cursor };
  }
}
