/** Commands behind a proxy that reports a dead node with a 5xx of its own. */
import { expect, test } from "bun:test";
import { EXIT } from "../../../../src/program/platform/errors.ts";
import { isTransient } from "../../../../src/program/remote/backoff.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld } from "../../../support/http-world.ts";

const DEAD = "http://dead:1";
const HEALTHY = "http://127.0.0.1:7070";
const STATUSES = [500, 502, 521, 522, 530];

async function platformWith(status: number): Promise<FakePlatform> {
  const platform = createFakePlatform();
  platform.servers.set(DEAD, async () => new Response("<h1>Origin is down</h1>", { status }));
  platform.servers.set(HEALTHY, serverOf(await createHttpWorld()));
  return platform;
}

test.each(STATUSES)("commands fail over from a proxy's %d", async (status) => {
  const platform = await platformWith(status);
  for (const command of [["put", "k", "v"], ["get", "k"], ["list"], ["delete", "k"]])
    expect(await platform.run(...command, "--url", `${DEAD},${HEALTHY}`)).toBe(EXIT.done);
});

test.each(STATUSES)(
  "a proxy's %d is quoted, and means that no node was reached",
  async (status) => {
    const platform = await platformWith(status);
    expect(await platform.run("get", "k", "--url", DEAD)).toBe(EXIT.notReached);
    expect(platform.errText()).toContain(`${DEAD} responded with ${status}`);
    expect(platform.errText()).toContain("Origin is down");
    // Imports and exports wait for such a failure to pass.
    expect(isTransient(status)).toBe(true);
  },
);
