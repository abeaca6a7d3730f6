/** `gyre watch` against scripted streams. test/e2e/watch-command.test.ts has real nodes, signals and pipes. */
import { expect, test } from "bun:test";
import { createFakePlatform } from "../../../support/cli-platform.ts";
import {
  A,
  B,
  frame,
  problem,
  put,
  RESET,
  refusal,
  Stream,
  settle,
  sync,
} from "../../client/watch/scripted-stream.ts";

/** Each request takes the next reply. Pauses take no time, and no stream counts as silent. */
function setUp(...replies: readonly (Stream | Response)[]) {
  const platform = createFakePlatform();
  const ids: (string | null)[] = [];
  const timers = new Set<object>();
  for (const url of [A, B])
    platform.servers.set(url, async ({ headers }) => {
      const reply = replies[ids.push(headers.get("last-event-id")) - 1];
      if (reply === undefined) throw new Error("refused");
      return reply instanceof Stream ? reply.response : reply;
    });
  platform.environment["GYRE_URL"] = `${A},${B}`;
  platform.random.below = () => 0;
  platform.clock.after = (delayMs, act) => {
    const timer = { cancel: (): void => void timers.delete(timer) };
    if (delayMs === 0) setImmediate(act);
    else timers.add(timer);
    return timer;
  };
  const watch = async (line: string) => {
    const code = await platform.run("watch", ...line.split(" "));
    return { code, out: platform.outText(), err: platform.errText() };
  };
  return { platform, files: platform.files, ids, timers, watch };
}

const REVOKED = frame("end", problem(401, "unauthorized"));
const ODD = "a\tb\n\u001b[2J\u009b";
const BINARY = put("binary", "x", { value: "/w==" });

test("as text, every event is one unambiguous line without control characters", async () => {
  const large = put("large", "", { value: undefined, size: 2 ** 20 });
  const state = [put("é b", '{"a":1}'), put(ODD, ODD), put('"q"', "(binary, 1 B)"), BINARY, large];
  const { watch, timers } = setUp(
    new Stream(RESET, ...state, sync("1"), sync("2"), frame("delete", { key: "k" }), put("z", "")),
  );
  const odd = String.raw`"a\tb\n\u001b[2J\u009b"`;
  expect((await watch("--state --values --limit 6")).out.split("\n")).toEqual([
    "reset",
    'put\té b\t{"a":1}',
    `put\t${odd}\t${odd}`,
    'put\t"\\"q\\""\t"(binary, 1 B)"',
    "put\tbinary\t(binary, 1 B)",
    "put\tlarge\t(too large, 1.0 MiB)",
    "sync",
    "delete\tk",
    "",
  ]);
  expect(timers.size).toBe(0);
});

test("several keys are watched, and resumed from one file", async () => {
  const streams = ["a", "b", "a", "b"].map(
    (key, i) => new Stream(put(key, "1"), sync(`${key}${i}`, 1e6)),
  );
  const { watch, ids } = setUp(...streams);
  const first = await watch("b a --resume position --until-synced");
  expect([first.code, first.out]).toEqual([0, "put\ta\nput\tb\n"]);
  expect((await watch("a b --resume position --until-synced")).code).toBe(0);
  expect(ids).toEqual([null, null, "a0", "b1"]);
  expect((await watch("a b c d e f g h i j k")).code).toBe(2);
});

test("--json keeps keys and values exactly, and has every sync", async () => {
  const { watch } = setUp(new Stream(sync("1"), put(ODD, ODD), BINARY));
  const lines = (await watch("--json --values --limit 2")).out.trimEnd().split("\n");
  expect(lines.join("")).not.toMatch(/\p{Cc}/u);
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([
    { type: "sync", id: "1" },
    { type: "put", key: ODD, value: ODD },
    { type: "put", value_b64: "/w==" },
  ]);
});

test("it reports each server once in an outage, and then the recovery", async () => {
  const busy = [1, 2, 3, 4].map(() => refusal(503, "overloaded"));
  const last = new Stream(sync("2"), sync("3"), put("k", "v"));
  const { code, out, err } = await setUp(new Stream(sync("1")).close(), ...busy, last).watch(
    "k --limit 1",
  );
  expect([code, out]).toEqual([0, "put\tk\n"]);
  expect(err.match(/^\w+/gm)?.join(" ")).toBe("watching reconnecting reconnecting reconnected");
});

test("--until-synced passes a sync from before its start, and --resume saves the last", async () => {
  const { watch, files, ids } = setUp(new Stream(sync("2", -5), put("k", "v"), sync("3")));
  await files.writeText("at", "1\r\n");
  expect(await watch("--resume at --until-synced")).toEqual({ code: 0, out: "put\tk\n", err: "" });
  expect([ids, await files.readText("at")]).toEqual([["1"], "3\n"]);
});

test("a closed pipe ends it quietly, and the position stays before what was not printed", async () => {
  const stream = new Stream(sync("1"), put("k", "v"), sync("2"));
  const { watch, files, platform } = setUp(stream);
  platform.stdout.write = () =>
    Promise.reject(Object.assign(new Error("closed"), { code: "EPIPE" }));
  expect((await watch("--resume at")).code).toBe(0);
  expect([await files.readText("at"), stream.isCancelled]).toEqual(["1\n", true]);
});

test("a run that ends after a reset leaves the next one to report it again", async () => {
  for (const [flags, left] of [
    ["--state", undefined],
    ["--values", "old"],
  ] as const) {
    const { watch, files } = setUp(new Stream(RESET, REVOKED));
    await files.writeText("at", "old");
    const { code, out, err } = await watch(`--resume at ${flags}`);
    expect([code, out, await files.readText("at")]).toEqual([1, "reset\n", left]);
    expect(err.includes("warning")).toBe(flags !== "--state");
  }
});

test.each(["", "my notes\n", "AQ\0\0", "A\nB"])(
  "the resume file %j is refused and kept",
  async (text) => {
    const { watch, files, ids } = setUp();
    await files.writeText("at", text);
    expect([(await watch("--resume at")).code, ids, await files.readText("at")]).toEqual([
      2,
      [],
      text,
    ]);
  },
);

test.each([
  ["k", 0],
  ["k --limit 2", 1],
  ["--state --until-synced", 1],
])("Ctrl-C ends `watch %s` with %d, even if stdout is stuck", async (line, code) => {
  const { watch, platform } = setUp(new Stream(put("k", "v")));
  platform.stdout.write = async () => {
    await settle();
    for (const stop of platform.stopListeners) stop("SIGINT");
    await new Promise(() => undefined);
  };
  expect([(await watch(line)).code, platform.stopListeners.size]).toEqual([code, 0]);
});

test("it exits with 3 if no server responds at the start", async () => {
  expect(await setUp().watch("k")).toMatchObject({ code: 3, out: "" });
});

test.each([
  "",
  "k --prefix p",
  "--beat 31",
  "--limit 0",
  "--limit 1 --resume at",
  "--until-synced",
  "--resume=",
])("watch %j is a usage error", async (line) => {
  const { watch, ids } = setUp();
  expect([(await watch(line)).code, ids]).toEqual([2, []]);
});
