/** Which requests a cluster without tokens serves anonymously. */
import { describe, expect, test } from "bun:test";
import type { RequestInfo } from "../../../../src/http/message/http-request.ts";
import { ROUTES } from "../../../../src/http/route-table.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import { createHttpWorld, type HttpWorld } from "../../../support/http-world.ts";

interface Sent {
  readonly headers?: Record<string, string>;
  readonly info?: RequestInfo;
}

const KEY = "/v1/kv/default/k";
const from = (address: string): Sent => ({ info: { addressOf: () => address } });

const INDIRECT: readonly [string, Sent][] = [
  ["forwarded", { headers: { forwarded: "for=192.0.2.7" } }],
  ["via", { headers: { via: "1.1 proxy" } }],
  ["x-forwarded-for", { headers: { "x-forwarded-for": "127.0.0.1" } }],
  ["x-forwarded-for", { headers: { "x-forwarded-for": "" } }],
  ["x-forwarded-host", { headers: { "x-forwarded-host": "gyre.example" } }],
  ["x-forwarded-proto", { headers: { "x-forwarded-proto": "https" } }],
  ["x-real-ip", { headers: { "x-real-ip": "192.0.2.7" } }],
  ["cf-ray", { headers: { "cf-ray": "8a1b2c3d4e5f6789-FRA" } }],
  ["Host", { headers: { host: "192.0.2.1:7070" } }],
  ["Host", { headers: { host: "[2001:db8::1]" } }],
  ["Host", { headers: { host: "127.0.0.1.example" } }],
  ["Host", { headers: { host: "fake-host" } }],
  ["192.0.2.7", from("192.0.2.7")],
  ["::ffff:192.0.2.7", from("::ffff:192.0.2.7")],
  ["::1:2", from("::1:2")],
  ["HTTP/1.0", { info: { isHttp10: true } }],
];

const DIRECT: readonly Sent[] = [
  {},
  ...["127.0.0.1:7070", "127.0.0.2", "LocalHost:7070", "gyre.localhost", "[::1]:7070"].map(
    (host) => ({ headers: { host } }),
  ),
  ...["127.0.0.1", "127.8.9.10", "::1", "::ffff:127.0.0.1"].map(from),
];

describe.each([false, true])("with the fields read in place: %j", (isWire) => {
  async function send(world: HttpWorld, method: string, path: string, sent: Sent) {
    const { headers = {}, info } = sent;
    const request = new Request(`http://127.0.0.1${path}`, { method, ...(!isWire && { headers }) });
    const response = await world.app.fetch(request, {
      ...info,
      ...(isWire && { wireHeaders: headers }),
    });
    return { status: response.status, text: await response.text() };
  }

  test("a direct request needs no token", async () => {
    const world = await createHttpWorld();
    for (const sent of DIRECT)
      expect([sent, (await send(world, "PUT", KEY, sent)).status]).toEqual([sent, 204]);
    const binding = { headers: { host: "fake-host", "gyre-binding": "default" } };
    expect((await send(world, "GET", "/k", binding)).status).toBe(200);
  });

  test.each(INDIRECT)(
    "any other is refused, with its sign and the remedy: %s",
    async (sign, sent) => {
      const world = await createHttpWorld();
      const { status, text } = await send(world, "PUT", KEY, sent);
      expect(status).toBe(401);
      for (const part of [sign, "gyre token create", "--insecure-allow-anonymous"])
        expect(text).toContain(part);
      expect((await send(world, "GET", KEY, {})).status).toBe(404);
      world.access.isOpenAnyway = true;
      expect((await send(world, "PUT", KEY, sent)).status).toBe(204);
      world.access.isOpenAnyway = false;
      const token = addToken(world.access, [{ allow: ["admin"], namespace: null, prefix: "" }]);
      const headers = { ...sent.headers, ...bearer(token) };
      expect((await send(world, "PUT", KEY, { ...sent, headers })).status).toBe(204);
    },
  );

  test("no route serves a proxy's request, even with a made-up credential, except the public ones", async () => {
    const world = await createHttpWorld();
    const via = { via: "1.1 proxy" };
    const requests = ROUTES.filter(({ access }) => access !== "none").map(
      ({ method, path }) => [method, path.replaceAll(/\{\w+\}/g, "default"), via] as const,
    );
    const binding = ["GET", "/k?urlencoded=true", { ...via, "gyre-binding": "default" }] as const;
    for (const [method, path, plain] of [...requests, binding]) {
      for (const more of [{}, bearer("made-up"), { authorization: "Basic dXNlcjpwYXNz" }]) {
        const { status } = await send(world, method, path, { headers: { ...plain, ...more } });
        expect([method, path, status]).toEqual([method, path, 401]);
      }
    }
    for (const path of ["/livez", "/readyz"]) {
      const probe = { headers: via, info: { isHttp10: true } };
      expect((await send(world, "GET", path, probe)).status).toBe(200);
    }
  });
});
