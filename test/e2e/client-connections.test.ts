/** What the client does with the connections of each runtime, against scripted servers on real sockets. */
import { afterAll, afterEach, describe, expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer as createHttpServer, type ServerResponse } from "node:http";
import { createSecureServer } from "node:http2";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { ensureHttpLibraries } from "../../scripts/packages/ensure.mjs";
import { makeAuthority, makeCertificate } from "../support/certificates.ts";
import { commandOf, type Runtime } from "../support/harness/dev-cluster.ts";
import { until } from "../support/harness/requests.ts";

await ensureHttpLibraries();
const folder = mkdtempSync(join(tmpdir(), "gyre-connections-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
makeAuthority(folder, "ca");
makeCertificate(folder, "server", "ca", {}, "IP:127.0.0.1");
const CA = join(folder, "ca.pem");
const TRUSTING = { NODE_EXTRA_CA_CERTS: CA, DENO_CERT: CA };

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const act of undo.splice(0).reverse()) await act();
});

async function listen(server: Server, scheme = "http"): Promise<string> {
  server.on("connection", (socket: Socket) => {
    socket.on("error", () => undefined);
    undo.push(() => socket.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  undo.push(() => server.close());
  return `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** The process stays after its case, so that its exit closes no socket. */
function start(runtime: Runtime, name: string, url: string, env = {}) {
  const [program, ...script] = commandOf(
    runtime,
    join(import.meta.dirname, "client-connections/child.ts"),
  );
  const { PATH, HOME, DENO_DIR } = process.env;
  const child = spawn(program, [...script, name, url, CA], {
    env: { PATH, HOME, DENO_DIR, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1", ...env },
    stdio: ["pipe", "pipe", "inherit"],
  });
  const ended = once(child, "close");
  undo.push(() => child.stdin.end() && ended);
  const line = createInterface({ input: child.stdout })[Symbol.asyncIterator]().next();
  return { stdin: child.stdin, result: line.then(({ value }) => JSON.parse(value ?? "null")) };
}

function offeringHttp2(): Promise<string> {
  const [cert, key] = ["pem", "key"].map((ending) =>
    readFileSync(join(folder, `server.${ending}`)),
  );
  const server = createSecureServer({ cert, key, allowHTTP1: true }, (request, response) => {
    request.resume().on("end", () => {
      response.writeHead(request.method === "GET" ? 200 : 204, { etag: request.httpVersion }).end();
    });
  });
  return listen(server, "https");
}

describe.each(["node", "deno"] as const)("on %s, at a server that offers HTTP/2", (runtime) => {
  test("the client stays on HTTP/1.1, and the application does not", async () => {
    const { result } = start(runtime, "protocols", await offeringHttp2(), TRUSTING);
    const old = ["1.1"];
    expect(await result).toEqual({ byDefault: old, given: old, wrapped: old, application: "2.0" });
  });

  test("a fetch with connections of its own keeps them", async () => {
    const { result } = start(runtime, "own connections", await offeringHttp2());
    expect(await result).toEqual(["ok", "ok", "ok"]);
  });
});

// Node's own limit for a connection is 10 s. With this one, a socket that is left open fails the test.
const PATIENT = `--import=data:text/javascript,${encodeURIComponent(`Headers;
  const key = Symbol.for("undici.globalDispatcher.2");
  globalThis[key] = new globalThis[key].constructor({ connectTimeout: 0 });`)}`;

test.each(["node", "bun", "deno"] as const)(
  "on %s, calls that end while they connect close their sockets",
  async (runtime) => {
    const open = new Set<Socket>();
    const server = createServer((socket) => {
      open.add(socket.resume().on("close", () => open.delete(socket)));
    });
    const env = runtime === "node" ? { NODE_OPTIONS: PATIENT } : {};
    const child = start(runtime, "ends while connecting", await listen(server, "https"), env);
    await until("three sockets to open", () => open.size === 3 || undefined);
    child.stdin.write("abort");
    expect(await child.result).toBe("ended");
    await until("the sockets to close", () => open.size === 0 || undefined);
  },
);

test.each(["node", "bun", "deno"] as const)(
  "on %s, the second copy of a response is not taken for the value of another key",
  async (runtime) => {
    const server = createServer((socket) => {
      let previous: string | undefined;
      socket.setEncoding("latin1").on("data", (request: string) => {
        const echo = /^gyre-echo: .*\r\n/im.exec(request)?.[0] ?? "";
        const key = /(\w) HTTP/.exec(request)?.[1];
        const response = `HTTP/1.1 200 OK\r\n${echo}content-length: 1\r\n\r\n${key}`;
        socket.write(previous ?? response);
        previous = response;
      });
    });
    const results: string[] = await start(runtime, "doubled responses", await listen(server))
      .result;
    const kinds = new Set(results.map((result) => result.replace(/^Cannot reach .*: /, "")));
    expect(kinds).toEqual(new Set(["right", "the response belongs to another request"]));
  },
);

function refuse(response: ServerResponse, status: number, code: string, headers = {}): void {
  response.writeHead(status, { "content-type": "application/problem+json", ...headers });
  response.end(JSON.stringify({ type: `/docs#${code}`, code }));
}

test("under undici's retries and interceptors, errors claim only what is known", async () => {
  const seen: string[] = [];
  const server = createHttpServer(async (request, response) => {
    const key = request.url?.split("/").at(-1) as string;
    const body = (await request.toArray().catch(() => undefined))?.join("");
    if (body === undefined) return;
    const isFirst = !seen.some((each) => each.startsWith(key));
    seen.push(`${key} ${body}`.trim());
    if (key === "last") server.close().closeAllConnections();
    else if (key.startsWith("lost") && isFirst) request.socket.destroy();
    else if (key === "missing") refuse(response, 404, "not_found", { "gyre-siblings": "0" });
    else if (key === "412") refuse(response, 412, "precondition_failed");
    else if (key === "429") refuse(response, 429, "rate_limited");
    else if (key === "lost-then-403") refuse(response, 403, "forbidden");
    else response.writeHead(204).end();
  });
  expect(await start("node", "retrying dispatchers", await listen(server)).result).toMatchObject({
    missing: "missing",
    refused: { status: 412, message: expect.stringContaining("responseError") },
    limited: { code: "rate_limited", indeterminate: false },
    repeated: { code: "forbidden", indeterminate: true },
    stream: { maybeSent: true },
    executed: { maybeSent: true, message: expect.stringContaining("ECONNREFUSED") },
    unsent: { maybeSent: false },
  });
  expect(seen).toEqual([
    ...["missing", "412 v", "429", "lost-then-403", "lost-then-403", "lost-stream value", "last"],
  ]);
});

test("watches leave connections of an Agent to calls, and a call without one says so", async () => {
  const server = createHttpServer((request, response) => {
    if (!request.url?.startsWith("/v1/watch/")) return void response.end("v");
    response.writeHead(200, { "content-type": "text/event-stream" });
    response.write('event: sync\nid: 1\ndata: {"atMs":0}\n\n');
  });
  expect(await start("node", "few connections", await listen(server)).result).toMatchObject({
    watches: ["ok", "ok", { message: expect.stringContaining("limits its connections to 4") }],
    gets: ["ok", "ok", "ok"],
    blocked: { message: expect.stringContaining("got no connection") },
  });
});
