/** Guarantees for clients that send before they have read, or are still reading when the node stops. */
import { afterEach, describe, expect, test } from "bun:test";
import { createServer, type IncomingMessage, type RequestListener, type Server } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import type { ClientFetch, Listener } from "../../../runtimes/http-server/listener.ts";
import { handleRefusals } from "../../../runtimes/http-server/refuse-node.ts";
import { oneAtATime } from "../../../runtimes/http-server/serial-requests.ts";
import { isBunServe, listenClient } from "../../support/client-listener.ts";
import { connectTo } from "../../support/https.ts";

const isDeno = "Deno" in globalThis;
const LONG_BYTES = 8 << 20;
const toEnd: (() => void | Promise<void>)[] = [];

afterEach(async () => {
  for (const end of toEnd.splice(0).reverse()) await end();
});

async function listen(fetch: ClientFetch): Promise<Listener> {
  const options = { host: "127.0.0.1", port: 0, fetch };
  const listener = await listenClient(options);
  toEnd.push(() => listener.close(50));
  return listener;
}

function open({ url }: Pick<Listener, "url">): Socket {
  const socket = connectTo(url);
  toEnd.push(() => void socket.destroy());
  socket.on("error", () => undefined);
  return socket;
}

/** A connection to a bare server of node:http. */
async function openTo(
  begin: RequestListener,
  times = {},
): Promise<{ server: Server; socket: Socket }> {
  const server = createServer(times, oneAtATime(begin));
  handleRefusals(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  toEnd.push(() => void server.close());
  const { port } = server.address() as AddressInfo;
  return { server, socket: open({ url: `http://127.0.0.1:${port}` }) };
}

/** Counts what comes until the server closes. */
function countBytes(socket: Socket): Promise<number> {
  let bytes = 0;
  socket.on("data", (chunk) => {
    bytes += chunk.length;
  });
  return new Promise((resolve) => socket.on("close", () => resolve(bytes)));
}

const after = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));
const get = (path: string, more = "") => `GET ${path} HTTP/1.1\r\nhost: x\r\n${more}\r\n`;
const LAST = "connection: close\r\n";

// Bun closes a connection on which a request arrives before the previous response.
describe.skipIf(isBunServe)("pipelined requests", () => {
  // Regression: on Node a DELETE overtook the PUT before it, and was undone by it.
  test("take effect in their order", async () => {
    const done: string[] = [];
    const listener = await listen(async ({ method, url }) => {
      if (method === "PUT") await after(5);
      done.push(`${method} ${new URL(url).pathname}`);
      return new Response(null, { status: 204 });
    });
    const socket = open(listener);
    const ended = countBytes(socket);
    socket.write(
      "PUT /a HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\n\r\nabc" +
        "DELETE /a HTTP/1.1\r\nhost: x\r\n\r\n" +
        "PUT /b HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\n\r\nabc" +
        get("/b", LAST),
    );
    await ended;
    expect(done).toEqual(["PUT /a", "DELETE /a", "PUT /b", "GET /b"]);
  });

  test("wait while earlier responses are unread, and are served afterwards", async () => {
    let begun = 0;
    const listener = await listen(() => {
      begun++;
      return new Response(new Uint8Array(LONG_BYTES));
    });
    const socket = open(listener);
    socket.pause();
    socket.write(get("/a").repeat(9) + get("/a", LAST));
    while (begun === 0) await after(5);
    await after(50);
    expect(begun).toBeLessThan(3);
    const bytes = countBytes(socket);
    socket.resume();
    expect(await bytes).toBeGreaterThan(10 * LONG_BYTES);
    expect(begun).toBe(10);
  });

  test("are not even read while others wait", async () => {
    let incoming: IncomingMessage | undefined;
    const begun: (() => void)[] = [];
    const { socket } = await openTo((request, response) => {
      incoming ??= request;
      begun.push(() => response.end());
    });
    socket.write(get("/a", `x: ${"y".repeat(10_000)}\r\n`).repeat(300));
    while (begun.length === 0) await after(5);
    await after(200);
    expect(begun.length).toBe(1);
    expect(incoming?.socket.bytesRead).toBeLessThan(2 << 20);
    // They are read as soon as none waits.
    for (let answered = 0; answered < 300; answered++) {
      while (begun.length === 0) await after(0);
      begun.shift()?.();
    }
  });

  // Deno resumes reading later, and may find the request late before that.
  test.skipIf(isDeno)("are not late while nobody reads them", async () => {
    const times = { connectionsCheckingInterval: 10 };
    const timedOut = Promise.withResolvers<void>();
    const { server, socket } = await openTo(async (_, response) => {
      await timedOut.promise;
      response.end();
    }, times);
    // The timeout is short only from the first request until it has fired for the third, whose head is incomplete.
    const { headersTimeout } = server;
    server.once("request", () => {
      server.headersTimeout = 1;
    });
    const last = get("/a", LAST);
    server.once("clientError", () => {
      server.headersTimeout = headersTimeout;
      socket.write(last.slice(9));
      timedOut.resolve();
    });
    const ended = countBytes(socket);
    let answers = 0;
    socket.on("data", (chunk) => {
      answers += chunk.toString("latin1").split("HTTP/1.1 200").length - 1;
    });
    socket.write(get("/a").repeat(2) + last.slice(0, 9));
    await ended;
    expect(answers).toBe(3);
  });
});

test("a stop lets a download under way finish", async () => {
  const listener = await listen(() => new Response(new Uint8Array(LONG_BYTES)));
  const socket = open(listener);
  socket.write(get("/a"));
  await new Promise<void>((resolve) => {
    socket.once("data", () => {
      socket.pause();
      resolve();
    });
  });
  const closed = listener.close(5_000);
  await after(100);
  const bytes = countBytes(socket);
  socket.resume();
  // Without the first piece, which is no larger than a socket's buffer.
  expect(await bytes).toBeGreaterThan(LONG_BYTES - (1 << 20));
  await closed;
});

test("a stop lets an upload under way finish", async () => {
  let begun = (): void => undefined;
  const beginning = new Promise<void>((resolve) => {
    begun = resolve;
  });
  const listener = await listen(async (request) => {
    begun();
    return new Response(`${(await request.arrayBuffer()).byteLength} came`);
  });
  const socket = open(listener);
  let response = "";
  socket.on("data", (chunk) => {
    response += chunk.toString("latin1");
  });
  socket.write("PUT /a HTTP/1.1\r\nhost: x\r\ncontent-length: 6\r\n\r\nabc");
  await beginning;
  const closed = listener.close(5_000);
  await after(50);
  socket.write("def");
  await closed;
  while (!response.includes("came")) await after(5);
  expect(response).toContain("6 came");
});

test("a stop waits no longer than its grace for a request that does not end", async () => {
  const begun = Promise.withResolvers<void>();
  const listener = await listen(() => {
    begun.resolve();
    return new Promise(() => undefined);
  });
  const socket = open(listener);
  socket.write(get("/a"));
  const ended = countBytes(socket);
  await begun.promise;
  await listener.close(50);
  expect(await ended).toBe(0);
});

// Regression: Deno delivered only the first chunk, and a put stored that as the value.
test("a body whose chunks all arrive with its head is delivered whole", async () => {
  let received = "";
  const listener = await listen(async (request) => {
    received = await new Response(request.body).text();
    return new Response(null, { status: 204 });
  });
  const socket = open(listener);
  const responded = new Promise((resolve) => socket.once("data", resolve));
  socket.write(
    "PUT /a HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n" +
      "4\r\none \r\n4\r\ntwo \r\n5\r\nthree\r\n0\r\n\r\n",
  );
  await responded;
  expect(received).toBe("one two three");
});
