import { afterEach, expect, test } from "bun:test";
import { createServer } from "node:net";
import { listenHealth, SignsOfLife } from "../../../runtimes/http-server/listen-health.ts";
import type { ClientFetch, Listener } from "../../../runtimes/http-server/listener.ts";

let listener: Listener | undefined;
afterEach(async () => {
  await listener?.close();
  listener = undefined;
});

async function listen(fetch: ClientFetch, silenceMaxMs = 60_000): Promise<string> {
  const signs = new SignsOfLife();
  listener = await listenHealth({ host: "127.0.0.1", port: 0, fetch, signs, silenceMaxMs });
  return listener.url;
}

const problem = (status: number): Response =>
  new Response('{"code":"not_ready"}', {
    status,
    headers: { "content-type": "application/problem+json" },
  });

test("health checks get the node's own responses, and no other routes", async () => {
  let status = 503;
  const asked: string[] = [];
  const url = await listen(({ url: target }) => {
    asked.push(new URL(target).pathname);
    return target.endsWith("/metrics") ? new Response("gyre_up 1\n") : problem(status);
  });
  const alive = await fetch(`${url}/livez`);
  expect([alive.status, await alive.text()]).toEqual([200, "ok\n"]);
  const unready = await fetch(`${url}/readyz`);
  expect([unready.status, await unready.text()]).toEqual([503, '{"code":"not_ready"}']);
  expect(unready.headers.get("content-type")).toBe("application/problem+json");
  status = 200;
  expect((await fetch(`${url}/readyz?verbose`)).status).toBe(200);
  expect(await (await fetch(`${url}/metrics`)).text()).toBe("gyre_up 1\n");
  expect((await fetch(`${url}/v1/kv/default/a`)).status).toBe(404);
  expect((await fetch(`${url}/livez`, { method: "PUT", body: "x" })).status).toBe(405);
  expect(asked).toEqual(["/readyz", "/readyz", "/metrics"]);
});

test("a metrics request passes its token on", async () => {
  const url = await listen(({ headers }) => new Response(headers.get("authorization")));
  const headers = { authorization: "Bearer gyre_x" };
  expect(await (await fetch(`${url}/metrics`, { headers })).text()).toBe("Bearer gyre_x");
});

test("a refused metrics request keeps its challenge", async () => {
  const headers = { "www-authenticate": 'Bearer realm="gyre"' };
  const url = await listen(() => new Response("", { status: 401, headers }));
  expect((await fetch(`${url}/metrics`)).headers.get("www-authenticate")).toBe(
    'Bearer realm="gyre"',
  );
});

test("a node that is too busy to respond keeps its last readiness", async () => {
  let busy = false;
  const url = await listen(() => (busy ? new Promise(() => undefined) : new Response("ok\n")));
  expect((await fetch(`${url}/readyz`)).status).toBe(200);
  busy = true;
  expect((await fetch(`${url}/readyz`)).status).toBe(200);
  expect((await fetch(`${url}/livez`)).status).toBe(200);
});

test("a node that makes no progress is not alive", async () => {
  const url = await listen(() => new Response("ok\n"), -1);
  const response = await fetch(`${url}/livez`);
  expect(response.status).toBe(503);
  expect(await response.text()).toContain("for 0 s");
});

test("a node is alive without progress only while it checks its database", async () => {
  const signs = new SignsOfLife();
  const options = { host: "127.0.0.1", port: 0, signs, silenceMaxMs: -1 };
  listener = await listenHealth({ ...options, fetch: () => problem(503) });
  signs.enter("opening");
  expect((await fetch(`${listener.url}/livez`)).status).toBe(503);
  signs.enter("checking");
  expect((await fetch(`${listener.url}/livez`)).status).toBe(200);
  signs.enter("serving");
  expect((await fetch(`${listener.url}/livez`)).status).toBe(503);
});

test("a port in use fails the health listener with the reason", async () => {
  const other = createServer();
  await new Promise<void>((resolve) => other.listen(0, "127.0.0.1", resolve));
  const { port } = other.address() as { port: number };
  const options = { host: "127.0.0.1", port, signs: new SignsOfLife(), fetch: () => problem(503) };
  const refused = await listenHealth(options).then(() => "taken", String);
  other.close();
  expect(refused).toMatch(/in use/i);
});
