import { expect, test } from "bun:test";
import { ApiQuota } from "../../../../src/import/sources/workers-kv-quota.ts";

/** Sends requests at one instant, until the quota makes them wait. Returns their number. */
function exhaust(quota: ApiQuota, nowMs: number): number {
  let sent = 0;
  for (; sent < 5000 && quota.waitMs(nowMs) === 0; sent++) quota.take(nowMs);
  return sent;
}

function headers(ratelimit: string, policy = '"default";q=100;w=60'): Headers {
  return new Headers({ ratelimit, "ratelimit-policy": policy });
}

test("a fifth of the quota is left, whoever has used the rest", () => {
  const quota = new ApiQuota(false);
  quota.take(0)(headers('"default";r=50;t=30'), 0);
  expect([exhaust(quota, 0), quota.waitMs(0)]).toEqual([30, 30_000]);
});

test("the tightest of several policies applies", () => {
  const quota = new ApiQuota(false);
  quota.take(0)(
    headers('"default";r=99;t=60, "burst";r=9;t=2', '"burst";q=10, "default";q=100'),
    0,
  );
  expect([exhaust(quota, 0), quota.waitMs(0)]).toEqual([7, 2000]);
});

test("a response that was overtaken gives no quota back", () => {
  const quota = new ApiQuota(false);
  const [first, second] = [quota.take(0), quota.take(0)];
  second(headers('"default";r=20;t=30'), 0);
  first(headers('"default";r=21;t=30'), 0);
  expect(exhaust(quota, 0)).toBe(0);
});

test("after a reset, one request at a time finds out what is left", () => {
  const quota = new ApiQuota(false);
  quota.take(0)(headers('"default";r=20;t=30'), 0);
  expect([exhaust(quota, 29_999), exhaust(quota, 30_000)]).toEqual([0, 1]);
});

test("without headers, Cloudflare's documented limits apply to Cloudflare only", () => {
  const quota = new ApiQuota(true);
  const sent = [0, 1, 2, 3, 4, 5, 6, 299, 300].map((seconds) => exhaust(quota, seconds * 1000));
  expect(sent).toEqual([160, 160, 160, 160, 160, 160, 0, 0, 160]);
  expect(exhaust(new ApiQuota(false), 0)).toBe(5000);
});
