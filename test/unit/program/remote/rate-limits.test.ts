import { expect, test } from "bun:test";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import { createFakePlatform, type FakeServer, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, ORIGIN, settingsWith } from "../../../support/http-world.ts";

const LIMIT = 20;
const KEYS = 100;

/** A namespace with a rate limit, of which an application uses all that a command must leave it. */
async function open() {
  const [platform, world] = [createFakePlatform(), await createHttpWorld()];
  const keys = Array.from({ length: KEYS }, (_, i) => `k${i}`);
  for (const key of keys) await world.call("PUT", `/v1/kv/default/${key}`, { body: "v" });
  const lines = keys.map((key) => `{"key":"${key}","value":"new"}\n`);
  platform.stored.set("in", new TextEncoder().encode(lines.join("")));
  world.settings.set(1, settingsWith({ requestsPerSecondPerNode: LIMIT }));
  const token = addToken(world.access, [
    { allow: ["read", "write", "list"], namespace: "default", prefix: "k" },
  ]);
  platform.environment["GYRE_TOKEN"] = token;
  const statuses: number[] = [];
  const stepMs = 1000 / (LIMIT / 2);
  let application = Promise.resolve();
  const catchUp = async (nowMs: number): Promise<void> => {
    while (world.env.clock.monotonicMs() + stepMs <= nowMs) {
      world.advance(stepMs);
      statuses.push(
        (await world.call("GET", "/v1/kv/default/k", { headers: bearer(token) })).status,
      );
    }
  };
  platform.servers.set(ORIGIN, async (request) => {
    const nowMs = platform.clock.monotonicMs();
    application = application.then(() => catchUp(nowMs));
    await application;
    const response = await serverOf(world)(request);
    statuses.push(response.status);
    return response;
  });
  return { platform, world, statuses };
}

test.each([
  [["delete", "--prefix", "k", "--allow-partial-prefix", "--yes"], { deleted: KEYS }],
  [["import", "in"], { imported: KEYS }],
  [["export", "out", "--prefix", "k", "--allow-partial-prefix"], { items: KEYS }],
])("%p leaves the application half of a rate limit", async (words, summary) => {
  const { platform, statuses } = await open();
  expect(await platform.run(...words, "--json")).toBe(0);
  expect(JSON.parse(platform.outText())).toMatchObject(summary);
  expect(statuses).not.toContain(429);
  // In virtual time. The command uses its own half, too.
  expect(platform.clock.monotonicMs()).toBeGreaterThanOrEqual(9_000);
  expect(platform.clock.monotonicMs()).toBeLessThan(12_000);
});

test.each([[["import", "in"]], [["export", "out", "--prefix", "k", "--allow-partial-prefix"]]])(
  "%p stops after a few batches, however slow the limit makes it",
  async (words) => {
    const { platform } = await open();
    const server = platform.servers.get(ORIGIN) as FakeServer;
    let batches = 0;
    platform.servers.set(ORIGIN, (request) => {
      if (request.method === "POST" && ++batches === 2)
        for (const stop of platform.stopListeners) stop("SIGINT");
      return server(request);
    });
    expect(await platform.run(...words, "--quiet")).toBe(1);
    expect(batches).toBeLessThanOrEqual(4);
  },
);

test("a command follows a limit that is lifted while it runs", async () => {
  const { platform, world } = await open();
  const server = platform.servers.get(ORIGIN) as FakeServer;
  let batches = 0;
  platform.servers.set(ORIGIN, (request) => {
    if (request.method === "POST" && ++batches === 1) world.settings.clear();
    return server(request);
  });
  expect(await platform.run("delete", "--prefix", "k", "--allow-partial-prefix", "--yes")).toBe(0);
  expect(batches).toBe(2);
  expect(platform.errText()).toContain("this takes at least 10 s");
});
