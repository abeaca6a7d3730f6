/** What an export must not lose or reveal unasked. */
import { beforeEach, expect, test } from "bun:test";
import { statSync } from "node:fs";
import { join } from "node:path";
import { cliFiles } from "../../../../runtimes/cli/platform-files.ts";
import { runCli } from "../../../../src/cli/main.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";
import { temporaryDirectory } from "../../../support/sqlite-drivers.ts";

const PATH = "/v1/kv/default/user:42";

let platform: FakePlatform;
let world: HttpWorld;
/** A write with it is concurrent with every other that has it. */
let headers: Record<string, string>;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
  const first = await world.call("PUT", PATH, { body: "empty" });
  headers = { "gyre-context": first.headers.get("gyre-context") ?? "" };
});

test.each([
  ["a value", "PUT", "plums", 1],
  ["a large value", "PUT", "x".repeat(4 * 1024 * 1024 + 1), 1],
  ["a delete", "DELETE", undefined, 0],
])(
  "a sibling that loses to %s gives exit code 1 unless it is allowed",
  async (_, method, body, items) => {
    await world.call("PUT", PATH, { body: "apples", headers });
    world.advance(1);
    await world.call(method, PATH, { headers, ...(body === undefined ? {} : { body }) });
    expect(await platform.run("export", "out", "--json")).toBe(1);
    expect(JSON.parse(platform.outText())).toMatchObject({ items, losses: { siblings: 1 } });
    expect(platform.errText()).toContain('1 concurrent value of "user:42"');
    expect(await platform.run("export", "again", "--allow-loss", "siblings")).toBe(0);
  },
);

test("a prefix that also selects longer names must be asked for", async () => {
  expect(await platform.run("export", "--prefix", "user:4")).toBe(2);
  expect(platform.outText()).toBe("");
  expect(await platform.run("export", "--prefix", "user:4", "--allow-partial-prefix")).toBe(0);
  expect(platform.outText()).toContain("user:42");
});

test("only their owner can read an export and its state", async () => {
  const directory = temporaryDirectory();
  const path = join(directory.path, "out");
  // Keeps the state, which a finished export removes.
  const files = { ...cliFiles, remove: () => Promise.resolve() };
  try {
    expect(await runCli(["export", path], { ...platform, files })).toBe(0);
    for (const file of [path, `${path}.gyre-export`])
      expect(statSync(file).mode & 0o777).toBe(0o600);
  } finally {
    directory.remove();
  }
});
