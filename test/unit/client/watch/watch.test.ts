import { afterEach, beforeEach, describe, expect, setSystemTime, test } from "bun:test";
import {
  GyreConnectionError,
  type WatchEvent,
  type WatchOptions,
} from "../../../../src/client/client.ts";
import {
  A,
  B,
  C,
  frame,
  problem,
  put,
  RESET,
  refusal,
  Script,
  Stream,
  sync,
} from "./scripted-stream.ts";

const START_MS = 1_800_000_000_000;
beforeEach(() => void setSystemTime(START_MS));
afterEach(() => void setSystemTime());

function brief(event: WatchEvent): string {
  if (event.type === "put") return `put ${event.key} ${event.value?.text()}`;
  if (event.type === "delete") return `delete ${event.key}`;
  return event.type === "sync" ? `sync ${event.id}` : "reset";
}

/** The events up to the sync with the id `last`. */
async function read(script: Script, options: WatchOptions = {}): Promise<string[]> {
  const seen: string[] = [];
  for await (const event of script.client.watch(options)) {
    seen.push(brief(event));
    if (event.type === "sync" && event.id === "last") break;
  }
  return seen;
}

describe("the stream", () => {
  test("options go into the query, and the token and the id into headers", async () => {
    const script = new Script([new Stream(sync("last"))], { token: "secret", namespace: "n" });
    await read(script, { prefix: "a&b", state: true, values: true, beat: 2, lastEventId: "x" });
    expect(script.requests[0]?.url.href).toBe(
      `${A}/v1/watch/n?prefix=a%26b&state=true&values=true&beat=2`,
    );
    expect(script.requests[0]?.headers.get("authorization")).toBe("Bearer secret");
    expect(script.asked).toEqual(["a x"]);
  });

  test.each(["\n", "\r\n"])("chunks may end anywhere, with %j ending the lines", async (end) => {
    const frames = [
      ": hello\n\n",
      RESET,
      put("é😀\u2028\n", "ü"),
      frame("later", {}),
      sync("last"),
    ];
    const bytes = Buffer.from(frames.join("").replaceAll("\n", end));
    const splits = [...bytes.keys()].map((at) => [bytes.subarray(0, at), bytes.subarray(at)]);
    for (const chunks of [...splits, [...bytes].map((byte) => Uint8Array.of(byte))]) {
      const seen = await read(new Script([new Stream(...chunks)]));
      expect(seen).toEqual(["reset", "put é😀\u2028\n ü", "sync last"]);
    }
  });

  test("a put has the fields of the wire, and a value like that of a get", async () => {
    const fields = { expiration: 9, metadata: { a: 1 }, revision: 3 };
    const events = new Script([new Stream(put("k", "[1]", fields))]).client.watch();
    const event = (await events.next()).value;
    expect(event).toMatchObject({ ...fields, value: { expires: 9, metadata: { a: 1 } } });
    expect(event?.type === "put" && event.value?.json<number[]>()).toEqual([1]);
    await events.return();
  });

  test("a sync is dated from the request, not from its arrival", async () => {
    const stream = new Stream();
    const script = new Script([stream]);
    script.nowMs = 100;
    const events = script.client.watch();
    const next = events.next();
    await script.advance(900);
    setSystemTime(START_MS + 900);
    await stream.send(sync("s", 20));
    expect((await next).value).toEqual({
      type: "sync",
      id: "s",
      monotonicMs: 120,
      timeMs: START_MS + 20,
    });
    await events.return();
  });
});

describe("reconnecting", () => {
  test.each([
    ["half an event", put("lost", "x").slice(0, -1) + "x".repeat(2 ** 20 + 1)],
    ["an end with 503", frame("end", problem(503, "unavailable"))],
    ["an event that is not JSON", "event: put\ndata: {\n\n"],
    ["a sync without an id", frame("sync", { atMs: 1 })],
  ])("after %s it resumes from the last sync at the next server", async (_name, tail) => {
    const first = new Stream(sync("1"), put("k", "v"), tail);
    const script = new Script([first, new Stream(sync("last"))]);
    const errors: Error[] = [];
    const seen = await read(script, { onRetry: (error) => errors.push(error) });
    expect(seen).toEqual(["sync 1", "put k v", "sync last"]);
    expect([script.asked, errors.length, first.isCancelled]).toEqual([["a", "b 1"], 1, true]);
  });

  test("a healthy stream that the server closes is opened again at the nearest server", async () => {
    const script = new Script([new Stream(sync("1")).close(), new Stream(sync("last"))]);
    await read(script);
    expect(script.asked).toEqual(["a", "a 1"]);
  });

  test("three silent beats count as a failure, and a slow consumer does not", async () => {
    const script = new Script([new Stream(sync("1")), new Stream(sync("last"))]);
    const events = script.client.watch({ beat: 2 });
    await events.next();
    await script.advance(60_000);
    const next = events.next();
    await script.advance();
    await script.advance(5_750);
    await script.advance(249);
    expect(script.asked).toEqual(["a"]);
    await script.advance(1);
    expect([(await next).value?.type, script.asked]).toEqual(["sync", ["a", "b 1"]]);
    await events.return();
  });

  test("a pause of its own process does not look like a silent server", async () => {
    const stream = new Stream(sync("1"));
    const script = new Script([stream]);
    const done = read(script, { beat: 1 });
    await script.advance();
    await script.advance(60_000);
    await stream.send(sync("last"));
    expect(script.asked).toEqual(["a"]);
    expect(await done).toEqual(["sync 1", "sync last"]);
  });

  test.each([
    ["a first state", [RESET, put("k", "v")], [15, 15, 30, 30, 60, 60, 60]],
    ["the state after a reset", [sync("1"), RESET], [15, 15, 15]],
    ["a resumed watch that is behind", [sync("1", -5), put("k", "v")], [15, 15, 30]],
    ["a stream without events", [], [3, 3, 6, 6, 12]],
    ["a watch that is current", [sync("1"), put("k", "v")], [3, 3, 3]],
  ])("the silence that ends %s grows only while all servers fail", async (_, frames, seconds) => {
    const script = new Script(seconds.map(() => new Stream(...frames)));
    const stop = new AbortController();
    const done = read(script, { beat: 1, retries: 100, signal: stop.signal });
    for (const [at, limit] of seconds.entries()) {
      await script.advance();
      await script.advance(limit * 1000 - 250);
      await script.advance(249);
      expect(script.requests.length).toBe(at + 1);
      await script.advance(1);
      expect(script.requests.length).toBeGreaterThan(at + 1);
    }
    stop.abort();
    await done;
  });

  test("servers that only name old times do not keep it from one that works", async () => {
    const cutOff = (): Stream =>
      new Stream(sync("1", -5), frame("end", problem(503, "unavailable")));
    const script = new Script([cutOff(), cutOff(), new Stream(sync("last"))], {
      endpoints: [A, B, C],
    });
    await read(script);
    expect(script.asked).toEqual(["a", "b 1", "c 1"]);
  });

  test("a reset clears the id, and a reconnect without one is reported as a reset", async () => {
    const streams = (first: string): Stream[] => [
      new Stream(sync("1"), RESET).close(),
      new Stream(first, sync("last")),
    ];
    const script = new Script(streams(""));
    expect(await read(script)).toEqual(["sync 1", "reset", "reset", "sync last"]);
    expect(script.asked).toEqual(["a", "a"]);
    const withState = await read(new Script(streams(RESET)), { state: true });
    expect(withState).toEqual(["sync 1", "reset", "reset", "sync last"]);
  });

  test("once it has synced it never gives up, and its pauses grow to a cap, with jitter", async () => {
    const script = new Script([new Stream(sync("1")).close()], { endpoints: A });
    script.chance = 0.5;
    const stop = new AbortController();
    const done = read(script, { signal: stop.signal });
    await script.advance();
    const pauses: number[] = [];
    for (let i = 0; i < 8; i++) {
      pauses.push(([...script.timers][0]?.dueMs ?? 0) - script.nowMs);
      await script.advance(pauses.at(-1));
    }
    expect(pauses).toEqual([125, 250, 500, 1000, 2000, 2500, 2500, 2500]);
    stop.abort();
    expect([await done, script.timers.size]).toEqual([["sync 1"], 0]);
  });

  test("it waits for Retry-After once every server has refused", async () => {
    const busy = (seconds: string): Response =>
      refusal(503, "overloaded", { "retry-after": seconds });
    const script = new Script([busy("3"), busy("2"), new Stream(sync("last"))]);
    const done = read(script);
    await script.advance();
    await script.advance(1_999);
    expect(script.asked).toEqual(["a", "b"]);
    await script.advance(1);
    expect(await done).toEqual(["sync last"]);
  });

  test("it waits for a rate limit at the same server", async () => {
    const limited = refusal(429, "rate_limited", { "retry-after": "2" });
    const script = new Script([limited, new Stream(sync("last"))]);
    const done = read(script);
    await script.advance();
    await script.advance(1_999);
    expect(script.asked).toEqual(["a"]);
    await script.advance(1);
    expect([await done, script.asked]).toEqual([["sync last"], ["a", "a"]]);
  });

  test("it passes servers that lack the route, however few retries it has", async () => {
    const page = new Response("<html>", { headers: { "content-type": "text/html" } });
    const replies = [refusal(404, "route_not_found"), page, new Stream(sync("last"))];
    const script = new Script(replies, { endpoints: [A, B, C], retries: 0 });
    expect([await read(script), script.asked]).toEqual([["sync last"], ["a", "b", "c"]]);
  });
});

describe("the end", () => {
  test("if no server has the route, the error says so", async () => {
    const script = new Script([1, 2, 3, 4].map(() => refusal(404, "route_not_found")));
    await expect(read(script)).rejects.toMatchObject({
      code: "route_not_found",
      message: `Cannot watch at ${A}, ${B}: no such route. Check the address`,
    });
  });

  test("a server that is down does not hide why the other one refused", async () => {
    const script = new Script([new Error("refused"), refusal(503, "overloaded")], { retries: 1 });
    await expect(read(script)).rejects.toMatchObject({ code: "overloaded" });
  });

  test("a watch that cannot start fails like any call, and blames the server that is down", async () => {
    const script = new Script([refusal(404, "route_not_found")], { retries: 1 });
    await expect(read(script)).rejects.toBeInstanceOf(GyreConnectionError);
    expect(script.asked).toEqual(["a", "b"]);
  });

  test.each([
    [400, "invalid_option"],
    [401, "unauthorized"],
    [403, "forbidden"],
    [404, "namespace_not_found"],
  ])("%d is final, before the stream or in it", async (status, code) => {
    for (const reply of [
      refusal(status, code),
      new Stream(sync("1"), frame("end", problem(status, code))),
    ]) {
      const script = new Script([reply]);
      await expect(read(script)).rejects.toMatchObject({ name: "GyreError", status, code });
      expect([script.asked, script.timers.size]).toEqual([["a"], 0]);
    }
  });

  test.each(["break", "abort", "return"])(
    "%s closes the connection and leaves no timer",
    async (how) => {
      const stream = new Stream(sync(how === "break" ? "last" : "1"));
      const script = new Script([stream]);
      const stop = new AbortController();
      const events = script.client.watch({ signal: stop.signal });
      const done = (async () => {
        for await (const event of events) if (brief(event) === "sync last") break;
      })();
      await script.advance();
      if (how === "abort") stop.abort();
      if (how === "return") await events.return();
      await done;
      expect([stream.isCancelled, script.timers.size, script.asked]).toEqual([true, 0, ["a"]]);
    },
  );

  test("an aborted signal sends nothing, and an abort drops the events already received", async () => {
    const script = new Script([new Stream(put("a", "1") + put("b", "2"))]);
    expect([await read(script, { signal: AbortSignal.abort() }), script.asked]).toEqual([[], []]);
    const stop = new AbortController();
    const events = script.client.watch({ signal: stop.signal });
    await events.next();
    stop.abort();
    expect((await events.next()).done).toBe(true);
  });

  test.each([
    ["job:"],
    [{ key: 1 }],
    [{ prefix: [] }],
    [{ signal: {} }],
    [{ onRetry: 1 }],
    [{ retries: Number.NaN }],
  ])("the options %j are a TypeError", async (options) => {
    await expect(read(new Script([]), options as WatchOptions)).rejects.toBeInstanceOf(TypeError);
  });
});
