/** For any input, the fast path responds as node:http alone would, and executes each request once. */
import { afterEach, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { createServer } from "node:http";
import type { Socket } from "node:net";
import process from "node:process";
import { Duplex } from "node:stream";
import { setTimeout as after } from "node:timers/promises";
import * as fc from "fast-check";
import { bindServer } from "../../../runtimes/http-server/bind-server.ts";
import { FastPath } from "../../../runtimes/http-server/fast-path/fast-path.ts";
import {
  PlainConnection,
  type PlainTerms,
} from "../../../runtimes/http-server/fast-path/plain-connection.ts";
import {
  readPlainRequest,
  readRepeatedRequest,
} from "../../../runtimes/http-server/fast-path/plain-request.ts";
import { PlainResponses } from "../../../runtimes/http-server/fast-path/plain-response.ts";
import type { ClientFetch } from "../../../runtimes/http-server/listener.ts";
import type { LiveBody } from "../../../src/env/live-body.ts";
import { respondPlainly } from "../../../src/http/message/http-request.ts";
import { listenClient } from "../../support/client-listener.ts";
import { connectTo } from "../../support/https.ts";

const LOOPBACK = { host: "127.0.0.1", port: 0 };
const toEnd: (() => unknown)[] = [];

afterEach(async () => {
  for (const end of toEnd.splice(0).reverse()) await end();
});

const get = (path: string, more = "") => `GET ${path} HTTP/1.1\r\nHost: x\r\n${more}\r\n`;
const put = (more: string, body = "abc") => `PUT /kv/a HTTP/1.1\r\nHost: x\r\n${more}\r\n${body}`;
const THREE = "Content-Length: 3\r\n";
const LAST = get("/last", "Connection: close\r\n");

const SHORT_LIVED: LiveBody = {
  start: (sink) => {
    sink.enqueue(Buffer.from("an event of 20 bytes"));
    sink.close();
  },
  pull: () => undefined,
  cancel: () => undefined,
};

function bodyFor(target: string): Parameters<typeof respondPlainly>[2] {
  if (target.endsWith("stream")) return new Blob(["in pieces"]).stream();
  if (target.endsWith("long")) return "x".repeat(40_000);
  if (target.endsWith("value")) return new Uint8Array(40_000).map((_, i) => i % 251);
  return target.endsWith("bytes") ? Uint8Array.of(0, 255) : "grüß";
}

async function listen(isShort: boolean, before: () => Promise<unknown> = () => Promise.resolve()) {
  const executed: unknown[] = [];
  const ways: string[] = [];
  const fetch: ClientFetch = async (
    request,
    { rawTarget = "", wireHeaders, wireBody, respond, respondLive },
  ) => {
    const isPut = request.method === "PUT";
    const body = isPut ? [...(wireBody ?? new Uint8Array(await request.arrayBuffer()))] : [];
    executed.push([request.method, rawTarget, { ...wireHeaders }, body]);
    ways.push(respond === undefined ? "long" : "short");
    await before();
    if (rawTarget.endsWith("throws")) throw new Error("a bug");
    const headers = { "content-type": rawTarget.endsWith("latin") ? "text/é" : "text/plain" };
    if (rawTarget.endsWith("live") && respondLive) return respondLive(headers, SHORT_LIVED);
    return (respond ?? respondPlainly)(
      isPut ? 204 : 200,
      headers,
      isPut ? null : bodyFor(rawTarget),
    );
  };
  const listener = await listenClient({
    ...LOOPBACK,
    fetch,
    ...(isShort && { fastPath: ["/kv/"] }),
  });
  toEnd.push(() => listener.close(0));
  return { ...listener, executed, ways };
}

function open(url: string): { socket: Socket; heard: Promise<string> } {
  const socket = connectTo(url);
  toEnd.push(() => socket.destroy());
  let text = "";
  socket
    .on("error", () => undefined)
    .on("data", (chunk) => {
      text += chunk.toString("latin1");
    });
  const heard = new Promise<string>((resolve) => {
    socket.on("close", () => resolve(text.replaceAll(/Date: .*GMT/g, "Date")));
  });
  return { socket, heard };
}

/** Sends each packet once the response to the previous one has started, or after `gapMs` if given. */
async function talk(isShort: boolean, packets: readonly string[], gapMs?: number) {
  const { url, executed, ways } = await listen(isShort, () => after(2 * (gapMs ?? 0)));
  const { socket, heard } = open(url);
  for (const packet of [...packets, LAST]) {
    socket.write(packet, "latin1");
    await Promise.race([
      heard,
      gapMs === undefined ? once(socket, "data").catch(() => null) : after(gapMs),
    ]);
  }
  return { seen: { heard: await heard, executed }, ways };
}

async function waysOf(packets: readonly string[], gapMs?: number): Promise<string[]> {
  const [short, long] = await Promise.all([
    talk(true, packets, gapMs),
    talk(false, packets, gapMs),
  ]);
  expect(short.seen).toEqual(long.seen);
  return short.ways;
}

describe.skipIf("Bun" in globalThis || "Deno" in globalThis)("the fast path", () => {
  test("serves plain requests, until one is not", async () => {
    const plain = [
      get("/kv/a?r=1", "Connection: keep-alive\r\nA: b: c\r\n"),
      put(THREE),
      get("/kv/bytes"),
      get("/kv/a?add=1", "Content-Length: 0\r\n").replace("GET", "POST"),
    ];
    const ways = await waysOf([...plain, get("/other"), get("/kv/a")]);
    expect(ways.join(" ")).toBe("short short short short long long long");
  });

  test("sends a long value, and then serves the next request", async () => {
    expect(await waysOf([get("/kv/value"), get("/kv/a")])).toEqual(["short", "short", "long"]);
  });

  test("gathers long bodies within a budget, which a response, a close and a hand-over return", async () => {
    const body = Buffer.alloc(100_000, "abcdefg");
    const head = Buffer.from(put(`Content-Length: ${body.length}\r\n`, ""));
    const budgetBytes = 3 * (head.length + body.length);
    const seen: unknown[] = [];
    const terms: PlainTerms = {
      fetch: (_, { wireBody = Buffer.of(), respond = respondPlainly }) => {
        seen.push(body.equals(wireBody));
        return respond(204, {}, null);
      },
      prefixes: ["/"],
      responses: new PlainResponses(1_000),
      longRequests: { freeBytes: budgetBytes },
      firstRequestMs: 1_000,
      idleMs: 1_000,
      keep: () => undefined,
      handOver: () => seen.push("handed over"),
    };
    const begin = () => {
      const socket = new Duplex({
        read: () => undefined,
        write: (_bytes, _encoding, done) => done(),
      });
      const connection = new PlainConnection(socket as Socket, terms);
      socket.emit("data", head);
      return { socket, connection };
    };
    const [whole, closed, ended] = [begin(), begin(), begin(), begin()];
    await new Promise((resolve) => process.nextTick(resolve));
    expect([terms.longRequests.freeBytes, ...seen]).toEqual([0, "handed over"]);
    for (let at = 0; at < body.length; at += 30_000)
      whole.socket.emit("data", body.subarray(at, at + 30_000));
    closed.connection.onClosed();
    ended.socket.emit("end");
    expect(seen).toEqual(["handed over", true, "handed over"]);
    expect(terms.longRequests.freeBytes).toBe(budgetBytes);
  });

  test("sends a long-lived body, and then serves the next request", async () => {
    expect(await waysOf([get("/kv/live"), get("/kv/a")])).toEqual(["short", "short", "long"]);
    expect(await waysOf([get("/kv/live"), get("/kv/a")], 20)).toHaveLength(3);
  });

  test.each(["stream", "long", "latin", "throws"])(
    "has node:http send an answer that it cannot: %s",
    async (key) => {
      expect(await waysOf([get(`/kv/${key}`), get("/kv/a")])).toEqual(["short", "long", "long"]);
    },
  );

  test.each([
    put(THREE + THREE),
    put(`${THREE}Transfer-Encoding: chunked\r\n`),
    put("Transfer-Encoding: chunked\r\n", "1\r\na\r\n0\r\n\r\n"),
    put("Content-Length: +3\r\n"),
    put("Content-Length : 3\r\n"),
    put(`${THREE}Expect: nothing\r\n`),
    put("", ""),
    `${get("/kv/a", THREE)}abc`,
    `${get("/kv/a", THREE).replace("GET", "POST")}abc`,
    get("/kv/a", "Host: y\r\n"),
    get("/kv/a", "A: b\r\n c\r\n"),
    get("/kv/a", "A: b\nC: d\r\n"),
    get("/kv/a", "A: b \r\n"),
    get("/kv/a", `A: ${"b".repeat(17_000)}\r\n`),
    get("/kv/a\\b"),
    get("/kv/a").replace("Host: x", "Host: x/y"),
    get("/kv/a").replace("Host", "Other"),
    get("/kv/a").replace("GET", "HEAD"),
  ])("leaves to node:http what is not plain, case %#", async (request) => {
    expect((await waysOf([get("/kv/a"), request])).lastIndexOf("short")).toBe(0);
  });

  test("parses every accepted request with a mutated byte as node:http does", async () => {
    const whole = put(`Ab: c d\r\n${THREE}`);
    const changes = fc.tuple(
      fc.nat(whole.length - 1),
      fc.constantFrom(..."\0\t\n\r :0/#%A-\x7f\xff"),
      fc.nat(1),
    );
    const taken = (await fc.sample(changes, { numRuns: 400, seed: 1 }))
      .map(([at, byte, gone]) => whole.slice(0, at) + byte + whole.slice(at + gone))
      .filter((text) => {
        const plain = readPlainRequest(Buffer.from(text, "latin1"));
        return plain !== null && plain.headBytes + plain.bodyBytes === text.length;
      });
    expect(taken.length).toBeGreaterThan(30);
    for (const text of taken) await waysOf([text]);
  });

  test("takes a request for a repeat of the last one exactly if only its target differs", () => {
    const whole = put(`Ab: c d\r\n${THREE}`);
    const bytesOf = (text: string) => Buffer.from(text, "latin1");
    const first = readPlainRequest(bytesOf(whole.replace("/kv/a", "/kv/first")));
    const last = first && readRepeatedRequest(bytesOf(whole.replace("/kv/a", "/")), first);
    if (last === null) throw new Error("Want a repeated request");
    const texts = [whole.replace("/kv/a", `/${"a".repeat(13_000)}`)];
    for (let at = 0; at < whole.length; at++) {
      const start = whole.slice(0, at);
      texts.push(start, start + whole.slice(at + 1));
      for (let byte = 0; byte < 256; byte++) {
        const changed = start + String.fromCharCode(byte);
        texts.push(changed + whole.slice(at), changed + whole.slice(at + 1));
      }
    }
    const expected = (text: string) => {
      const parsed = readPlainRequest(bytesOf(text));
      const isRepeat = parsed?.head.replace(/\/\S*/, "/kv/first") === last.head;
      return isRepeat ? { ...parsed, head: last.head } : null;
    };
    expect(texts.map((text) => readRepeatedRequest(bytesOf(text), last))).toEqual(
      texts.map(expected),
    );
  });

  test("loses no byte and keeps the order, wherever packets end", async () => {
    const all = put(THREE) + get("/kv/b") + put(THREE, "def");
    for (let at = 1; at < all.length; at += 3) {
      expect(await waysOf([all.slice(0, at), all.slice(at)], 2)).toHaveLength(4);
    }
    const long = put("Content-Length: 200000\r\n", "x".repeat(200_000));
    expect(await waysOf([get("/kv/a"), long, get("/kv/b")], 20)).toHaveLength(4);
    expect(await waysOf([put(THREE, "a"), "bc"], 100)).toHaveLength(2);
  });

  test("executes nothing of a body that breaks off", async () => {
    const { url, executed } = await listen(true);
    const { socket, heard } = open(url);
    socket.end(put(THREE, "ab"));
    expect(await heard).toMatch(/^HTTP\/1.1 400 /);
    expect(executed).toEqual([]);
  });

  test("cancels a long-lived body whose client left before the head", async () => {
    const cancelled = Promise.withResolvers<string>();
    const body: LiveBody = {
      start: (sink) => sink.enqueue(Uint8Array.of(1)),
      pull: () => undefined,
      cancel: () => cancelled.resolve("cancelled"),
    };
    const fetch: ClientFetch = async (_, { respondLive }) => {
      await heard;
      return respondLive?.({}, body) ?? Response.error();
    };
    const { url, close } = await listenClient({ ...LOOPBACK, fetch, fastPath: ["/"] });
    toEnd.push(() => close(0));
    const { socket, heard } = open(url);
    socket.end(get("/live"));
    expect(await cancelled.promise).toBe("cancelled");
  });

  test("a stop closes idle connections, and waits for a response in progress", async () => {
    const [begun, done] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const { url, close } = await listen(true, () => {
      begun.resolve();
      return done.promise;
    });
    const [idle, busy] = [open(url), open(url)];
    busy.socket.write(put(THREE));
    await begun.promise;
    const closed = close(60_000);
    expect(await idle.heard).toBe("");
    done.resolve();
    expect(await busy.heard).toMatch(/^HTTP\/1.1 204 /);
    await closed;
  });

  test("closes idle connections", async () => {
    const server = createServer({ headersTimeout: 1_000, keepAliveTimeout: 1_000 });
    const fetch: ClientFetch = (_, { respond = respondPlainly }) => respond(204, {}, null);
    new FastPath(server, { fetch, prefixes: ["/"] });
    const url = await bindServer(server, LOOPBACK, () => undefined);
    toEnd.push(() => server.close());
    const [silent, served] = [open(url), open(url)];
    served.socket.write(get("/a"));
    expect((await silent.heard).match(/HTTP\/1.1 \d+/g)).toEqual(["HTTP/1.1 408"]);
    expect((await served.heard).match(/HTTP\/1.1 \d+/g)).toEqual(["HTTP/1.1 204"]);
  });
});
