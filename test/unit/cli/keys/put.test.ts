/** What `put` stores. An unset shell variable must never overwrite a value with an empty one. */
import { beforeEach, describe, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

async function storedAt(key: string): Promise<string> {
  const reader = createFakePlatform();
  reader.servers.set(ORIGIN, serverOf(world));
  expect(await reader.run("get", key)).toBe(0);
  return reader.outText();
}

describe("put without a value", () => {
  test("of an empty stdin is refused and keeps what is there", async () => {
    await platform.run("put", "k", "precious");
    expect(await platform.run("put", "k")).toBe(2);
    expect(platform.errText()).toContain("Missing VALUE");
    expect(await storedAt("k")).toBe("precious");
  });

  test("reads a pipe or a file", async () => {
    platform.stdinBytes = new TextEncoder().encode("piped");
    expect(await platform.run("put", "k")).toBe(0);
    expect(await storedAt("k")).toBe("piped");
  });

  test("reads what a script has left of its stdin, unless nothing is left", async () => {
    platform.stdinBytes = new TextEncoder().encode("the rest");
    platform.stdinFileBytes = 100;
    expect(await platform.run("put", "k")).toBe(0);
    expect(await storedAt("k")).toBe("the rest");
    platform.stdinBytes = new Uint8Array();
    expect(await platform.run("put", "k")).toBe(2);
    expect(await storedAt("k")).toBe("the rest");
  });

  test("says what it waits for when stdin stays open and silent", async () => {
    const stream = () =>
      new ReadableStream<Uint8Array>({
        pull: async (controller) => {
          while (platform.errText() === "") await new Promise((turn) => setImmediate(turn));
          controller.close();
        },
      });
    const { runCli } = await import("../../../../src/cli/main.ts");
    const stdin = { isTerminal: false, fileBytes: () => null, stream };
    expect(await runCli(["put", "k", "-"], { ...platform, stdin })).toBe(0);
    expect(platform.errText()).toBe("gyre put: waiting for the value on stdin\n");
  });

  test.each([
    ["a file that is itself empty", ["put", "k"], 0],
    ["-", ["put", "k", "-"], null],
    ["--file -", ["put", "k", "--file", "-"], null],
    ['""', ["put", "k", ""], null],
  ])("stores an empty value when that is deliberate: %s", async (_, argv, fileBytes) => {
    platform.stdinFileBytes = fileBytes;
    await platform.run("put", "k", "before");
    expect(await platform.run(...argv)).toBe(0);
    expect(await storedAt("k")).toBe("");
  });
});

describe("put KEY @FILE", () => {
  test("stores the text, and names --file when there is such a file", async () => {
    platform.stored.set("page.html", new Uint8Array(3));
    expect(await platform.run("put", "k", "@page.html")).toBe(0);
    expect(await storedAt("k")).toBe("@page.html");
    expect(platform.errText()).toContain("--file page.html\n");
  });

  test("gives no hint for a text that names no file, however long", async () => {
    const files = { ...platform.files, sizeBytes: () => Promise.reject(new Error("too long")) };
    const { runCli } = await import("../../../../src/cli/main.ts");
    expect(await runCli(["put", "k", "@ann"], platform)).toBe(0);
    expect(await runCli(["put", "k", `@${"x".repeat(5000)}`], { ...platform, files })).toBe(0);
    expect(platform.errText()).toBe("");
  });
});

describe("--expires", () => {
  test.each([
    ["2030-01-31", 1_896_048_000],
    ["2030-01-31T18:00", 1_896_112_800],
    ["2030-01-31 18:00:00", 1_896_112_800],
    ["2030-01-31T18:00Z", 1_896_112_800],
    ["2030-01-31T18:00:00.000+01:00", 1_896_109_200],
    ["2030-01-31T18:00-0530", 1_896_132_600],
    ["2028-02-29", 1_835_395_200],
    ["1893456000.5", 1_893_456_000.5],
  ])("takes %s", async (given, unixSeconds) => {
    expect(await platform.run("put", "k", "v", "--expires", given)).toBe(0);
    expect(world.store.puts[0]?.content.expiresAtMs).toBe(unixSeconds * 1000);
  });

  test("says which zone it used when none is given, and nothing otherwise", async () => {
    await platform.run("put", "k", "v", "--expires", "2030-01-31T18:00+01:00");
    expect(platform.errText()).toBe("");
    await platform.run("put", "k", "v", "--expires", "2030-01-31T18:00");
    expect(platform.errText()).toBe(
      "Expires at 2030-01-31T18:00:00Z: a date without a zone is in UTC\n",
    );
  });

  test.each([
    ["60", "--ttl 60"],
    ["1924992000000", "such as 1924992000"],
    ["2030-02-30", "want a date such as 2030-01-31"],
    ["2030-13-01", "want a date such as 2030-01-31"],
    ["2030-01-31T25:00", "want a date such as 2030-01-31"],
    ["tomorrow", "want a date such as 2030-01-31"],
    ["", "an empty --expires"],
  ])("refuses %j and suggests what it takes", async (given, suggestion) => {
    expect(await platform.run("put", "k", "v", "--expires", given)).toBe(2);
    expect(platform.errText()).toContain(suggestion);
    expect(world.store.puts).toEqual([]);
  });

  test("a date as --ttl suggests --expires", async () => {
    expect(await platform.run("put", "k", "v", "--ttl", "2030-01-31")).toBe(2);
    expect(platform.errText()).toContain("--expires 2030-01-31");
  });
});

describe("--ttl", () => {
  test.each([
    ["90s", "90"],
    ["15m", "900"],
    ["1h", "3600"],
    ["7d", "604800"],
  ])("%s is the same as %s", async (duration, seconds) => {
    for (const ttl of [duration, seconds])
      expect(await platform.run("put", "k", "v", "--ttl", ttl)).toBe(0);
    const [first, second] = world.store.puts.map(({ content }) => content.expiresAtMs);
    expect(first).toBeGreaterThan(0);
    expect(first).toBe(second);
  });

  // 1M could be a month, and 0h must not come to mean "never".
  test.each(["1M", "0h", "1.5h", "1h30m", "500ms", "h", "-1h"])("refuses %s", async (given) => {
    expect(await platform.run("put", "k", "v", `--ttl=${given}`)).toBe(2);
    expect(platform.errText()).toContain("as in 90m");
    expect(world.store.puts).toEqual([]);
  });

  test("a namespace's default takes the same forms", async () => {
    expect(await platform.run("namespace", "create", "shop", "--default-ttl-seconds", "2h")).toBe(
      0,
    );
    const settings = await (await world.call("GET", "/v1/namespaces/shop")).json();
    expect(settings).toMatchObject({ defaultTtlSeconds: 7200 });
  });
});
