import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { ListQuery } from "../../../../src/dashboard/app/model/folder-scan.ts";
import { type Folder, KeyTree } from "../../../../src/dashboard/app/model/key-tree.ts";
import { FOLDER_REQUESTS_MAX, FOLDER_ROWS } from "../../../../src/dashboard/app/model/limits.ts";

const byBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));
const names = (folder: Folder | undefined) => folder?.entries.map(({ name }) => name);
const numbered = (count: number, name: (index: number) => string) =>
  Array.from({ length: count }, (_, index) => name(10_000 + index));

/** A tree over a store whose pages are read at the request, and arrive a moment later. */
function treeOver(initial: readonly string[], pageKeysMax = 1000) {
  const keys = new Set(initial);
  const queries: ListQuery[] = [];
  const list = (query: ListQuery) => {
    queries.push(query);
    const { prefix, start, cursor, limit } = query;
    const rest = [...keys]
      .filter(
        (key) => key.startsWith(prefix) && byBytes(key, start) >= 0 && byBytes(key, cursor) > 0,
      )
      .sort(byBytes);
    const page = rest.splice(0, Math.min(Number(limit), pageKeysMax));
    return Promise.resolve({
      keys: page.map((name) => ({ name, size: 0 })),
      ...(rest.length > 0 && { cursor: page.at(-1) ?? "" }),
    });
  };
  const tree = new KeyTree({ list, delimiters: "/:" }, "", () => undefined);
  const flip = (name: string): void => {
    if (!keys.delete(name)) keys.add(name);
    tree.apply(name, keys.has(name) ? { name, size: 0 } : undefined);
  };
  return { tree, keys, queries, flip };
}

describe("the key tree", () => {
  test("ends up equal to the store, whichever changes overtake its lists", async () => {
    const key = fc.string({
      unit: fc.constantFrom("/", ":", "0", "\uffff", "😀"),
      minLength: 1,
      maxLength: 3,
    });
    const keys = fc.array(key, { maxLength: 40, size: "max" });
    await fc.assert(
      fc.property(
        keys,
        keys,
        fc.integer({ min: 1, max: 9 }),
        async (initial, changes, pageKeys) => {
          const store = treeOver(initial, pageKeys);
          const { tree } = store;
          const loads = Promise.all([tree.refresh(), tree.toggle("/")]);
          for (const name of changes) await Promise.resolve(store.flip(name));
          await loads;
          await tree.refresh();
          for (const prefix of ["", "/"]) {
            const folder = tree.folder(prefix);
            while (folder?.end !== undefined) await tree.loadMore(folder);
            const children = [...store.keys].flatMap(
              (name) => name.match(`^${prefix}[^/:]*[/:]?`) ?? [],
            );
            expect(names(folder)).toEqual([...new Set(children)].sort(byBytes));
          }
        },
      ),
    );
  });

  test("jumps over a large folder with one request", async () => {
    const { tree, queries } = treeOver([...numbered(3000, (index) => `a/${index}`), "a0"]);
    await tree.refresh();
    expect([names(tree.root), queries.length]).toEqual([["a/", "a0"], 2]);
  });

  test("bounds its requests", async () => {
    const { tree, queries } = treeOver(
      numbered(50, (index) => `${index}/a`),
      1,
    );
    await tree.refresh();
    expect(queries).toHaveLength(FOLDER_REQUESTS_MAX);
    expect(tree.root.end).toBeDefined();
  });

  test("bounds its rows when keys pour in, and keeps those that were asked for", async () => {
    const { tree, flip } = treeOver([]);
    await tree.refresh();
    const keys = numbered(3 * FOLDER_ROWS, String);
    for (const key of keys.toReversed()) flip(key);
    expect(names(tree.root)).toEqual(keys.slice(0, FOLDER_ROWS));
    await tree.loadMore(tree.root);
    tree.invalidate();
    await tree.refresh();
    expect(names(tree.root)).toEqual(keys.slice(0, 2 * FOLDER_ROWS));
  });

  test("loads the next rows when all that it shows are deleted", async () => {
    const keys = numbered(FOLDER_ROWS, String);
    const { tree, flip } = treeOver([...keys, "last"]);
    await tree.refresh();
    for (const key of keys) flip(key);
    await tree.refresh();
    expect(names(tree.root)).toEqual(["last"]);
  });

  test("asks the store before it drops an expired key", async () => {
    const { tree } = treeOver(["early"]);
    await tree.refresh();
    for (const name of ["early", "gone/a"]) tree.apply(name, { name, size: 0, expiration: 1 });
    tree.expire(2000);
    await tree.refresh();
    expect(names(tree.root)).toEqual(["early"]);
  });
});
