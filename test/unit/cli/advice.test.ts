/** A command that an error suggests must be safe to paste. test/unit/cli/doctor has those of `gyre doctor`. */
import { beforeEach, expect, test } from "bun:test";
import { STATE_FILE } from "../../../src/backup/cluster/backup-files.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../support/cli-platform.ts";
import { refusal } from "../../support/client-net.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

test("a name that is no namespace's never becomes part of a command", async () => {
  const response = await world.call("GET", `/v1/kv/${encodeURIComponent("a;echo b")}/k`);
  expect(await response.text()).not.toContain("create a;");
});

test("a command that changes a namespace names the cluster that the user asked", async () => {
  const url = "http://127.0.0.1:7101";
  platform.servers.set(url, serverOf(world));
  expect(await platform.run("namespace", "create", "default", "--url", url)).toBe(1);
  expect(platform.errText()).toContain(`gyre namespace set default --url ${url}`);
});

test.each([
  [["export", "mine"], "mine"],
  [["watch", "--resume", "mine"], "mine"],
  [["backup", "--cluster", "mine"], `mine/${STATE_FILE}`],
])("`gyre %j` never advises removing a file that Gyre did not write", async (argv, file) => {
  platform.stored.set(file, new TextEncoder().encode("the user's own\ntext\n"));
  expect(await platform.run(...argv)).toBeGreaterThan(0);
  expect(platform.errText()).toContain("mine");
  expect(platform.errText()).not.toMatch(/remove|delete/i);
});

test("a busy key is not reported like an outage", async () => {
  for (const contended of [true, false]) {
    platform = createFakePlatform();
    platform.servers.set(ORIGIN, refusal(503, "quorum_not_reached", { contended }));
    expect(await platform.run("put", "k", "v")).toBe(3);
    expect(platform.errText().includes("The key is busy")).toBe(contended);
  }
});

test.each([
  [["delete", "a", "b"], "may have deleted"],
  [["import", "in.ndjson"], "may have stored"],
])("`gyre %j` remembers an unknown outcome when its retry is refused", async (argv, note) => {
  platform.stored.set(
    "in.ndjson",
    new TextEncoder().encode('{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n'),
  );
  let attempts = 0;
  platform.servers.set(ORIGIN, async (request) => {
    if (!request.target.startsWith("/v1/batch/")) return await serverOf(world)(request);
    const status = attempts++ === 0 ? 503 : 403;
    const results = [status === 503, false].map((indeterminate) => ({
      status,
      error: { indeterminate },
    }));
    return Response.json({ results });
  });
  expect(await platform.run(...argv)).toBe(1);
  const noted = platform
    .errText()
    .split("\n")
    .filter((line) => line.includes(note));
  expect(noted).toEqual([expect.stringContaining('"a"')]);
});
