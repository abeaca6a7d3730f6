/** Recognizes the data directories of other stores, whose files are no keys. */

/** Ends a sentence such as "it is part of". */
export const WRANGLER_STATE =
  "wrangler's local state, which cannot be imported. Read its keys with `wrangler kv key list --local` " +
  "and `wrangler kv key get --local`, and import them as NDJSON";

/** The first match names the store, so the general patterns are last. */
const MARKS: readonly (readonly [path: RegExp, store: string])[] = [
  // A value's file is named by 32 random bytes and a time of 8.
  [/(?:^|\/)(?:miniflare-\w+\/|blobs\/[\da-f]{80}$)/, WRANGLER_STATE],
  [
    /\.(?:rdb|aof)$/,
    "the data of Redis or Valkey. Start a server on it, and import from its redis:// address",
  ],
  [
    /(?:^|\/)snap\/db$/,
    'the data of etcd. Start etcd on it, and convert the output of `etcdctl get --prefix "" -w json`',
  ],
  [/(?:^|\/)MANIFEST-\d{6}$/, "a database of LevelDB or RocksDB. Export its keys as NDJSON"],
  [/(?:^|\/)data\.mdb$/, "a database of LMDB. Export its keys as NDJSON"],
  [/(?:^|\/)PG_VERSION$/, "the data of PostgreSQL. Export a table as CSV"],
  [/(?:^|\/)ibdata1$/, "the data of MySQL or MariaDB. Export a table as CSV"],
  [/(?:^|\/)WiredTiger\.wt$/, "the data of MongoDB. Export a collection as CSV"],
  [
    /\.sqlite3?$/,
    "a database of SQLite. Import that file itself if it is Deno KV's, or else export a table as CSV",
  ],
];

/** Says which file belongs to which store, and what to do instead. Null if none does. `paths` are below `root`. */
export function foreignStoreIn(root: string, paths: readonly string[]): string | null {
  // The folder's own name counts too, since it may be a part of such a directory.
  const name = root.split(/[/\\]/).at(-1);
  for (const [mark, store] of MARKS) {
    const path = paths.find((each) => mark.test(`${name}/${each}`));
    if (path !== undefined) return `${path} is part of ${store}`;
  }
  return null;
}
