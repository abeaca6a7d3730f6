/** Who gets the contexts of a list with `forDelete=true`. */
import { expect, test } from "bun:test";
import type { Grant } from "../../../../src/core/access/permit.ts";
import { TOKEN_ENTRIES_MAX } from "../../../../src/core/base/limits.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import { createHttpWorld } from "../../../support/http-world.ts";

/** The keys that come with a context, when the store has read one of so many entries for each. */
async function keysWithContext(
  grants: readonly Omit<Grant, "namespace">[],
  entries = 1,
): Promise<string[]> {
  const world = await createHttpWorld();
  for (const key of ["a", "b"]) await world.call("PUT", `/v1/kv/default/${key}`, { body: key });
  const context = Array.from({ length: entries }, (_, epoch) => dotOf(1, epoch, 1));
  const record = { context, siblings: [siblingOf(dotOf(1, 0, 1))] };
  const list = world.store.list.bind(world.store);
  world.store.list = async (request) => {
    const page = await list(request);
    if (page.status !== "ok") return page;
    const reads = world.store.puts.map(({ key }) => ({ key, record }));
    return { ...page, keys: page.keys.map((key, at) => ({ ...key, read: reads[at] })) };
  };
  const token = addToken(
    world.access,
    grants.map((grant) => ({ ...grant, namespace: "default" })),
  );
  const headers = bearer(token);
  const response = await world.call("GET", "/v1/keys/default?forDelete=true", { headers });
  const { keys } = (await response.json()) as { keys: { name: string; listed?: string }[] };
  expect(keys).toHaveLength(2);
  return keys.filter(({ listed }) => listed !== undefined).map(({ name }) => name);
}

test("a token gets the contexts of only those keys that it may delete", async () => {
  const list = { allow: ["list"], prefix: "" } as const;
  expect(await keysWithContext([list])).toEqual([]);
  expect(await keysWithContext([list, { allow: ["write"], prefix: "a" }])).toEqual(["a"]);
});

test("a context that a token cannot hold in full is left out", async () => {
  const grants = [{ allow: ["list", "write"], prefix: "" }] as const;
  expect(await keysWithContext(grants, TOKEN_ENTRIES_MAX)).toEqual(["a", "b"]);
  expect(await keysWithContext(grants, TOKEN_ENTRIES_MAX + 1)).toEqual([]);
});
