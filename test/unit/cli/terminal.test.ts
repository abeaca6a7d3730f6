/** Output on a terminal. Pipes and files get the raw bytes. */
import { beforeEach, describe, expect, test } from "bun:test";
import { guardTerminal } from "../../../src/cli/kit/guarded-output.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../support/cli-platform.ts";
import { createHttpWorld, ORIGIN } from "../../support/http-world.ts";

let platform: FakePlatform;

beforeEach(async () => {
  platform = createFakePlatform();
  platform.servers.set(ORIGIN, serverOf(await createHttpWorld()));
});

async function shown(value: string | Uint8Array, isTerminal: boolean): Promise<string> {
  platform.stdinBytes = typeof value === "string" ? new TextEncoder().encode(value) : value;
  expect(await platform.run("put", "k", "-")).toBe(0);
  platform.stdoutIsTerminal = isTerminal;
  await platform.run("get", "k");
  return platform.outText();
}

describe("get on a terminal", () => {
  test.each([
    ["hello", "hello\n"],
    ["a\tb\r\nc\n", "a\tb\r\nc\n"],
    ["日本 \u{1f600}", "日本 \u{1f600}\n"],
    ["", "\n"],
    ["paid\rfree", "paid\\u000dfree\n"],
    ["a\u202eb", "a\\u202eb\n"],
  ])("ends %j with a newline", async (value, want) => {
    expect(await shown(value, true)).toBe(want);
  });

  test.each([
    ["bytes that are no UTF-8", Uint8Array.of(0x89, 0x50, 0x4e, 0x47)],
    ["a zero byte", "a\0b"],
    ["an escape sequence", "\u001b]0;title\u0007"],
    ["a control of eight bits", "\u009b31m"],
  ])("writes none of %s, and says how to get them", async (_, value) => {
    expect(await shown(value, true)).toBe("");
    expect(platform.errText()).toContain("> FILE");
    expect(await platform.run("get", "k")).toBe(1);
  });

  test("elsewhere is byte for byte", async () => {
    expect(await shown("a\0b\u001b[1m", false)).toBe("a\0b\u001b[1m");
  });
});

test("list shows a key on one line of a terminal, whatever it holds", async () => {
  for (const key of ["a\nb", "c\u001b[1m", "d\\e", "f\u009b"]) await platform.run("put", key, "v");
  await platform.run("list");
  expect(platform.outText()).toBe("a\nb\nc\u001b[1m\nd\\e\nf\u009b\n");
  platform.stdoutIsTerminal = true;
  await platform.run("list");
  expect(platform.outText().split("\n").slice(-5)).toEqual([
    "a\\u000ab",
    "c\\u001b[1m",
    "d\\e",
    "f\\u009b",
    "",
  ]);
});

describe("control characters", () => {
  const HOSTILE = "a\u001b[2J\u007f\u009b31m\u202e\u2066\rz";
  const ESCAPED = "a\\u001b[2J\\u007f\\u009b31m\\u202e\\u2066\\u000dz";
  const RAW = /(?!\n)[\p{Cc}\u202e\u2066]/u;

  // Regression: JSON.stringify leaves DEL, C1 and bidirectional overrides as they are.
  test.each([[["get", HOSTILE, "--json"]], [["list", "--json"]], [["export"]]])(
    "of a key, its value and its metadata are escaped by %j, and the JSON stays equal",
    async (command) => {
      const metadata = JSON.stringify({ [HOSTILE]: HOSTILE });
      expect(await platform.run("put", HOSTILE, HOSTILE, "--metadata", metadata)).toBe(0);
      expect(await platform.run(...command)).toBe(0);
      const piped = platform.outText();
      platform.stdoutIsTerminal = true;
      expect(await platform.run(...command)).toBe(0);
      const onTerminal = platform.outText().slice(piped.length);
      expect([RAW.test(piped), RAW.test(onTerminal)]).toEqual([true, false]);
      expect(JSON.parse(onTerminal)).toEqual(JSON.parse(piped));
    },
  );

  test("of a key in an error are escaped on stderr, while stdout is a pipe", async () => {
    platform.stderrIsTerminal = true;
    expect(await platform.run("get", HOSTILE)).toBe(1);
    expect(platform.errText()).toContain("\\u009b31m\\u202e");
    expect(platform.errText()).not.toMatch(RAW);
  });

  test("of a server's message are escaped, and it cannot add a line", async () => {
    const problem = { type: "/docs#bad", status: 400, code: "bad", detail: `${HOSTILE}\ndone` };
    const headers = { "content-type": "application/problem+json" };
    platform.servers.set(ORIGIN, async () => Response.json(problem, { status: 400, headers }));
    expect(await platform.run("status")).toBe(1);
    expect(platform.errText()).toContain(`${ESCAPED}\\u000adone`);
  });

  test("are escaped in questions and progress bars", async () => {
    const texts: string[] = [];
    const { confirm, progressBar } = guardTerminal({
      ...platform,
      confirm: async (question) => texts.push(question) > 0,
      progressBar: (_, label) => ({
        update: (_done, note) => void texts.push(label, note),
        end: (note) => void texts.push(note),
      }),
    });
    await confirm(HOSTILE);
    progressBar(1, HOSTILE)?.update(0, HOSTILE);
    progressBar(1, HOSTILE)?.end(HOSTILE);
    expect(texts).toEqual([ESCAPED, ESCAPED, ESCAPED, ESCAPED]);
  });

  test("are escaped in bytes, also when split between writes or not UTF-8", async () => {
    platform.stdoutIsTerminal = true;
    const { stdout } = guardTerminal(platform);
    for (const byte of [0xc2, 0x9b, 0xc3, 0xa4, 0x9b]) await stdout.write(Uint8Array.of(byte));
    expect(platform.out()).toEqual(new TextEncoder().encode("\\u009b\u00e4\ufffd"));
  });
});
