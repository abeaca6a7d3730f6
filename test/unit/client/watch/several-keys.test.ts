import { afterEach, expect, setSystemTime, test } from "bun:test";
import type { WatchEvent, WatchOptions } from "../../../../src/client/client.ts";
import { ClientCluster } from "../../../support/client-cluster.ts";
import { reasonOf } from "../../../support/client-world.ts";
import { frame, problem, put, RESET, Script, Stream, settle, sync } from "./scripted-stream.ts";

afterEach(() => void setSystemTime());

const streams = () => [new Stream(), new Stream(), new Stream(), new Stream()] as const;

function lineOf(event: WatchEvent): string {
  if (event.type === "sync") return `sync ${event.id} ${event.monotonicMs}`;
  return event.type === "reset" ? "reset" : `${event.type} ${event.key}`;
}

/** Watches a and b. `lines` empties the events so far. */
async function open(replies: readonly Stream[], options: WatchOptions = {}) {
  const script = new Script(replies);
  const events = script.client.watch({ keys: ["b", "a", "b"], ...options });
  const seen: string[] = [];
  const read = async (): Promise<void> => {
    for await (const event of events) seen.push(lineOf(event));
  };
  const ended = read().catch((error: unknown) => error);
  await script.advance();
  return { script, events, ended, lines: () => seen.splice(0) };
}

/** `key id` of each request so far. */
function asked({ requests }: Script): string[] {
  return requests.map(({ url, headers }) =>
    `${url.searchParams.get("key")} ${headers.get("last-event-id") ?? ""}`.trim(),
  );
}

test("several keys have one reset, and a sync with the earliest time once all have one", async () => {
  const [a, b] = streams();
  const { script, lines } = await open([a, b], { state: true });
  expect(asked(script)).toEqual(["a", "b"]);
  await a.send(RESET, put("a", "1"), sync("a1", 10), sync("a2", 30));
  await b.send(RESET, frame("delete", { key: "b" }), sync("b1", 20));
  expect(lines()).toEqual(["reset", "put a", "delete b", "sync a2.b1 20"]);
  await b.send(sync("b2", 50));
  expect(lines()).toEqual([]);
  await a.send(sync("a3", 40));
  expect(lines()).toEqual(["sync a3.b2 40"]);
});

test("each key resumes from its part of the id, and fails over alone", async () => {
  const [a, b, nextB] = streams();
  const { script } = await open([a, b, nextB], { lastEventId: "a1.b1" });
  await b.send(sync("b2"));
  await b.break();
  await script.advance();
  expect(asked(script)).toEqual(["a a1", "b b1", "b b2"]);
  expect([a.isCancelled, script.requests[2]?.url.host]).toEqual([false, "b"]);
});

test("the id of other keys reaches the node as one that it resets", async () => {
  expect(asked((await open(streams(), { lastEventId: "x" })).script)).toEqual(["a x", "b x"]);
  const one = await open(streams(), { keys: undefined, key: "b", lastEventId: "a1.b1" });
  expect(asked(one.script)).toEqual(["b a1"]);
});

test("after a reset of one key all are named again before the next sync", async () => {
  const [a, b, nextB] = streams();
  const { script, lines } = await open([a, b, nextB], { state: true, lastEventId: "a1.b1" });
  await b.send(sync("b2"));
  await a.send(RESET, put("a", "1"), sync("a2"));
  await script.advance();
  expect([lines(), b.isCancelled, asked(script)[2]]).toEqual([["reset", "put a"], true, "b"]);
  await nextB.send(RESET, put("b", "1"), sync("b3"));
  expect(lines()).toEqual(["put b", "sync a2.b3 0"]);
});

test("a second reset of a key that was named is reported too", async () => {
  const [a, b] = streams();
  const { lines } = await open([a, b], { state: true });
  await a.send(RESET, put("a", "1"), sync("a1"), RESET);
  await b.send(RESET, sync("b1"));
  expect(lines()).toEqual(["reset", "put a", "reset"]);
});

test("a key that begins again after the first sync never gives up", async () => {
  const [a, b] = streams();
  const { script, events, ended } = await open([a, b], { retries: 0 });
  await b.send(sync("b1"));
  await a.send(sync("a1"), RESET);
  for (let i = 0; i < 5; i++) await script.advance();
  expect(script.requests.length).toBeGreaterThan(6);
  await events.return();
  expect(await ended).toBeUndefined();
});

test.each(["return", "signal", "error"])("%s closes every connection", async (how) => {
  const [a, b] = streams();
  const stop = new AbortController();
  const { script, events, ended } = await open([a, b], { signal: stop.signal });
  if (how === "return") await events.return();
  else if (how === "signal") stop.abort();
  else await b.send(frame("end", problem(403, "forbidden")));
  expect(await ended).toEqual(
    how === "error" ? expect.objectContaining({ status: 403 }) : undefined,
  );
  await script.advance();
  expect([a.isCancelled, b.isCancelled, script.timers.size]).toEqual([true, true, 0]);
});

test("if the seventh key cannot connect, the error names the limit of connections", async () => {
  const six = Array.from({ length: 6 }, () => new Stream(sync("1")));
  const { ended } = await open(six, { keys: [..."abcdefg"] });
  expect(String(await ended)).toContain("only 6");
});

test("wrong keys are refused before any request", async () => {
  const script = new Script([]);
  for (const keys of [[], [..."abcdefghijk"], [1], 7] as unknown as string[][]) {
    expect(await reasonOf(script.client.watch({ keys }).next())).toBeInstanceOf(TypeError);
    expect(await reasonOf(script.client.mirror(keys))).toBeInstanceOf(TypeError);
  }
  expect(script.requests).toEqual([]);
});

test("a watch refuses keys beside a prefix or a key, and synced an unknown option", async () => {
  const script = new Script([new Stream(RESET, sync("1"))]);
  for (const other of [{ prefix: "p" }, { key: "k" }]) {
    const error = await reasonOf(script.client.watch({ keys: ["a"], ...other }).next());
    expect(String(error)).toContain("TypeError: Cannot use keys together with key or prefix");
  }
  expect(script.requests).toEqual([]);
  await using mirror = await script.client.mirror(["a"]);
  const error = await reasonOf(mirror.synced({ colour: "red" } as object));
  expect(String(error)).toContain("TypeError: synced has no option colour");
});

async function openMirror() {
  const first = ["a", "b"].map((key) => new Stream(RESET, put(key, "1"), sync(`${key}1`)));
  const [a, b] = first as [Stream, Stream];
  const [third, fourth] = streams();
  const script = new Script([a, b, third, fourth]);
  return { script, a, b, third, fourth, mirror: await script.client.mirror(["a", "b"]) };
}

test("a mirror of keys covers only them, and keeps the others through a reset of one", async () => {
  const { script, a, third, mirror } = await openMirror();
  expect(() => mirror.get("ab")).toThrow(expect.objectContaining({ code: "outside_prefix" }));
  await a.send(RESET, sync("a2"));
  await script.advance();
  expect(mirror.keys()).toEqual(["a", "b"]);
  await third.send(RESET, put("b", "1"), sync("b2"));
  expect([mirror.keys(), mirror.get("a")]).toEqual([["b"], undefined]);
  mirror.close();
  await mirror.closed;
  await settle();
  expect([a.isCancelled, third.isCancelled]).toEqual([true, true]);
});

test("a mirror is as old as its oldest key, also if their beats alternate", async () => {
  setSystemTime(1e12);
  const { script, a, b, mirror } = await openMirror();
  script.nowMs = 1e4;
  setSystemTime(1e12 + 1e4);
  await a.send(sync("a2", 4e3));
  await b.send(sync("b2", 6e3));
  await a.send(sync("a3", 9e3));
  expect(mirror.ageMs).toBe(4e3);
});

test("synced waits for every key, and reconnects each once", async () => {
  const { script, third, fourth, mirror } = await openMirror();
  script.nowMs = 100;
  let isSynced = false;
  const synced = mirror.synced().then(() => {
    isSynced = true;
  });
  await script.advance();
  await third.send(sync("a2", 1));
  await script.advance();
  expect(isSynced).toBe(false);
  await fourth.send(put("b", "2"), sync("b2", 1));
  await synced;
  expect([mirror.getText("b"), asked(script)]).toEqual(["2", ["a", "b", "a a1", "b b1"]]);
});

test("on a cluster, keys are watched, resumed at another node, and reset by another id", async () => {
  const cluster = await ClientCluster.start();
  const [client, other] = [cluster.client(0), cluster.client(1)];
  let id = "";
  const untilSync = async (reader: typeof client, options: WatchOptions): Promise<string[]> => {
    const lines = new Set<string>();
    for await (const event of reader.watch({ state: true, ...options })) {
      if (event.type !== "sync") lines.add(lineOf(event));
      else {
        ({ id } = event);
        break;
      }
    }
    return [...lines].sort();
  };
  await cluster.run(async () => {
    for (const key of ["a", "ab", "b", "c"]) await client.put(key, "1");
    await cluster.sleep(1_000);
    expect(await untilSync(client, { keys: ["a", "b", "none"] })).toEqual([
      "put a",
      "put b",
      "reset",
    ]);
    await client.delete("b");
    expect(await untilSync(other, { keys: ["none", "b", "a"], lastEventId: id })).toEqual([
      "delete b",
    ]);
    expect(await untilSync(other, { keys: ["a", "c"], lastEventId: id })).toEqual([
      "put a",
      "put c",
      "reset",
    ]);
  });
  await cluster.stop();
});
