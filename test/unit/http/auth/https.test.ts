/** Requests that came to the HTTPS listener. */
import { expect, test } from "bun:test";
import { ROUTES } from "../../../../src/http/route-table.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import { createHttpWorld, type HttpWorld } from "../../../support/http-world.ts";

async function send({ app }: HttpWorld, method: string, path: string, headers = {}) {
  const request = new Request(`https://any.example${path}`, { method, headers });
  const response = await app.fetch(request, { isHttps: true });
  return { status: response.status, text: await response.text() };
}

test.each([false, true])(
  "every route needs a token, if the node is open anyway: %j",
  async (is) => {
    const world = await createHttpWorld();
    world.access.isOpenAnyway = is;
    const guarded = ROUTES.filter(({ access }) => access !== "none");
    expect(guarded.filter(({ path }) => path.startsWith("/client/v4/")).length).toBeGreaterThan(5);
    const requests = [
      ...guarded.map(
        ({ method, path }) => [method, path.replaceAll(/\{\w+\}/g, "default"), {}] as const,
      ),
      ["GET", "/k?urlencoded=true", { "gyre-binding": "default" }] as const,
    ];
    for (const [method, path, more] of requests) {
      for (const headers of [more, { ...more, authorization: "Basic dXNlcjpwYXNz" }]) {
        const { status, text } = await send(world, method, path, headers);
        expect([method, path, status]).toEqual([method, path, 401]);
        expect(text).toContain("gyre token create");
      }
    }
  },
);

test("a token is served under any host name, which plain HTTP still refuses afterwards", async () => {
  const world = await createHttpWorld();
  const token = addToken(world.access, [{ allow: ["admin"], namespace: null, prefix: "" }]);
  expect((await send(world, "GET", "/v1/cluster", bearer(token))).status).toBe(200);
  expect((await send(world, "GET", "/readyz")).status).toBe(200);
  // The fast path gives the URLs of both listeners the same scheme.
  const request = () => new Request("http://any.example/livez");
  expect((await world.app.fetch(request(), { isHttps: true })).status).toBe(200);
  expect((await world.app.fetch(request())).status).toBe(403);
});
