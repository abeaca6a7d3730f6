/** Lists keys for a command that must end, although clients may append keys faster than it handles them. */
import type { ListedKey, ListPage, ListPageOptions } from "../../client/contract/types.ts";
import { pagesOf } from "../../client/operations/pages.ts";
import { compareBytes, utf8Encode } from "../../core/base/bytes.ts";

type FetchPage = (options: ListPageOptions) => Promise<ListPage<ListedKey>>;

/**
 * Like `pagesOf`, but ends with the page that reaches the key which was last when the second page was due. A list does
 * not tell a new key from an overwritten one, so appends before that key are still listed.
 */
export async function* boundedPagesOf(
  wanted: ListPageOptions,
  fetchPage: FetchPage,
): AsyncGenerator<ListPage<ListedKey>, void, void> {
  let lastKey: Uint8Array | undefined;
  for await (const page of pagesOf(wanted, fetchPage)) {
    const name = page.keys.at(-1)?.name;
    const isAtBound =
      lastKey !== undefined && name !== undefined && compareBytes(utf8Encode(name), lastKey) >= 0;
    if (isAtBound || page.complete) {
      yield { ...page, complete: true };
      return;
    }
    yield page;
    lastKey ??= utf8Encode(await lastKeyOf(wanted, fetchPage));
  }
}

/** Empty if there is no key. */
async function lastKeyOf(wanted: ListPageOptions, fetchPage: FetchPage): Promise<string> {
  for await (const { keys } of pagesOf({ ...wanted, reverse: true }, fetchPage))
    if (keys[0] !== undefined) return keys[0].name;
  return "";
}
