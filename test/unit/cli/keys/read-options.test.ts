import { beforeEach, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
  await platform.run("put", "k", "v");
});

test("get --stale uses the node's cache, for a pipe and for --json", async () => {
  for (const more of [[], [], ["--json"]]) {
    expect(await platform.run("get", "k", "--stale", "0.5", ...more)).toBe(0);
  }
  expect(world.store.gets).toHaveLength(1);
});

test.each(["", "5s", "-1", "86401"])("get refuses --stale=%s", async (text) => {
  expect(await platform.run("get", "k", `--stale=${text}`)).toBe(2);
  expect(platform.errText()).toContain("--stale");
});

test("list --consistency sets the level", async () => {
  expect(await platform.run("list", "--consistency", "one")).toBe(0);
  expect(world.store.lists.map(({ level }) => level)).toEqual(["one"]);
});
