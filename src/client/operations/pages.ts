import { GyreError } from "../contract/errors.ts";
import type { ListedKey, ListOptions, ListPage } from "../contract/types.ts";
import { namespacePath, withQuery } from "../contract/wire.ts";
import { limitsOf, pick, withInherited } from "../encoding/inherited.ts";
import type { Outgoing } from "../transport/upload.ts";

export function listRequest(namespace: string, options: ListOptions): Outgoing {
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
    // Nodes up to version 0.3.0 refuse the option, even if it is false.
    values: options.values ? true : undefined,
  });
  return {
    method: "GET",
    target,
    repeatable: true,
    isGet: true,
    accept: [200],
    ...limitsOf(options),
  };
}

/** Yields all pages, each key once. If a cursor expires under a slow consumer, resumes from the last key. */
export async function* pagesOf<Key extends ListedKey>(
  options: ListOptions,
  fetchPage: (options: ListOptions) => Promise<ListPage<Key>>,
): AsyncGenerator<ListPage<Key>, void, void> {
  let wanted = options;
  let last: string | undefined;
  for (;;) {
    let page: ListPage<Key>;
    try {
      page = await fetchPage(wanted);
    } catch (error) {
      const isExpired = error instanceof GyreError && error.code === "invalid_cursor";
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
