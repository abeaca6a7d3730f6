/** The path that the client listener of this runtime gives to the application, over real sockets. */

import { afterEach, expect, test } from "bun:test";
import type { ClientFetch, Listener } from "../../../runtimes/http-server/listener.ts";
import { listenClient } from "../../support/client-listener.ts";
import { raw } from "./support/raw-request.ts";

let listener: Listener;

afterEach(() => listener.close(50));

async function client(fetch: ClientFetch): Promise<Listener> {
  listener = await listenClient({ host: "127.0.0.1", port: 0, fetch });
  return listener;
}

test("a path that a URL parser would rewrite never reaches the application as another", async () => {
  const { url } = await client(({ url }, { rawTarget }) => new Response(`<${rawTarget ?? url}>`));
  const send = (path: string, method = "GET") =>
    raw(url, `${method} ${path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n`);
  const rewritten = ["/a/../b", "/a/..", "/a/./b", "/a/%2E./b?x=1", "/../b//c", "/a\\b"];
  const mixed = ["/a\\b%5C", "/a\\b?%5C", "/a\\b//%5C"];
  for (const path of [...rewritten, ...mixed, `${"/a".repeat(31)}/../b`]) {
    for (const method of ["GET", "DELETE"]) {
      const response = await send(path, method);
      if (!response.includes(`<${path}>`)) expect(response).toContain('"code":"bad_request"');
    }
  }
  const kept = ["/", "/a/", "/a//b", "/a/.../.b", "/a%5Cb%5c", "/%252e", "/%zz", "/a?key=/../b"];
  for (const path of [...kept, "/a".repeat(200)]) expect(await send(path)).toContain(`${path}>`);
});

// Regression: Bun responded with 500, because the URL of such a request is only its path.
test("an encoded backslash is like any other character in a request without a host", async () => {
  const { url } = await client(() => new Response("served"));
  const statusLine = async (path: string) =>
    (await raw(url, `GET ${path} HTTP/1.0\r\n\r\n`)).split("\r\n")[0];
  expect(await statusLine("/a%5Cb")).toBe(await statusLine("/a%41b"));
});
