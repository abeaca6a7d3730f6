/** Implements lists with `values: true`. */

import type {
  BatchResult,
  GyreClient,
  GyreValue,
  ListedKey,
  ListedValue,
  ListPage,
  ListPageOptions,
} from "../contract/types.ts";
import { fromBase64 } from "../contract/wire.ts";
import { Value } from "../encoding/content.ts";
import { pick } from "../encoding/inherited.ts";
import { liveValues, readSiblings, type WireSibling } from "../encoding/responses.ts";

/** Without `value` and `siblings` if the node has left the value out. */
interface WireItem
  extends ListedKey,
    Pick<BatchResult, "value" | "contentType" | "etag" | "context" | "revision"> {
  readonly siblings?: WireSibling[];
  readonly siblingCount?: number;
}

type FetchPage = (options: ListPageOptions) => Promise<ListPage<WireItem>>;

export async function valuePage(
  client: GyreClient,
  options: ListPageOptions,
  fetchPage: FetchPage,
): Promise<ListPage<ListedValue>> {
  // A weaker read than the list could miss a listed key.
  const terms = {
    ...pick(options, "namespace", "timeoutMs", "signal", "conflict"),
    consistency: options.consistency ?? "quorum",
    sloppy: false,
  };
  const page = await fetchPage(options);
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
