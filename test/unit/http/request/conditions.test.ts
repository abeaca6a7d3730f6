import { beforeEach, describe, expect, test } from "bun:test";
import { httpDate, parseHttpDate } from "../../../../src/http/message/http-date.ts";
import { dotOf, siblingOf } from "../../../support/arbitraries.ts";
import {
  createHttpWorld,
  type HttpWorld,
  problemOf,
  START_MS,
} from "../../../support/http-world.ts";

const K = "/v1/kv/default/k";
const NOW = httpDate(START_MS / 1000);
const EARLIER = httpDate(START_MS / 1000 - 1);

let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

type Headers = Readonly<Record<string, string>>;

async function put(body: string, headers: Headers = {}): Promise<Response> {
  return await world.call("PUT", K, { body, headers });
}

async function etagOfGet(): Promise<string> {
  return (await world.call("GET", K)).headers.get("etag") ?? "";
}

/** Two live values, as two coordinators would leave them. */
function makeSiblings(): void {
  for (const actor of [3, 4]) {
    const dot = dotOf(actor, 0, 1);
    world.store.merge(world.key("k"), { context: [dot], siblings: [siblingOf(dot)] });
  }
}

describe("a conditional get", () => {
  test("is judged in the order of RFC 9110: each condition hides those that follow it", async () => {
    await put("v");
    const etag = await etagOfGet();
    const other = '"other"';
    const cases: readonly [Headers, number][] = [
      [{ "if-match": etag }, 200],
      [{ "if-match": "*" }, 200],
      [{ "if-match": `${other}, ${etag}` }, 200],
      [{ "if-match": other }, 412],
      [{ "if-match": `W/${etag}` }, 412],
      [{ "if-match": etag, "if-unmodified-since": EARLIER }, 200],
      [{ "if-unmodified-since": NOW }, 200],
      [{ "if-unmodified-since": EARLIER }, 412],
      [{ "if-unmodified-since": "yesterday" }, 200],
      [{ "if-match": other, "if-none-match": etag }, 412],
      [{ "if-match": etag, "if-none-match": etag }, 304],
      [{ "if-none-match": `W/${etag}` }, 304],
      [{ "if-none-match": other, "if-modified-since": NOW }, 200],
      [{ "if-none-match": etag, "if-modified-since": EARLIER }, 304],
      [{ "if-modified-since": NOW }, 304],
      [{ "if-modified-since": httpDate(START_MS / 1000 + 60) }, 304],
      [{ "if-modified-since": EARLIER }, 200],
      [{ "if-modified-since": "yesterday" }, 200],
    ];
    for (const [headers, status] of cases) {
      for (const method of ["GET", "HEAD"]) {
        const response = await world.call(method, K, { headers });
        expect({ headers, method, status: response.status }).toEqual({ headers, method, status });
        expect(response.headers.get("etag")).toBe(etag);
      }
    }
  });

  test("ignores a date in the future, which later writes to the key would share", async () => {
    const dot = dotOf(3, 0, 1);
    const siblings = [siblingOf(dot, { stamp: (START_MS + 3_600_000) * 1000 })];
    world.store.merge(world.key("k"), { context: [dot], siblings });
    const headers = { "if-modified-since": httpDate(START_MS / 1000 + 3_600) };
    expect((await world.call("GET", K, { headers })).status).toBe(200);
  });

  test("of a missing key is 404 whatever it asks for", async () => {
    for (const name of ["if-match", "if-none-match"])
      expect((await world.call("GET", K, { headers: { [name]: "*" } })).status).toBe(404);
  });

  test("of several values goes by their tag; they have no date", async () => {
    makeSiblings();
    const all = `${K}?conflict=siblings`;
    const etag = (await world.call("GET", all)).headers.get("etag") ?? "";
    const status = async (headers: Headers) => (await world.call("GET", all, { headers })).status;
    expect(await status({ "if-match": etag })).toBe(300);
    expect(await status({ "if-match": '"other"' })).toBe(412);
    expect(await status({ "if-none-match": etag })).toBe(304);
    expect(await status({ "if-modified-since": httpDate(4e9) })).toBe(300);
  });
});

describe("the refusal of a conditional write", () => {
  const reasonOf = async (headers: Headers) => {
    const response = await put("mine", headers);
    expect(response.status).toBe(412);
    return (await problemOf(response))["reason"];
  };

  test("names the cause, also in a batch", async () => {
    expect(await reasonOf({ "if-match": "*" })).toBe("absent");
    await put("theirs");
    expect(await reasonOf({ "if-none-match": "*" })).toBe("exists");
    expect(await reasonOf({ "if-match": '"old"' })).toBe("changed");
    expect(await reasonOf({ "if-match": await etagOfGet(), "if-none-match": "*" })).toBe("exists");
    const op = { op: "put", key: "k", value: "", ifMatch: '"old"' };
    const batch = await world.call("POST", "/v1/batch/default", {
      body: JSON.stringify({ ops: [op] }),
      headers: { "content-type": "application/json" },
    });
    expect(await batch.json()).toMatchObject({
      results: [{ status: 412, error: { reason: "changed" } }],
    });
  });

  test("ends a loop that a proxy's ETag would keep going", async () => {
    // Found behind a proxy that compresses: what it did to the tag made each attempt fail, and the advice was to try again.
    await put("1");
    const etag = await etagOfGet();
    const inner = etag.slice(1, -1);
    for (const altered of [`W/${etag}`, `"${inner}-gzip"`, `W/"${inner}-br"`]) {
      const problem = await problemOf(await put("2", { "if-match": altered }));
      expect(problem).toMatchObject({ reason: "altered_etag", etag });
    }
    expect((await put("2", { "if-match": etag })).status).toBe(204);
  });

  test("ends a loop over several values: with the context of the get it goes on", async () => {
    makeSiblings();
    const got = await world.call("GET", K);
    const ifMatch = { "if-match": got.headers.get("etag") ?? "" };
    expect(await reasonOf(ifMatch)).toBe("several_values");
    const context = got.headers.get("gyre-context") ?? "";
    expect((await put("merged", { ...ifMatch, "gyre-context": context })).status).toBe(204);
  });
});

test("If-Match: * holds for whatever is there, also for several values", async () => {
  makeSiblings();
  expect((await put("one", { "if-match": "*" })).status).toBe(204);
  expect((await world.call("DELETE", K, { headers: { "if-match": "*" } })).status).toBe(204);
  expect((await put("two", { "if-match": "*" })).status).toBe(412);
});

test("If-None-Match of a write compares weakly: W/ makes no difference", async () => {
  await put("1");
  const known = { "if-none-match": `W/${await etagOfGet()}` };
  expect((await put("2", known)).status).toBe(412);
});

describe("parseHttpDate", () => {
  const now = START_MS / 1000;

  test("reads what httpDate writes, over five centuries", () => {
    for (let day = -20_000; day < 160_000; day += 17) {
      const seconds = day * 86_400 + ((day * 7_919) % 86_400);
      expect(parseHttpDate(httpDate(seconds), now)).toBe(seconds);
    }
  });

  test("reads the two obsolete forms, whose short years are at most 50 years ahead", () => {
    const seconds = 784_111_777;
    expect(parseHttpDate("Sunday, 06-Nov-94 08:49:37 GMT", now)).toBe(seconds);
    expect(parseHttpDate("Sun Nov  6 08:49:37 1994", now)).toBe(seconds);
    expect(parseHttpDate("Friday, 01-Jan-76 00:00:00 GMT", now)).toBe(3_345_062_400);
    expect(parseHttpDate("Saturday, 01-Jan-77 00:00:00 GMT", now)).toBe(220_924_800);
  });

  test("gives null for an invalid date", () => {
    const bad = [
      "",
      "2026-01-01T00:00:00Z",
      "Thu, 30 Feb 2026 00:00:00 GMT",
      "Thu, 00 Jan 2026 00:00:00 GMT",
      "Thu, 01 Jan 2026 24:00:00 GMT",
      "Thu, 01 Jan 2026 00:60:00 GMT",
      "Thu, 01 Jan 2026 00:00:61 GMT",
      "Thu, 01 Jan 2026 00:00:00 CET",
    ];
    expect(bad.map((text) => parseHttpDate(text, now))).toEqual(bad.map(() => null));
  });
});
