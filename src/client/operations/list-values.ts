/** Implements lists with `values: true`, also against nodes up to version 0.3.0, which lack the option. */

import type {
  BatchResult,
  GyreClient,
  GyreValue,
  ListedKey,
  ListedValue,
  ListOptions,
  ListPage,
} from "../contract/types.ts";
import { fromBase64 } from "../contract/wire.ts";
import { Value } from "../encoding/content.ts";
import { limitsOf, pick, withInherited } from "../encoding/inherited.ts";
import { liveValues, readSiblings, type WireSibling } from "../encoding/responses.ts";
import { isOwnGyreError } from "./own-errors.ts";
import type { Time } from "./pace.ts";
import { RateLimitCache } from "./rate-limit-cache.ts";

/** As much as a newer node puts on a page. */
const VALUES_PAGE_BYTES = 4 * 1024 * 1024;

/** Without `value` and `siblings` if the node has left the value out. */
interface WireItem
  extends ListedKey,
    Pick<BatchResult, "value" | "contentType" | "etag" | "context" | "revision"> {
  readonly siblings?: WireSibling[];
  readonly siblingCount?: number;
}

type Lister = GyreClient & { readonly time: Time };
type FetchPage = (options: ListOptions) => Promise<ListPage<WireItem>>;

export async function valuePage(
  client: Lister,
  options: ListOptions,
  fetchPage: FetchPage,
): Promise<ListPage<ListedValue>> {
  // A weaker read than the list could miss a listed key.
  const terms = {
    ...pick(options, "namespace", "timeoutMs", "signal", "conflict"),
    consistency: options.consistency ?? "quorum",
    sloppy: false,
  };
  const page = await fetchPage(options).catch((error: unknown) => {
    const isInvalid = isOwnGyreError(error, terms) && error.status === 400;
    if (!(isInvalid && error.message.includes('option "values"'))) throw error;
    return listAndBatch(client, options, terms, fetchPage);
  });
  const keys: ListedValue[] = [];
  for (const item of page.keys) {
    const { name, value, siblings, contentType = "", metadata, expiration = null } = item;
    let values: readonly GyreValue[];
    let { etag = null, context = null, siblingCount = 1, revision } = item;
    if (siblings) values = readSiblings(siblings, name);
    else if (value !== undefined) {
      values = [
        new Value({ bytes: fromBase64(value), contentType, metadata, expires: expiration }, name),
      ];
    } else {
      const got = await client.get(name, { ...terms, fresh: true });
      if (got.status === "missing") continue;
      values = liveValues(got);
      ({ context } = got);
      if (got.status === "found") ({ etag, revision, siblings: siblingCount } = got);
    }
    const newest = values[0] as GyreValue;
    keys.push(
      Object.assign(new Value(newest, name), {
        name,
        size: newest.bytes.length,
        ...(newest.expires !== null && { expiration: newest.expires }),
        etag,
        context,
        siblings: Math.max(siblingCount, values.length),
        ...(revision && { revision }),
        values,
      }),
    );
  }
  return { ...page, keys };
}

/** Makes the page that a newer node would send: it ends at the same size, and at what the rate limit allows. */
async function listAndBatch(
  client: Lister,
  options: ListOptions,
  terms: Parameters<GyreClient["batch"]>[1],
  fetchPage: FetchPage,
): Promise<ListPage<WireItem>> {
  const wanted = { ...withInherited(options), values: false };
  let page = await fetchPage(wanted);
  const rateLimit = new RateLimitCache(client, options.namespace ?? client.namespace, client.time);
  await rateLimit.refresh(page.keys.length, limitsOf(options));
  let bytes = 0;
  const fitting = page.keys.filter(({ size }) => {
    bytes += size;
    return bytes <= VALUES_PAGE_BYTES;
  });
  // Such a node admits a batch of any size, and then refuses all tokens until it is paid for.
  const limit = rateLimit.pace(0.5).size(fitting.length);
  // Only a node can make a cursor.
  if (limit < page.keys.length) page = await fetchPage({ ...wanted, limit });
  const small = page.keys.filter(({ size }) => size <= VALUES_PAGE_BYTES);
  const gets = small.map(({ name }) => ({ op: "get", key: name }) as const);
  const results = gets.length > 0 ? await client.batch(gets, terms) : [];
  let next = 0;
  const keys = page.keys.flatMap((key) => {
    const result = key === small[next] ? results[next++] : undefined;
    // Siblings can overflow the response.
    if (!result || result.status === 413) return key;
    if (result.error?.["code"] === "not_found") return [];
    // Reading a failed result throws its GyreError.
    if (result.error) result.text();
    return { ...result, name: key.name, expiration: result.expires } as unknown as WireItem;
  });
  return { ...page, keys };
}
