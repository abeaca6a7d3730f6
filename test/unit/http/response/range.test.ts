import { beforeEach, describe, expect, test } from "bun:test";
import { LARGE_VALUE_BYTES, PIECE_BYTES } from "../../../../src/core/base/limits.ts";
import { rangeOf } from "../../../../src/http/response/range.ts";
import { createHttpWorld, type HttpWorld, problemOf } from "../../../support/http-world.ts";

const K = "/v1/kv/default/k";
const SMALL = new TextEncoder().encode("0123456789");
const LARGE = new Uint8Array(2 * PIECE_BYTES + 10).map((_, i) => i * 3 + (i >> 8));
let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

async function get(range: string, more: Record<string, string> = {}): Promise<Response> {
  return await world.call("GET", K, { headers: { range, ...more } });
}

/** The bytes by their hash: comparing long arrays takes the test's library seconds. */
async function shown(response: Response) {
  const { status, headers } = response;
  const hash = hashOf(new Uint8Array(await response.arrayBuffer()));
  return [status, headers.get("content-range"), hash];
}

const hashOf = (bytes: Uint8Array) => world.env.hasher.hash64(bytes);

describe.each([
  ["a small value", SMALL],
  ["a large value", LARGE],
])("a range of %s", (_, value) => {
  const { length } = value;
  expect(LARGE.length).toBeGreaterThan(LARGE_VALUE_BYTES);

  beforeEach(async () => {
    await world.call("PUT", K, { body: value });
  });

  test("is 206 with the exact bytes: from an offset, up to one, or a suffix", async () => {
    const cases = [
      ["bytes=0-0", 0, 1],
      ["bytes=2-4", 2, 5],
      ["Bytes= 3-", 3, length],
      ["bytes=-4", length - 4, length],
      [`bytes=-${length + 5}`, 0, length],
      [`bytes=1-${"9".repeat(30)}`, 1, length],
      [`bytes=${length - 1}-${length}`, length - 1, length],
    ] as const;
    for (const [range, start, end] of cases) {
      expect(await shown(await get(range))).toEqual([
        206,
        `bytes ${start}-${end - 1}/${length}`,
        hashOf(value.slice(start, end)),
      ]);
    }
  });

  test("that begins behind its end is 416 and says how long it is", async () => {
    for (const range of [`bytes=${length}-`, `bytes=${length + 1}-${length + 2}`, "bytes=-0"]) {
      const response = await get(range);
      expect([response.status, response.headers.get("content-range")]).toEqual([
        416,
        `bytes */${length}`,
      ]);
      expect(await problemOf(response)).toMatchObject({ code: "range_not_satisfiable" });
    }
  });

  test("is the whole value where it is none, or several", async () => {
    for (const range of [
      "bytes=0-1,4-5",
      "lines=1-2",
      "bytes=4-2",
      "bytes=-",
      "bytes",
      "bytes=a-b",
    ]) {
      expect(await shown(await get(range))).toEqual([200, null, hashOf(value)]);
    }
  });

  test("is asked for by If-Range with the present ETag alone", async () => {
    const { headers } = await get("bytes=0-0");
    const etag = headers.get("etag") ?? "";
    const date = headers.get("last-modified") ?? "";
    expect((await get("bytes=0-0", { "if-range": etag })).status).toBe(206);
    for (const other of [`W/${etag}`, '"other"', date]) {
      expect((await get("bytes=0-0", { "if-range": other })).status).toBe(200);
    }
    expect((await get("bytes=0-0", { "if-none-match": etag })).status).toBe(304);
    expect((await get("bytes=0-0", { "if-match": '"other"' })).status).toBe(412);
  });

  test("is nothing to HEAD, which has the length of the whole", async () => {
    const head = await world.call("HEAD", K, { headers: { range: "bytes=0-0" } });
    expect(head.status).toBe(200);
    expect(head.headers.get("content-length")).toBe(String(length));
    expect(head.headers.get("accept-ranges")).toBe("bytes");
  });
});

test("a range of nothing is the whole value, as clients that always ask for one expect", async () => {
  await world.call("PUT", K, { body: "" });
  expect((await get("bytes=0-99")).status).toBe(200);
  expect(rangeOf.length).toBe(3);
});
