/** Regression: `gyre import FILE 2>&1 | head` stopped at the closed pipe, and exited with 0. */
import { beforeEach, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
  const write = () => Promise.reject(Object.assign(new Error("write EPIPE"), { code: "EPIPE" }));
  Object.assign(platform.stdout, { write });
  Object.assign(platform.stderr, { write });
});

test("an import whose output is closed stores its items, and reports a faulty one by its exit code", async () => {
  await platform.files.writeText("in", '{"key":"a"}\n{"key":"b","value":"v"}\n');
  expect(await platform.run("import", "in", "--json")).toBe(1);
  expect((await world.call("GET", "/v1/kv/default/b")).status).toBe(200);
  await platform.files.writeText("in", '{"key":"b","value":"v"}\n');
  expect(await platform.run("import", "in", "--json")).toBe(0);
});

test("an export whose output is closed finishes its file, and reports a key that it left out", async () => {
  for (const key of [".", "b"]) await world.call("PUT", `/v1/kv/default?key=${key}`, { body: "v" });
  expect(await platform.run("export", "out", "--format", "wrangler", "--json")).toBe(1);
  expect(JSON.parse((await platform.files.readText("out")) ?? "")).toMatchObject([{ key: "b" }]);
});

test("an export to a closed stdout ends at once", async () => {
  let requests = 0;
  platform.servers.set(ORIGIN, (request) => {
    if (request.target.startsWith("/v1/keys/")) requests += 1;
    return serverOf(world)(request);
  });
  expect([await platform.run("export", "--format", "wrangler"), requests]).toEqual([0, 0]);
});
