import { describe, expect, test } from "bun:test";
import { createOriginGuard } from "../../../../src/http/auth/origin-guard.ts";
import {
  createHttpWorld,
  ORIGIN,
  problemOf,
  type WorldOptions,
} from "../../../support/http-world.ts";

const LOCAL = { ownUrl: ORIGIN, corsOrigins: [] };

/** True when a request to the URL with these headers passes. */
function passes(
  options: Parameters<typeof createOriginGuard>[0],
  url: string,
  headers: Record<string, string> = {},
  method = "GET",
): boolean {
  try {
    createOriginGuard(options).check(url, method, new Headers(headers));
    return true;
  } catch {
    return false;
  }
}

describe("the name a node is called by", () => {
  test("is a loopback name, an address or its own, while it is on loopback", () => {
    const good = [
      "127.0.0.1:7070",
      "localhost:7070",
      "localhost",
      "127.9.9.9",
      "[::1]:1",
      "10.0.0.5:80",
    ];
    for (const host of good) expect(passes(LOCAL, `http://${host}/v1/cluster`)).toBe(true);
    expect(passes(LOCAL, "http://a.localhost:7070/")).toBe(true);
  });

  test("that is foreign is refused: a page could have pointed its name here", () => {
    for (const host of [
      "evil.test",
      "127.0.0.1.evil.test",
      "localhost.evil.test",
      "1.2.3.4.test",
    ]) {
      expect(passes(LOCAL, `http://${host}:7070/v1/cluster`)).toBe(false);
    }
  });

  test("is not judged once the node advertises another address", () => {
    const open = { ownUrl: "http://gyre-eu:7070", corsOrigins: [] };
    expect(passes(open, "http://gyre.example/v1/cluster")).toBe(true);
  });

  test("need not be given: no page can leave it out, but health checks in HTTP/1.0 do", () => {
    expect(passes(LOCAL, "/readyz")).toBe(true);
    // What Bun makes of a name that no URL can hold.
    expect(passes(LOCAL, "/readyz", { host: "evil.test@localhost" })).toBe(false);
  });

  test("is judged again after a good one", () => {
    const guard = createOriginGuard(LOCAL);
    const none = new Headers();
    guard.check(`${ORIGIN}/a`, "GET", none);
    expect(() => guard.check("http://127.0.0.1.evil.test:7070/a", "GET", none)).toThrow();
  });
});

describe("the page that asks", () => {
  test("may be the node's own, also behind a proxy that adds TLS", () => {
    expect(passes(LOCAL, `${ORIGIN}/v1/kv/a/b`, { origin: ORIGIN }, "PUT")).toBe(true);
    const tls = { origin: "https://127.0.0.1:7070" };
    expect(passes(LOCAL, `${ORIGIN}/v1/kv/a/b`, tls, "PUT")).toBe(true);
  });

  test("of any other origin is refused by default", () => {
    for (const origin of ["http://evil.test", "null", "http://127.0.0.1:9999", "file://"]) {
      expect(passes(LOCAL, `${ORIGIN}/v1/kv/a/b`, { origin }, "PUT")).toBe(false);
      expect(passes(LOCAL, `${ORIGIN}/v1/kv/a/b`, { origin })).toBe(false);
    }
  });

  test("of another site is refused where browsers say so, but a link may be followed", () => {
    const embedded = { "sec-fetch-site": "cross-site", "sec-fetch-mode": "no-cors" };
    const followed = { "sec-fetch-site": "cross-site", "sec-fetch-mode": "navigate" };
    expect(passes(LOCAL, `${ORIGIN}/v1/kv/a/b`, embedded)).toBe(false);
    expect(passes(LOCAL, `${ORIGIN}/`, followed)).toBe(true);
    expect(passes(LOCAL, `${ORIGIN}/v1/batch/a`, followed, "POST")).toBe(false);
    // Where every page is welcome, so are its images, for which browsers name no origin.
    const open = { ownUrl: ORIGIN, corsOrigins: ["*"] };
    expect(passes(open, `${ORIGIN}/v1/kv/a/b`, embedded)).toBe(true);
    const own = { "sec-fetch-site": "same-origin", "sec-fetch-mode": "cors" };
    expect(passes(LOCAL, `${ORIGIN}/v1/kv/a/b`, own)).toBe(true);
  });
});

describe("CORS", () => {
  const ask = async (options: WorldOptions, method: string, headers: Record<string, string>) =>
    (await createHttpWorld(options)).call(method, "/v1/kv/default/k", { headers });
  const allowed = { corsOrigins: ["https://app.test"] };

  test("is off by default: 403 and no header", async () => {
    const response = await ask({}, "GET", { origin: "https://app.test" });
    expect(response.headers.has("access-control-allow-origin")).toBe(false);
    expect((await problemOf(response))["code"]).toBe("forbidden");
  });

  test("names the origin and every header of ours one by one, on problems too", async () => {
    const response = await ask(allowed, "GET", { origin: "https://app.test" });
    expect(response.status).toBe(404);
    expect(response.headers.get("access-control-allow-origin")).toBe("https://app.test");
    const exposed = response.headers.get("access-control-expose-headers")?.split(", ") ?? [];
    for (const name of ["ETag", "Gyre-Context", "Gyre-Siblings", "Gyre-Acks", "X-Request-Id"]) {
      expect(exposed).toContain(name);
    }
    expect(response.headers.has("access-control-allow-credentials")).toBe(false);
  });

  test("a preflight is answered 204 with methods and headers, or 403 to others", async () => {
    const asking = { "access-control-request-method": "PUT" };
    const good = await ask(allowed, "OPTIONS", { ...asking, origin: "https://app.test" });
    expect(good.status).toBe(204);
    expect(good.headers.get("access-control-allow-methods")).toContain("PUT");
    expect(good.headers.get("access-control-allow-headers")).toContain("Gyre-Context");
    expect(
      (await ask(allowed, "OPTIONS", { ...asking, origin: "https://other.test" })).status,
    ).toBe(403);
  });

  test("* allows any origin by that very sign", async () => {
    const response = await ask({ corsOrigins: ["*"] }, "GET", { origin: "https://any.test" });
    expect(response.headers.get("access-control-allow-origin")).toBe("*");
  });
});

describe("an origin that is to be welcome", () => {
  const welcomes = async (corsOrigin: string, page: string): Promise<boolean> => {
    const world = await createHttpWorld({ corsOrigins: [corsOrigin] });
    const response = await world.call("GET", "/livez", { headers: { origin: page } });
    expect(world.warnings).toEqual([]);
    return response.status === 200;
  };

  test("may be written as people write it", async () => {
    const page = "https://app.example";
    for (const same of ["https://app.example/", "https://App.Example", "https://app.example:443"])
      expect(await welcomes(same, page)).toBe(true);
    expect(await welcomes("http://bücher.example", "http://xn--bcher-kva.example")).toBe(true);
    const extension = "chrome-extension://abcdefgh";
    expect(await welcomes(extension, extension)).toBe(true);
    expect(await welcomes("https://app.example:8443", page)).toBe(false);
  });

  test("is a warning with the value where no page can have it", async () => {
    const never = [
      ["https://*.example", "each origin in full"],
      ["*.example", "each origin in full"],
      ["app.example", "https://app.example"],
      ["localhost:3000", "want scheme"],
      ["https://app.example/shop", "want https://app.example"],
      ["https://ann@app.example", "want https://app.example"],
    ] as const;
    for (const [value, advice] of never) {
      const { warnings } = await createHttpWorld({ corsOrigins: [value, "https://other.example"] });
      expect(warnings).toEqual([
        {
          event: "cors-origin-matches-nothing",
          fields: { option: "--cors-origin", value, advice: expect.stringContaining(advice) },
        },
      ]);
    }
  });
});

// On Bun, @hono/node-server in the same process replaces the global class, and the listener keeps to the native one.
test("a refusal is returned even if it is no instance of the global Response", async () => {
  const { app } = await createHttpWorld();
  const request = new Request("http://evil.test/livez");
  const response = await app.fetch(request, { respond: (status) => ({ status }) as Response });
  expect(response.status).toBe(403);
});
