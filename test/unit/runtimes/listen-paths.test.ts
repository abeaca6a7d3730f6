/** The path that the client listener of this runtime gives to the application, over real sockets. */

import { afterEach, expect, test } from "bun:test";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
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
  const afterEmpty = ["/a//../b", "//../b", "/a//b/../c", "/a//b\\c", "/a///../b", "/a//b//./c"];
  const deep = [14, 15, 31, 32, 97, 98, 99, 100, 200].flatMap((depth) =>
    ["/../b", "//../b", "/b\\c"].map((end) => "/a".repeat(depth) + end),
  );
  for (const path of [...rewritten, ...mixed, ...afterEmpty, ...deep]) {
    for (const method of ["GET", "DELETE"]) {
      const response = await send(path, method);
      if (!response.includes(`<${path}>`)) expect(response).toContain('"code":"bad_request"');
    }
  }
  const kept = ["/", "/a/", "/a//b", "/a/.../.b", "/a%5Cb%5c", "/%252e", "/%zz", "/a?key=/../b"];
  const withEmpty = ["//a", "/a//", "/a/https://b/c/", "/a//b%5C", `/${"/a".repeat(15)}`];
  for (const path of [...kept, ...withEmpty, "/%ff", "/a?key=%EF%BF%BD", `${"/a".repeat(98)}/`])
    expect(await send(path)).toContain(`${path}>`);
});

test("a byte that is invalid UTF-8 never reaches the application as U+FFFD", async () => {
  const { url } = await client(({ url }, { rawTarget }) => new Response(`<${rawTarget ?? url}>`));
  const socket = connect(Number(new URL(url).port), "127.0.0.1");
  socket.write("GET /caf\xe9 HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n", "latin1");
  expect(await text(socket)).toMatch(/<\/caf\xe9>|^HTTP\/1.1 400/);
});

// Regression: Bun responded with 500, because the URL of such a request is only its path.
test("an encoded backslash is like any other character in a request without a host", async () => {
  const { url } = await client(() => new Response("served"));
  const statusLine = async (path: string) =>
    (await raw(url, `GET ${path} HTTP/1.0\r\n\r\n`)).split("\r\n")[0];
  expect(await statusLine("/a%5Cb")).toBe(await statusLine("/a%41b"));
});
