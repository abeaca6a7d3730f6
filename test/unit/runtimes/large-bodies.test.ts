/** Large values over real sockets, with the listeners of whatever runtime runs the test and a store in memory. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import type { Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { ClientFetch, Listener } from "../../../runtimes/http-server/listener.ts";
import {
  PIECE_BYTES,
  READER_SILENCE_MAX_MS,
  VALUE_BYTES_MAX,
} from "../../../src/core/base/limits.ts";
import { ValueLostError } from "../../../src/replication/replica/requests.ts";
import { isBunServe, listenClient } from "../../support/client-listener.ts";
import { createHttpWorld, type HttpWorld } from "../../support/http-world.ts";
import { connectTo, fetchFrom } from "../../support/https.ts";

const PATH = "/v1/kv/default/k";
const VALUE = new Uint8Array(VALUE_BYTES_MAX).map((_, i) => i * 3 + (i >> 8));

let world: HttpWorld;
let listener: Listener;
const sockets: Socket[] = [];

beforeEach(async () => {
  world = await createHttpWorld();
  // Over HTTPS too, these requests have no token.
  const fetch: ClientFetch = (request, info) =>
    world.app.fetch(request, { ...info, isHttps: false });
  listener = await listenClient({ host: "127.0.0.1", port: 0, fetch });
});

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await listener.close(50);
});

async function put(): Promise<void> {
  const response = await fetchFrom(listener.url + PATH, { method: "PUT", body: VALUE });
  expect(response.status).toBe(204);
}

function open(head: string): Socket {
  const socket = connectTo(listener.url);
  sockets.push(socket);
  socket.on("error", () => undefined);
  socket.write(`${head}\r\nhost: 127.0.0.1\r\n\r\n`);
  return socket;
}

/** The number of chunks read from the value, and a promise that resolves when it is closed. */
function watched(): { pieces: number; readonly closed: Promise<void> } {
  const { store } = world;
  const openValue = store.openValue.bind(store);
  let closed = (): void => undefined;
  const seen = {
    pieces: 0,
    closed: new Promise<void>((resolve) => {
      closed = resolve;
    }),
  };
  store.openValue = (...given) => {
    const reader = openValue(...given);
    return {
      read: (at, length) => {
        seen.pieces++;
        return reader.read(at, length);
      },
      close: () => {
        reader.close();
        closed();
      },
    };
  };
  return seen;
}

test("a large value goes up and comes down as it was, and a part of it", async () => {
  await put();
  const got = await fetchFrom(listener.url + PATH);
  // Bun sends no stream with its length.
  expect(got.headers.get("content-length")).toBe(isBunServe ? null : String(VALUE.length));
  expect(Buffer.compare(Buffer.from(await got.arrayBuffer()), VALUE)).toBe(0);
  const range = `bytes=${PIECE_BYTES - 5}-${3 * PIECE_BYTES}`;
  const part = await fetchFrom(listener.url + PATH, { headers: { range } });
  expect(part.status).toBe(206);
  const wanted = VALUE.slice(PIECE_BYTES - 5, 3 * PIECE_BYTES + 1);
  expect(Buffer.compare(Buffer.from(await part.arrayBuffer()), wanted)).toBe(0);
});

test("an unavailable value gets 503, and a short range has its length on every runtime", async () => {
  await put();
  const headers = { range: "bytes=10-19" };
  const part = await fetchFrom(listener.url + PATH, { headers });
  expect([part.status, part.headers.get("content-length")]).toEqual([206, "10"]);
  const read = () => Promise.reject(new ValueLostError("no node answers"));
  const seen = { closed: 0 };
  world.store.openValue = () => ({ read, close: () => void seen.closed++ });
  const lost = await fetchFrom(listener.url + PATH);
  expect([lost.status, lost.headers.get("retry-after"), seen.closed]).toEqual([503, "1", 1]);
});

test("a client that does not read costs a few pieces, and one that goes away closes the value", async () => {
  await put();
  const seen = watched();
  const socket = open(`GET ${PATH} HTTP/1.1`);
  socket.pause();
  // Many event loop turns: without backpressure, the whole value would have been read by now.
  for (let i = 0; i < 200; i++) await fetchFrom(listener.url + PATH, { method: "HEAD" });
  expect(seen.pieces).toBeGreaterThan(0);
  // The kernel's buffers take some.
  expect(seen.pieces * PIECE_BYTES).toBeLessThan(VALUE.length / 2);
  socket.destroy();
  await seen.closed;
});

test("a client that reads nothing for two minutes is cut off", async () => {
  await put();
  const seen = watched();
  const socket = open(`GET ${PATH} HTTP/1.1`);
  socket.pause();
  for (let i = 0; i < 200; i++) await fetchFrom(listener.url + PATH, { method: "HEAD" });
  world.advance(READER_SILENCE_MAX_MS);
  await seen.closed;
  const ended = new Promise((resolve) => socket.once("close", resolve));
  socket.resume();
  await ended;
});

test("a value that is lost half-way breaks the connection off", async () => {
  await put();
  const { store } = world;
  const openValue = store.openValue.bind(store);
  store.openValue = (...given) => {
    const reader = openValue(...given);
    const read = async (at: number, length: number) => {
      if (at >= VALUE.length / 2) throw new Error("no node has it any more");
      return await reader.read(at, length);
    };
    return { ...reader, read };
  };
  const got = await fetchFrom(listener.url + PATH);
  expect(got.status).toBe(200);
  await expect(got.arrayBuffer()).rejects.toThrow();
  expect(world.warnings.map(({ event }) => event)).toEqual(["answer-broken-off"]);
});

test("an upload that breaks off leaves no file", async () => {
  const { store } = world;
  let abandoned = (): void => undefined;
  const gone = new Promise<void>((resolve) => {
    abandoned = resolve;
  });
  let began = (): void => undefined;
  const begun = new Promise<void>((resolve) => {
    began = resolve;
  });
  store.beginValue = () => {
    const writer = store.values.begin();
    began();
    return { ...writer, abandon: abandoned, deliver: () => Promise.resolve() };
  };
  const socket = open(`PUT ${PATH} HTTP/1.1\r\ncontent-length: ${VALUE.length}`);
  socket.write(VALUE.subarray(0, PIECE_BYTES));
  await begun;
  socket.destroy();
  await gone;
  expect(store.puts).toEqual([]);
});

// On Deno its stream ended like that of an empty body, and the empty value was stored.
test("a chunked body whose connection closes before the node reads it is not stored", async () => {
  const [arrived, answered] = [Promise.withResolvers<void>(), Promise.withResolvers<number>()];
  const fetch: ClientFetch = async (request, info) => {
    arrived.resolve();
    while (!(info.isGone?.() ?? request.signal.aborted)) await nextTurn();
    for (let i = 0; i < 10; i++) await nextTurn();
    // Admission control would notice that the client is gone, but the connection may also close just after that.
    const response = await world.app.fetch(request, {
      ...info,
      isHttps: false,
      isGone: () => false,
    });
    answered.resolve(response.status);
    return response;
  };
  await listener.close(0);
  listener = await listenClient({ host: "127.0.0.1", port: 0, fetch });
  const socket = open(`PUT ${PATH} HTTP/1.1\r\ntransfer-encoding: chunked`);
  await arrived.promise;
  socket.destroy();
  expect([await answered.promise, world.store.puts]).toEqual([400, []]);
});
