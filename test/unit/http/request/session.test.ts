import { beforeEach, describe, expect, test } from "bun:test";
import {
  createHttpWorld,
  type HttpWorld,
  problemOf,
  START_MS,
} from "../../../support/http-world.ts";

const K = "/v1/kv/default/k";
let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

/** One request of a session. The token is that of its response, or the previous one if it has none. */
async function call(method: string, path: string, token: string, body?: string) {
  const response = await world.call(method, path, {
    headers: { "gyre-session": token, "content-type": "application/json" },
    ...(body === undefined ? {} : { body }),
  });
  return { response, token: response.headers.get("gyre-session") ?? token };
}

function demand(at = -1) {
  return world.store.gets.at(at)?.session ?? null;
}

describe("Gyre-Session", () => {
  test("is in no response to a request without one, and such a request asks for nothing", async () => {
    const put = await world.call("PUT", K, { body: "v" });
    const got = await world.call("GET", K);
    expect([put, got].map((response) => response.headers.get("gyre-session"))).toEqual([
      null,
      null,
    ]);
    expect([world.store.puts[0]?.session, demand()]).toEqual([null, null]);
  });

  test("begins with the word new, and grows with every response", async () => {
    const put = await call("PUT", K, "new", "v");
    expect(put.response.status).toBe(204);
    expect(put.token).toMatch(/^[\w-]{40,}$/);
    const got = await call("GET", K, put.token);
    expect(got.response.status).toBe(200);
    expect(await got.response.text()).toBe("v");
    expect(demand()?.minimum?.dots).toHaveLength(1);
    expect(demand()?.newestStamp).toBeGreaterThan(0);
    const other = await call("GET", "/v1/kv/default/other", got.token);
    expect(other.response.status).toBe(404);
    expect(demand()?.minimum).toBeNull();
  });

  // The next node's clock was behind, and showed the value again.
  test("records an expiry that a 404 has shown", async () => {
    const put = await call("PUT", `${K}?ttl=3`, "new", "v");
    world.expiryAheadMs = 4_000;
    const gone = await call("GET", K, put.token);
    expect(gone.response.status).toBe(404);
    world.expiryAheadMs = 0;
    await call("GET", K, gone.token);
    expect(demand()?.newestStamp).toBe((START_MS + 3_000) * 1_000);
  });

  test("takes no expiry along that only a clock far ahead of the wall has judged", async () => {
    const put = await call("PUT", `${K}?ttl=1800`, "new", "v");
    world.expiryAheadMs = 3_600_000;
    const gone = await call("GET", K, put.token);
    expect(gone.response.status).toBe(404);
    await call("GET", K, gone.token);
    expect(demand()?.newestStamp).toBeLessThan((START_MS + 60_000) * 1_000);
  });

  test("comes with GET, HEAD, 304, 300, DELETE and the 404 of what was deleted", async () => {
    let { token } = await call("PUT", K, "new", "v");
    const steps = [
      ["GET", K, 200],
      ["HEAD", K, 200],
      ["DELETE", K, 204],
      ["GET", K, 404],
      ["HEAD", K, 404],
    ] as const;
    for (const [method, path, status] of steps) {
      const { response } = await call(method, path, token);
      expect([method, response.status]).toEqual([method, status]);
      token = response.headers.get("gyre-session") ?? "none";
      expect(token).toMatch(/^[\w-]{40,}$/);
    }
    expect(demand()?.minimum?.goneFromMs).toBe(0);
    const { response } = await call("PUT", K, token, "w");
    const etag = response.headers.get("etag") ?? "";
    const same = await world.call("GET", K, {
      headers: { "gyre-session": token, "if-none-match": etag },
    });
    expect([same.status, same.headers.has("gyre-session")]).toEqual([304, true]);
  });

  test("is not renewed by a failed request: the session continues from its last token", async () => {
    const { token } = await call("PUT", K, "new", "v");
    for (const failure of ["overloaded", "disk-full"] as const) {
      world.store.failures.push({ status: failure });
      const { response } = await call("PUT", K, token, "w");
      expect(response.headers.get("gyre-session")).toBeNull();
    }
    await call("GET", K, token);
    expect(demand()?.minimum?.dots).toHaveLength(1);
  });

  test("that no replica in reach can serve is 503 session_not_reached with Retry-After", async () => {
    const { token } = await call("PUT", K, "new", "v");
    world.store.failures.push({
      status: "session-not-reached",
      acks: { primary: 2, fallback: 0, of: 3 },
    });
    const { response } = await call("GET", K, token);
    expect([response.status, response.headers.get("retry-after")]).toEqual([503, "1"]);
    expect(await problemOf(response)).toMatchObject({
      code: "session_not_reached",
      acks: { primary: 2, fallback: 0, of: 3 },
    });
  });

  test("that is forged is 400 invalid_session on every data route, before anything is done", async () => {
    const { token } = await call("PUT", K, "new", "v");
    const before = world.store.puts.length;
    const forged = [token.slice(0, -1), `${token}A`, `${token}, ${token}`, "", "NEW", "x"];
    for (const text of [...forged, "A".repeat(9_000)]) {
      const calls = [
        call("GET", K, text),
        call("HEAD", K, text),
        call("PUT", K, text, "x"),
        call("DELETE", K, text),
        call("GET", "/v1/keys/default", text),
        call("POST", "/v1/batch/default", text, "{}"),
      ];
      for (const { response } of await Promise.all(calls)) {
        expect(response.status).toBe(400);
        if (response.headers.has("content-length")) continue;
        expect((await problemOf(response))["code"]).toBe("invalid_session");
      }
    }
    expect(world.store.puts).toHaveLength(before);
  });

  test("spans namespaces: the same key of another one was not seen", async () => {
    await world.call("PUT", "/v1/namespaces/shop", { body: "{}" });
    const { token } = await call("PUT", K, "new", "v");
    await call("GET", "/v1/kv/shop/k", token);
    expect(demand()?.minimum).toBeNull();
  });
});

describe("a batch of a session", () => {
  const batch = (ops: readonly unknown[], token: string) =>
    call("POST", "/v1/batch/default", token, JSON.stringify({ ops }));

  test("takes one session in and gives one out that knows all its items", async () => {
    const { token } = await batch(
      [
        { op: "put", key: "a", value: "AA==" },
        { op: "put", key: "b", value: "AA==" },
        { op: "delete", key: "c" },
        { op: "get", key: "d" },
      ],
      "new",
    );
    const { response } = await batch(
      ["a", "b", "c", "d"].map((key) => ({ op: "get", key })),
      token,
    );
    expect(response.status).toBe(200);
    const dots = world.store.gets.slice(-4).map(({ session }) => session?.minimum?.dots.length);
    expect(dots).toEqual([1, 1, 1, undefined]);
  });

  test("that only reads adds what it found to the session", async () => {
    await world.call("PUT", K, { body: "v" });
    const { token } = await batch([{ op: "get", key: "k" }], "new");
    await call("GET", K, token);
    expect(demand()?.minimum?.dots).toHaveLength(1);
  });

  test("hands the session's stamp to its puts, and fails item by item", async () => {
    const { token } = await call("PUT", K, "new", "v");
    world.store.failures.push({
      status: "session-not-reached",
      acks: { primary: 1, fallback: 0, of: 3 },
    });
    const { response } = await batch(
      [
        { op: "get", key: "k" },
        { op: "put", key: "b", value: "" },
      ],
      token,
    );
    const { results } = (await response.json()) as {
      results: { status: number; error?: object }[];
    };
    expect(results).toMatchObject([
      { status: 503, error: { code: "session_not_reached" } },
      { status: 204 },
    ]);
    expect(world.store.puts.at(-1)?.session?.newestStamp).toBeGreaterThan(0);
  });
});

test("a list is asked for with the whole session, and leaves it as it is", async () => {
  const { token } = await call("PUT", K, "new", "v");
  const { response } = await call("GET", "/v1/keys/default", token);
  expect([response.status, response.headers.get("gyre-session")]).toEqual([200, null]);
  expect(world.store.lists[0]?.session?.entries).toHaveLength(1);
});
