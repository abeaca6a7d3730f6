import { expect, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { Pace } from "../../../src/client/operations/pace.ts";
import { RateLimitCache } from "../../../src/client/operations/rate-limit-cache.ts";
import { createHttpWorld, ORIGIN, settingsWith } from "../../support/http-world.ts";

/** A client of one node, whose time passes only while the client sleeps. */
async function open(options: { readonly coalesce?: typeof coalesce } = {}) {
  const node = await createHttpWorld();
  const time = {
    nowMs: () => node.env.clock.monotonicMs(),
    sleep: (delayMs: number) => Promise.resolve(node.advance(delayMs)),
  };
  /** The operations of each request. */
  const sizes: number[] = [];
  const net = { alter: (response: Response): Response => response };
  const fetch = async (url: string, { method = "GET", headers, body }: RequestInit) => {
    sizes.push(typeof body === "string" ? JSON.parse(body).ops.length : 1);
    const init = {
      headers: Object.fromEntries(new Headers(headers)),
      ...(typeof body === "string" && { body }),
    };
    return net.alter(await node.call(method, url.slice(ORIGIN.length), init));
  };
  const client = createClient({
    endpoints: ORIGIN,
    retries: 0,
    world: { ...time, fetch },
    ...options,
  });
  const limit = (requestsPerSecondPerNode: number | null) =>
    node.settings.set(1, settingsWith({ requestsPerSecondPerNode }));
  return { client, time, sizes, net, limit };
}

test.each([
  [null, [7], [0]],
  [6, [3, 3, 1], [0, 1_000, 2_000]],
  [1, [1, 1, 1, 1, 1, 1, 1], [0, 2_000, 4_000, 6_000, 8_000, 10_000, 12_000]],
])("concurrent batches take half of a limit of %p", async (limit, sizes, startsMs) => {
  const { time } = await open();
  const pace = new Pace(time, 0.5, () => limit);
  const batches = [...pace.cut([..."abcdefg"])];
  expect(batches.map(({ length }) => length)).toEqual(sizes);
  const turns = batches.map(({ length }) => pace.turn(length).then(time.nowMs));
  expect(await Promise.all(turns)).toEqual(startsMs);
});

test("the limit is read only for many operations, and again after ten seconds", async () => {
  const { client, time, sizes, net, limit } = await open();
  const cache = new RateLimitCache(client, "default", time);
  const sizeFor = (operations: number) =>
    cache.refresh(operations).then(() => cache.pace(1).size(99));
  limit(20);
  expect([await sizeFor(8), await sizeFor(9)]).toEqual([99, 20]);
  limit(30);
  expect([await sizeFor(9), sizes.length]).toEqual([20, 1]);
  await time.sleep(10_000);
  expect(await sizeFor(9)).toBe(30);
  await time.sleep(10_000);
  net.alter = () => new Response("not through this proxy", { status: 403 });
  expect(await sizeFor(9)).toBe(99);
});

test("coalescing learns the limit, and that it was lifted", async () => {
  const { client, time, sizes, limit } = await open({ coalesce });
  const burst = async (): Promise<number[]> => {
    await Promise.allSettled(Array.from({ length: 30 }, (_, i) => client.get(`k${i}`)));
    // Without retries, the calls of a refused batch go singly.
    return sizes.splice(0).filter((size) => size > 1);
  };
  limit(10);
  expect(await burst()).toEqual([8, 8, 8, 6]);
  await time.sleep(5_000);
  expect(await burst()).toEqual([10, 10, 10]);
  limit(null);
  await time.sleep(60_000);
  await burst();
  expect(await burst()).toEqual([30]);
});
