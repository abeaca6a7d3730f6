import { afterEach, beforeEach, expect, setSystemTime, spyOn, test } from "bun:test";
import type { MirrorOptions } from "../../../../src/client/client.ts";
import {
  frame,
  problem,
  put,
  RESET,
  refusal,
  Script,
  Stream,
  settle,
  sync,
} from "./scripted-stream.ts";

const START_MS = 1_800_000_000_000;
beforeEach(() => void setSystemTime(START_MS));
afterEach(() => void setSystemTime());

/** `second` serves the next connection. */
async function open(frames: readonly string[], options: MirrorOptions = {}) {
  const [stream, second] = [new Stream(RESET, ...frames, sync("1")), new Stream()];
  const script = new Script([stream, second]);
  const mirror = await script.client.mirror("f:", options);
  const changes: string[] = [];
  mirror.onChange((key) => changes.push(`${key}=${mirror.getText(key)}`));
  const pass = (ms: number): void => {
    script.nowMs += ms;
    setSystemTime(Date.now() + ms);
  };
  return { script, stream, second, mirror, changes, pass };
}

function codeOf(read: () => unknown): unknown {
  try {
    return read();
  } catch (error) {
    return (error as { readonly code: unknown }).code;
  }
}

test("a mirror follows puts and deletes, and reports no repeat", async () => {
  const { script, stream, mirror, changes } = await open([put("f:a", "1"), put("f:b", "2")]);
  expect(script.requests[0]?.url.search).toBe("?prefix=f%3A&state=true&values=true&expiries=false");
  expect(script.requests[0]?.headers.get("accept")).toBe("text/event-stream; deleted=omit");
  const gone = frame("delete", { key: "f:b" });
  await stream.send(put("f:a", "1"), put("f:a", "3"), gone, gone);
  expect([changes, mirror.keys()]).toEqual([["f:a=3", "f:b=undefined"], ["f:a"]]);
  expect(codeOf(() => mirror.get("a"))).toBe("outside_prefix");
});

test("a reset takes effect at the next sync, all at once, also if it breaks off first", async () => {
  const opened = await open([put("f:a", "1"), put("f:b", "1"), put("f:c", "1")]);
  const { script, stream, second, mirror, changes } = opened;
  const views: string[] = [];
  mirror.onChange(() => views.push(mirror.keys().join()));
  await stream.send(RESET, put("f:a", "2"), put("f:x", "1"));
  await stream.break();
  await script.advance();
  await second.send(RESET, put("f:a", "3"), put("f:c", "1"), put("f:d", "1"));
  expect([mirror.getText("f:a"), mirror.keys().length, changes]).toEqual(["1", 3, []]);
  await second.send(sync("2"));
  expect(changes).toEqual(["f:a=3", "f:b=undefined", "f:d=1"]);
  expect(new Set(views)).toEqual(new Set(["f:a,f:c,f:d"]));
});

test("no reader can change what the others read", async () => {
  const deep = "[".repeat(3_000) + "]".repeat(3_000);
  const { mirror } = await open([
    put("f:a", '{"on":[1]}', { metadata: { m: [] } }),
    put("f:d", deep),
  ]);
  const value = mirror.get("f:a");
  value?.bytes.fill(0);
  const json = mirror.getJson<{ on: number[] }>("f:a");
  expect(() => json?.on.push(2)).toThrow(TypeError);
  expect(() => (value?.metadata as { m: number[] } | undefined)?.m.push(2)).toThrow(TypeError);
  expect([json, Object.isFrozen(value)]).toEqual([{ on: [1] }, true]);
  expect(mirror.getJson("f:a")).toBe(json);
  expect(Object.isFrozen(mirror.getJson("f:d"))).toBe(true);
});

test("a value expires at the read, without a timer or an event, and is dropped at the next sync", async () => {
  const expiration = START_MS / 1000 + 2;
  const { stream, mirror, changes, pass } = await open([put("f:a", "1", { expiration })]);
  pass(1_999);
  expect(mirror.getText("f:a")).toBe("1");
  pass(1);
  expect([mirror.get("f:a"), mirror.keys(), changes]).toEqual([undefined, [], []]);
  await stream.send(sync("2", 2_000), put("f:a", "1", { expiration }));
  expect(changes).toEqual(["f:a=undefined"]);
});

test("reads throw beyond maxStaleMs, and a sync that was long under way does not help", async () => {
  const { stream, mirror, pass } = await open([put("f:a", "1")], { maxStaleMs: 5_000 });
  pass(5_000);
  expect(mirror.getText("f:a")).toBe("1");
  pass(2_000);
  await stream.send(sync("2", 1_000));
  expect([mirror.ageMs, codeOf(() => mirror.get("f:a")), codeOf(() => mirror.keys())]).toEqual([
    6_000,
    "stale",
    "stale",
  ]);
  await stream.send(sync("3", 6_500));
  expect([mirror.ageMs, mirror.getText("f:a")]).toEqual([500, "1"]);
});

// With the default beat, a healthy mirror with a bound of 3 s was stale half of the time.
test("maxStaleMs shortens the beat, and a bound that a healthy mirror would miss is refused", async () => {
  for (const [maxStaleMs, beat] of [
    [3_000, "1"],
    [10_000, "2"],
    [600_000, "5"],
  ] as const) {
    const { script } = await open([], { maxStaleMs });
    expect(script.requests[0]?.url.searchParams.get("beat")).toBe(beat);
  }
  for (const options of [{ maxStaleMs: 30 }, { maxStaleMs: 6_000, beat: 5 }])
    await expect(open([], options)).rejects.toBeInstanceOf(TypeError);
});

test("either clock ages a mirror, and without maxStaleMs it still answers", async () => {
  const { script, mirror } = await open([put("f:a", "1")]);
  setSystemTime(START_MS + 60_000);
  expect(mirror.ageMs).toBe(60_000);
  setSystemTime(START_MS - 60_000);
  script.nowMs += 9_000;
  expect([mirror.ageMs, mirror.getText("f:a")]).toEqual([9_000, "1"]);
});

test("after the clock is set forward, a new connection makes the age right again", async () => {
  const { script, stream, second, mirror } = await open([]);
  setSystemTime(START_MS + 60_000);
  await stream.send(sync("2"));
  await script.advance();
  expect(mirror.ageMs).toBe(60_000);
  await second.send(sync("3"));
  expect([mirror.ageMs, script.asked]).toEqual([0, ["a", "a 2"]]);
});

test("synced reconnects, and waits for a sync that names a later time, an abort or the end", async () => {
  const { script, stream, second, mirror, pass } = await open([]);
  pass(1_000);
  let isSynced = false;
  void mirror.synced().then(() => {
    isSynced = true;
  });
  await script.advance();
  expect([script.asked, stream.isCancelled]).toEqual([["a", "a 1"], true]);
  await second.send(sync("2", -1));
  expect(isSynced).toBe(false);
  pass(10);
  await second.send(put("f:a", "mine"), sync("3", 1));
  expect([isSynced, mirror.getText("f:a"), script.asked.length]).toEqual([true, "mine", 2]);
  await expect(mirror.synced({ signal: AbortSignal.abort(new Error("enough")) })).rejects.toThrow(
    "enough",
  );
  const pending = mirror.synced();
  mirror.close();
  await expect(pending).rejects.toMatchObject({ code: "closed" });
});

test("calls of synced share a reconnect, at the server that works, and none is answered by an older one", async () => {
  const [second, third] = [new Stream(), new Stream()];
  const script = new Script([new Error("down"), new Stream(RESET, sync("1")), second, third]);
  const mirror = await script.client.mirror("f:");
  // Any backoff would now outlast the test.
  script.chance = 1;
  const done: string[] = [];
  for (const name of ["early", "late", "later"]) {
    await script.advance(10);
    void mirror.synced().then(() => done.push(name));
    await script.advance();
  }
  expect(script.asked).toEqual(["a", "b", "b 1"]);
  await second.send(sync("2", 5));
  await script.advance();
  expect([done, script.asked.slice(3)]).toEqual([["early"], ["b 2"]]);
  await third.send(sync("3", 5));
  expect([done, script.asked.length]).toEqual([["early", "late", "later"], 4]);
  mirror.close();
});

test("synced does not interrupt the state that follows a reset", async () => {
  const { script, stream, mirror, pass } = await open([]);
  await stream.send(RESET, put("f:a", "1"));
  const synced = mirror.synced();
  pass(10);
  await script.advance();
  await stream.send(sync("2", 10));
  await synced;
  expect([script.asked, mirror.keys()]).toEqual([["a"], ["f:a"]]);
  mirror.close();
});

test("await using closes a mirror and ends a watch, also after a failure", async () => {
  const streams = [1, 2, 3].map(() => new Stream(RESET, sync("1")));
  const { client } = new Script(streams);
  {
    await using _mirror = await client.mirror("f:");
    await using events = client.watch();
    await events.next();
    await using _failed = await client.mirror("f:");
    await streams[2]?.send(frame("end", problem(401, "unauthorized")));
  }
  expect(streams.map(({ isCancelled }) => isCancelled)).toEqual([true, true, true]);
});

test.each([400, 401, 403, 404, 410])(
  "a proxy's page with the status %d does not end a mirror, and a node's refusal does",
  async (status) => {
    const [first, last] = [new Stream(RESET, put("f:a", "on"), sync("1")), new Stream(sync("2"))];
    const html = new Response("<h1>Reloading</h1>", { status });
    const json = Response.json({ type: "about:blank", code: "forbidden" }, { status });
    const script = new Script([first, html, json, last, refusal(status, "own")]);
    const mirror = await script.client.mirror("f:");
    await first.break();
    for (let i = 0; i < 3; i++) await script.advance();
    expect([script.asked.length, mirror.getText("f:a")]).toEqual([4, "on"]);
    await last.break();
    expect(await mirror.closed.catch((error) => error.code)).toBe("own");
  },
);

test("a value too large for the stream is neither missing nor its older self", async () => {
  const { stream, mirror } = await open([]);
  const other = await open([put("f:a", "small"), put("f:a", "large", { value: undefined })]);
  expect([codeOf(() => other.mirror.get("f:a")), other.mirror.keys()]).toEqual([
    "value_too_large",
    ["f:a"],
  ]);
  await stream.send(put("f:a", ""));
  expect(mirror.getText("f:a")).toBe("");
});

test("a mirror that outgrows maxBytes ends, and replaced values do not count", async () => {
  const { stream, mirror } = await open([], { maxBytes: 2_000 });
  await stream.send(...[..."abcdef"].map((letter) => put("f:a", letter.repeat(1_000))));
  expect(mirror.keys()).toEqual(["f:a"]);
  await stream.send(put("f:b", "b".repeat(1_000)));
  await expect(mirror.closed).rejects.toMatchObject({ code: "full" });
  expect([codeOf(() => mirror.get("f:a")), stream.isCancelled]).toEqual(["closed", true]);
  await expect(open([put("f:a", "1")], { maxBytes: 10 })).rejects.toMatchObject({ code: "full" });
});

test("a revoked token ends the mirror, and reads say why", async () => {
  const { stream, mirror } = await open([put("f:a", "1")]);
  await stream.send(frame("end", problem(401, "unauthorized")));
  expect(() => mirror.get("f:a")).toThrow('The mirror of "f:" has ended: It is unauthorized');
  await expect(mirror.closed).rejects.toMatchObject({ status: 401 });
});

test.each(["close", "abort"])("%s ends the connection and leaves no timer", async (how) => {
  const stop = new AbortController();
  const { script, stream, mirror } = await open([], { signal: stop.signal });
  if (how === "close") mirror.close();
  else stop.abort();
  await mirror.closed;
  expect([stream.isCancelled, script.timers.size, codeOf(() => mirror.keys())]).toEqual([
    true,
    0,
    "closed",
  ]);
});

test("opening rejects with the refusal, the reason of an abort, or a TypeError", async () => {
  const { client } = new Script([refusal(403, "forbidden")]);
  await expect(client.mirror("f:")).rejects.toMatchObject({ status: 403 });
  await expect(
    client.mirror("f:", { signal: AbortSignal.abort(new Error("enough")) }),
  ).rejects.toThrow("enough");
  for (const options of [{ maxStaleMs: 0 }, { maxStaleMs: "5" }, { maxBytes: Number.NaN }])
    await expect(client.mirror("f:", options as MirrorOptions)).rejects.toBeInstanceOf(TypeError);
  await expect(client.mirror({ prefix: "f:" } as never)).rejects.toBeInstanceOf(TypeError);
});

test("a listener that throws is reported, and stops neither the mirror nor other listeners", async () => {
  const { stream, mirror } = await open([]);
  const seen: string[] = [];
  const remove = mirror.onChange(() => {
    throw new Error("mine");
  });
  mirror.onChange((key) => seen.push(key));
  const reports = spyOn(globalThis, "queueMicrotask").mockImplementation(() => undefined);
  await stream.send(put("f:a", "1"));
  const [report] = reports.mock.calls.at(-1) ?? [];
  reports.mockRestore();
  expect(report).toThrow("mine");
  remove();
  await stream.send(put("f:b", "1"));
  await settle();
  expect(seen).toEqual(["f:a", "f:b"]);
});

// Regression: the request's wait at a starved node stayed in ageMs for as long as the connection lasted.
test.each([
  [9_000, true],
  [900, false],
])(
  "a connection that took %d ms to open is replaced if that is long, but not at once",
  async (waitMs, isReplaced) => {
    const stream = new Stream(RESET, sync("1"));
    const script = new Script([stream, new Stream()]);
    const { response } = stream;
    Object.defineProperty(stream, "response", {
      get: () => {
        script.nowMs = waitMs;
        setSystemTime(START_MS + waitMs);
        return response;
      },
    });
    const mirror = await script.client.mirror("f:");
    await settle();
    expect([mirror.ageMs, stream.isCancelled]).toEqual([waitMs, false]);
    script.nowMs = 15_000;
    setSystemTime(START_MS + 15_000);
    await stream.send(sync("2", 15_000 - waitMs));
    expect(stream.isCancelled).toBe(isReplaced);
    mirror.close();
  },
);
