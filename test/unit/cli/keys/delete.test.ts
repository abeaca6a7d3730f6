import { beforeEach, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  for (let i = 0; i < 5; i++) await world.call("PUT", `/v1/kv/default/k${i}`, { body: "v" });
});

/** A node that starts only `count` operations of each batch in time. */
function startOnly(count: number): void {
  const put = world.store.put.bind(world.store);
  let left = 0;
  world.store.put = async (request) => (left-- > 0 ? await put(request) : { status: "overloaded" });
  platform.servers.set(ORIGIN, (request) => {
    left = count;
    return serverOf(world)(request);
  });
}

test("delete --prefix sends again what a slow node did not start", async () => {
  startOnly(2);
  expect(
    await platform.run("delete", "--prefix", "k", "--allow-partial-prefix", "--yes", "--json"),
  ).toBe(0);
  expect(JSON.parse(platform.outText())).toEqual({ deleted: 5, failed: 0 });
  expect((await world.call("GET", "/v1/kv/default/k4")).status).toBe(404);
});

test("delete --prefix also lists the keys whose values a tombstone hides", async () => {
  platform.servers.set(ORIGIN, serverOf(world));
  expect(await platform.run("delete", "--prefix", "k", "--allow-partial-prefix", "--yes")).toBe(0);
  expect(new Set(world.store.lists.map(({ conflict }) => conflict))).toEqual(new Set(["siblings"]));
});

test("delete --prefix gives up on a node that starts nothing, and names the keys", async () => {
  startOnly(0);
  expect(
    await platform.run("delete", "--prefix", "k", "--allow-partial-prefix", "--yes", "--json"),
  ).toBe(1);
  expect(JSON.parse(platform.outText())).toEqual({ deleted: 0, failed: 5 });
  expect(platform.errText()).toContain('not deleted: "k4"');
});

test("delete --prefix --yes deletes each page before it lists the next", async () => {
  const order: string[] = [];
  platform.servers.set(ORIGIN, (request) => {
    order.push(/^\/v1\/(keys|batch)\//.exec(request.target)?.[1] ?? "");
    return serverOf(world)({ ...request, target: request.target.replace("limit=1000", "limit=3") });
  });
  expect(await platform.run("delete", "--prefix", "k", "--allow-partial-prefix", "--yes")).toBe(0);
  // The second list asks for the last key.
  expect(order.filter(Boolean)).toEqual(["keys", "batch", "keys", "keys", "batch"]);
  expect(platform.errText()).toBe("deleted 5 of 5 keys\n");
});

test("delete --prefix spares a key that is written during its question", async () => {
  platform.servers.set(ORIGIN, serverOf(world));
  platform.stdinIsTerminal = true;
  platform.confirm = async () => (await world.call("PUT", "/v1/kv/default/k9", { body: "v" })).ok;
  expect(await platform.run("delete", "--prefix", "k", "--allow-partial-prefix")).toBe(0);
  expect(platform.errText()).toBe("deleted 5 of 5 keys\n");
  expect((await world.call("GET", "/v1/kv/default/k9")).status).toBe(200);
});

async function keysLeft(): Promise<string[]> {
  const page = await (await world.call("GET", "/v1/keys/default")).json();
  return (page as { keys: { name: string }[] }).keys.map(({ name }) => name);
}

test("delete of several keys deletes each once, without a question", async () => {
  platform.servers.set(ORIGIN, serverOf(world));
  expect(await platform.run("delete", "k0", "k2", "--consistency", "all", "k0", "k3")).toBe(0);
  expect([platform.outText(), platform.errText()]).toEqual(["", "deleted 3 of 3 keys\n"]);
  expect(await keysLeft()).toEqual(["k1", "k4"]);
  expect(world.store.puts.at(-1)).toMatchObject({ consistency: { level: "all" } });
});

test("delete of several keys names the one that is refused, and deletes the others", async () => {
  platform.servers.set(ORIGIN, serverOf(world));
  const tooLong = "k".repeat(513);
  expect(await platform.run("delete", "k0", tooLong, "k1", "--json")).toBe(1);
  expect(JSON.parse(platform.outText())).toEqual({ deleted: 2, failed: 1 });
  expect(platform.errText()).toContain(`not deleted: "${tooLong}"`);
  expect(await keysLeft()).toEqual(["k2", "k3", "k4"]);
});

test("delete takes more keys than fit in a batch", async () => {
  platform.servers.set(ORIGIN, serverOf(world));
  const keys = Array.from({ length: 1001 }, (_, index) => `k${1000 - index}`);
  expect(await platform.run("delete", ...keys)).toBe(0);
  expect(await keysLeft()).toEqual([]);
});

test.each(["--if-match=x", "--if-none-match=*", "--context=x", "--w=1", "--prefix=k", "--all"])(
  "delete of several keys refuses %s, and deletes nothing",
  async (flag) => {
    platform.servers.set(ORIGIN, serverOf(world));
    expect(await platform.run("delete", "k0", "k1", flag)).toBe(2);
    expect(await keysLeft()).toHaveLength(5);
  },
);

test("delete of one key reports that key, not a count", async () => {
  platform.servers.set(ORIGIN, serverOf(world));
  expect(await platform.run("delete", "k0", "--json")).toBe(0);
  expect(JSON.parse(platform.outText())).toMatchObject({ key: "k0", siblings: 0 });
});
