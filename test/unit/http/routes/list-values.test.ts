/** What a list with values does when its gets fail, and which rights it needs. */
import { beforeEach, expect, test } from "bun:test";
import type { Grant } from "../../../../src/core/access/permit.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import { createHttpWorld, type HttpWorld, problemOf } from "../../../support/http-world.ts";

const LIST = "/v1/keys/default?values=true";
let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
  for (const key of ["a1", "a2", "b"])
    await world.call("PUT", `/v1/kv/default/${key}`, { body: key });
});

/** Runs `act` between the next list and its gets. */
function afterList(act: () => unknown): void {
  const list = world.store.list.bind(world.store);
  world.store.list = async (request) => {
    const outcome = await list(request);
    await act();
    return outcome;
  };
}

test("a value that cannot be read fails the page", async () => {
  const acks = { primary: 1, fallback: 0, of: 3 };
  afterList(() =>
    world.store.failures.push({
      status: "quorum-not-reached",
      acks,
      needed: 2,
      indeterminate: false,
    }),
  );
  expect(await problemOf(await world.call("GET", LIST))).toMatchObject({ status: 503 });
});

test("a key that is deleted after the list is left out, and one that is replaced has its new size", async () => {
  afterList(async () => {
    await world.call("DELETE", "/v1/kv/default/a1");
    await world.call("PUT", "/v1/kv/default/b", { body: "longer" });
  });
  expect(await (await world.call("GET", LIST)).json()).toMatchObject({
    keys: [{ name: "a2" }, { name: "b", size: 6, value: btoa("longer") }],
  });
});

test("a value that no longer fits is left out, and ends its page", async () => {
  const get = world.store.get.bind(world.store);
  world.store.get = async (request) => {
    const found = await get(request);
    if (found.status !== "ok" || request.key.text !== "a2") return found;
    return { ...found, chosen: found.chosen.map((one) => ({ ...one, valueBytes: 5_000_000 })) };
  };
  const page = (await (await world.call("GET", LIST)).json()) as { keys: object[]; cursor: string };
  expect(page.keys.slice(1)).toEqual([{ name: "a2", size: 5_000_000 }]);
  expect(await (await world.call("GET", `${LIST}&cursor=${page.cursor}`)).json()).toMatchObject({
    keys: [{ name: "b" }],
    complete: true,
  });
});

test("the gets are at least as strong as the list, whatever the namespace's level is", async () => {
  const settings = {
    headers: { "content-type": "application/json" },
    body: '{"consistency":"one"}',
  };
  await world.call("PUT", "/v1/namespaces/default", settings);
  await world.call("GET", LIST);
  expect(world.store.gets.at(-1)).toMatchObject({
    consistency: { level: "quorum" },
    sloppy: false,
  });
});

test("it needs both rights for the whole range", async () => {
  const statusWith = async (query: string, ...grants: Omit<Grant, "namespace">[]) => {
    const token = addToken(
      world.access,
      grants.map((grant) => ({ ...grant, namespace: "default" })),
    );
    return (await world.call("GET", LIST + query, { headers: bearer(token) })).status;
  };
  const [list, readA] = [
    { allow: ["list"], prefix: "" },
    { allow: ["read"], prefix: "a" },
  ] as const;
  expect([
    await statusWith("", list),
    await statusWith("&prefix=none", list),
    await statusWith("&prefix=a", readA),
    await statusWith("", list, readA),
    await statusWith("&prefix=a", list, readA),
  ]).toEqual([403, 403, 403, 403, 200]);
});

test.each(["values=1", "values=", "values=true&limit=0"])("%s is refused", async (query) => {
  expect((await world.call("GET", `/v1/keys/default?${query}`)).status).toBe(400);
});
