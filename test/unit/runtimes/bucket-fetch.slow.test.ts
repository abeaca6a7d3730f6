import { afterAll, afterEach, expect, test } from "bun:test";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type ClientRequest, createServer, type RequestListener } from "node:http";
import { createServer as createSecureServer } from "node:https";
import type { Server, Socket } from "node:net";
import { type AddressInfo, connect, createServer as createTcpServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createServer as createTlsServer } from "node:tls";
import { fetchBucket } from "../../../runtimes/cli/bucket-fetch.ts";
import type { BucketRequest } from "../../../src/program/platform/bucket-fetch.ts";
import { makeAuthority, makeCertificate } from "../../support/certificates.ts";

const directory = mkdtempSync(join(tmpdir(), "gyre-bucket-fetch-"));
const read = (name: string): string => readFileSync(join(directory, name), "utf8");
for (const name of ["ca", "other"]) makeAuthority(directory, name);
const NAMES = { bucket: "DNS:bucket.test", local: "IP:127.0.0.1" };
for (const [name, names] of Object.entries(NAMES)) {
  makeCertificate(directory, name, "ca", {}, names);
}
const keysOf = (name: keyof typeof NAMES) => ({
  key: read(`${name}.key`),
  cert: read(`${name}.pem`),
});
const authorities = read("ca.pem");
const cleanups: (() => void)[] = [];

afterEach(() => {
  for (const clean of cleanups.splice(0)) clean();
});
afterAll(() => rmSync(directory, { recursive: true }));

async function listen(server: Server): Promise<number> {
  server.on("connection", (socket: Socket) => cleanups.push(() => socket.destroy()));
  cleanups.push(() => server.close());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return (server.address() as AddressInfo).port;
}

const echo: RequestListener = async (request, response) => {
  let bytes = 0;
  for await (const chunk of request) bytes += chunk.length;
  const { host, "content-length": length, "proxy-authorization": secret } = request.headers;
  response.end(`${request.method} ${host} ${request.url} ${length} ${bytes} ${secret}`);
};

/** Tunnels every CONNECT to one port of this machine, whatever it names. */
async function startProxy(port: number, { status = 200, isSecure = false, delayMs = 0 } = {}) {
  const heads: string[] = [];
  const sockets: Socket[] = [];
  const serve = (socket: Socket): void => {
    socket.on("error", () => undefined);
    socket.once("data", async (head) => {
      heads.push(String(head));
      sockets.push(socket);
      await new Promise((resolve) => setTimeout(resolve, delayMs));
      socket.write(`HTTP/1.1 ${status} Status\r\n\r\n`);
      if (status !== 200) return;
      const onward = connect(port, "127.0.0.1").on("error", () => undefined);
      cleanups.push(() => onward.destroy());
      socket.pipe(onward).pipe(socket);
    });
  };
  const server = isSecure ? createTlsServer(keysOf("local"), serve) : createTcpServer(serve);
  const scheme = isSecure ? "https" : "http";
  return { heads, sockets, proxy: `${scheme}://me:p%40ss@127.0.0.1:${await listen(server)}` };
}

async function ask(url: string, request: Partial<BucketRequest> = {}): Promise<string> {
  const response = await fetchBucket(url, {
    method: "GET",
    headers: new Headers(),
    body: undefined,
    proxy: null,
    authorities: null,
    stallMs: 60_000,
    isStopped: () => false,
    ...request,
  });
  return await response.text();
}

const failure = (url: string, request: Partial<BucketRequest> = {}): Promise<unknown> =>
  ask(url, request).catch((error) => error.kind ?? error.code ?? error.message);

test("a private authority is trusted only if it is given", async () => {
  const url = `https://127.0.0.1:${await listen(createSecureServer(keysOf("local"), echo))}`;
  expect(await ask(`${url}/a%20b?c`, { authorities })).toContain("/a%20b?c");
  expect(await failure(url)).toBe("untrusted");
  expect(await failure(url, { authorities: read("other.pem") })).toBe("untrusted");
});

test.each([false, true])(
  "requests share a tunnel, and only the proxy gets its password (TLS to it: %j)",
  async (isSecure) => {
    const port = await listen(createSecureServer(keysOf("bucket"), echo));
    const { heads, proxy } = await startProxy(port, { isSecure });
    const put = { method: "PUT", body: new Uint8Array(3_000_000), proxy, authorities };
    for (const name of ["a", "b"]) {
      expect(await ask(`https://bucket.test/${name}`, put)).toBe(
        `PUT bucket.test /${name} 3000000 3000000 undefined`,
      );
    }
    expect(heads).toHaveLength(1);
    expect(heads[0]).toContain("CONNECT bucket.test:443 HTTP/1.1");
    expect(heads[0]).toContain(`Basic ${btoa("me:p@ss")}`);
  },
);

// A near bucket's part of the TLS handshake arrived that early, and the request failed with "socket hang up".
test.skipIf("Bun" in globalThis || "Deno" in globalThis)(
  "a new tunnel that Node discards for its unread bytes is replaced",
  async () => {
    const port = await listen(createSecureServer(keysOf("bucket"), echo));
    const { heads, sockets, proxy } = await startProxy(port);
    const onFirstRequest = (message: unknown): void => {
      unsubscribe("http.client.request.created", onFirstRequest);
      const { request } = message as { readonly request: ClientRequest };
      request.once("proxyConnect", () => sockets[0]?.write("early"));
    };
    subscribe("http.client.request.created", onFirstRequest);
    expect(await ask("https://bucket.test/a", { proxy, authorities })).toContain(
      "GET bucket.test /a",
    );
    expect(heads).toHaveLength(2);
  },
);

test("a tunnel may take longer to open than a connection may be idle", async () => {
  const port = await listen(createSecureServer(keysOf("bucket"), echo));
  const { proxy } = await startProxy(port, { delayMs: 4_500 });
  expect(await ask("https://bucket.test/a", { proxy, authorities })).toContain(
    "GET bucket.test /a",
  );
});

test("the bucket's certificate is checked inside a tunnel", async () => {
  const { proxy } = await startProxy(await listen(createSecureServer(keysOf("bucket"), echo)));
  expect(await failure("https://bucket.test", { proxy })).toBe("untrusted");
  for (const url of ["https://other.test", "https://127.0.0.1"]) {
    expect(await failure(url, { proxy, authorities })).toBe("ERR_TLS_CERT_ALTNAME_INVALID");
  }
});

test.each([
  [407, "proxy-refused"],
  [503, "the proxy has responded with the status 503"],
])("a proxy's status %i is reported", async (status, wanted) => {
  const { proxy } = await startProxy(0, { status });
  expect(await failure("https://bucket.test", { proxy })).toBe(wanted);
});

test("a plain request goes to a proxy with its whole URL", async () => {
  const proxy = `http://127.0.0.1:${await listen(createServer(echo))}`;
  expect(await ask("http://bucket.test/a?b", { proxy })).toContain(
    "GET bucket.test http://bucket.test/a?b",
  );
});

test("a silent server or proxy ends in a timeout, or in a stop", async () => {
  const address = `127.0.0.1:${await listen(createTcpServer(() => undefined))}`;
  const put = { method: "PUT", body: new Uint8Array(9_000_000) };
  const routes: [string, Partial<BucketRequest>][] = [
    [`http://${address}`, put],
    [`https://${address}`, {}],
    ["https://bucket.test", { proxy: `http://${address}` }],
  ];
  const all = (limit: Partial<BucketRequest>) =>
    Promise.all(routes.map(([url, route]) => failure(url, { ...route, ...limit })));
  expect(await all({ stallMs: 50 })).toEqual(["stalled", "stalled", "stalled"]);
  expect(await all({ isStopped: () => true })).toEqual(["stopped", "stopped", "stopped"]);
});

test("a response may take longer than the timeout while it makes progress", async () => {
  const drip: RequestListener = (_, response) => {
    let left = 60;
    const timer = setInterval(() => (left-- > 0 ? response.write("x") : response.end()), 25);
    response.on("close", () => clearInterval(timer));
  };
  const url = `http://127.0.0.1:${await listen(createServer(drip))}`;
  expect(await ask(url, { stallMs: 1_000 })).toHaveLength(60);
});

test("a response that is cut off is an error", async () => {
  const cut = (socket: Socket) =>
    socket.once("data", () => socket.end("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf"));
  expect(await failure(`http://127.0.0.1:${await listen(createTcpServer(cut))}`)).toBe(
    "ECONNRESET",
  );
});
