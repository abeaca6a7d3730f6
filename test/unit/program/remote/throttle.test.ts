import { expect, test } from "bun:test";
import { GyreError } from "../../../../src/client/contract/errors.ts";
import { createBackoff } from "../../../../src/program/remote/backoff.ts";
import { OverloadThrottle } from "../../../../src/program/remote/throttle.ts";
import { createFakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { refusal } from "../../../support/client-net.ts";
import { createHttpWorld, ORIGIN } from "../../../support/http-world.ts";

const REFUSED = [{ status: 503, error: { code: "overloaded" } }];
const SERVED = [{ status: 204 }];

function errorOf(code: string, retryAfter: string): GyreError {
  const headers = new Headers({ "retry-after": retryAfter });
  return new GyreError({ status: 503, headers, endpoint: ORIGIN }, { code });
}

/** Offers `count` requests at once. Returns how many of them ran together, at most. */
async function widthOf(
  throttle: OverloadThrottle,
  count: number,
  end: () => unknown,
): Promise<number> {
  let [running, widest] = [0, 0];
  const request = async (): Promise<unknown> => {
    widest = Math.max(widest, ++running);
    await new Promise((resolve) => setImmediate(resolve));
    running--;
    return end();
  };
  await Promise.allSettled(Array.from({ length: count }, () => throttle.run(request)));
  return widest;
}

test.each([
  ["items", () => REFUSED],
  ["requests", () => Promise.reject(errorOf("overloaded", "1"))],
])("a wave of refused %s halves the concurrency once, and successes restore it", async (_, end) => {
  const throttle = new OverloadThrottle(createFakePlatform().clock, 8);
  expect(await widthOf(throttle, 8, end)).toBe(8);
  expect(await widthOf(throttle, 20, end)).toBe(4);
  expect(await widthOf(throttle, 4, end)).toBe(1);
  expect(await widthOf(throttle, 100, () => SERVED)).toBe(8);
});

test.each([
  [errorOf("overloaded", "7"), 7_000],
  [REFUSED, 1_000],
])("a pause lasts as long as the server asks, plus jitter (%#)", async (failure, askedMs) => {
  const platform = createFakePlatform();
  await createBackoff(platform, 60_000).pause(failure);
  expect(platform.clock.monotonicMs()).toBe(askedMs * 1.25 + 1);
});

test.each([
  ["overloaded", true],
  ["quorum_not_reached", false],
])(
  "while other requests are served, retries after %s outlast the budget: %p",
  async (code, goesOn) => {
    const platform = createFakePlatform();
    const throttle = new OverloadThrottle(platform.clock, 1);
    const backoff = createBackoff(platform, 10_000, throttle);
    const failure = errorOf(code, "1");
    for (let i = 0; i < 20; i++) {
      await backoff.pause(failure);
      await throttle.run(() => Promise.resolve(SERVED));
    }
    expect(await backoff.pause(failure)).toBe(goesOn);
  },
);

test("an import that an overloaded node serves slowly stores every item", async () => {
  const [platform, world] = [createFakePlatform(), await createHttpWorld()];
  const put = world.store.put.bind(world.store);
  let room = 0;
  world.store.put = async (request) => (room-- > 0 ? await put(request) : { status: "overloaded" });
  platform.servers.set(ORIGIN, (request) => {
    room = 1;
    return serverOf(world)(request);
  });
  const lines = Array.from({ length: 20 }, (_, i) => `{"key":"k${i}","value":"v"}\n`);
  platform.stored.set("in", new TextEncoder().encode(lines.join("")));
  expect(await platform.run("import", "in", "--quiet", "--retry-seconds", "5")).toBe(0);
  expect(world.store.puts).toHaveLength(20);
});

test("delete --prefix waits out batches that are refused as a whole", async () => {
  const [platform, world] = [createFakePlatform(), await createHttpWorld()];
  await world.call("PUT", "/v1/kv/default/k", { body: "v" });
  let batches = 0;
  platform.servers.set(ORIGIN, (request) =>
    request.method === "POST" && ++batches <= 12
      ? refusal(503, "overloaded", {}, { "retry-after": "1" })()
      : serverOf(world)(request),
  );
  expect(
    await platform.run("delete", "--prefix", "k", "--allow-partial-prefix", "--yes", "--json"),
  ).toBe(0);
  expect(JSON.parse(platform.outText())).toEqual({ deleted: 1, failed: 0 });
});
