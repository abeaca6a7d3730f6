/** Resuming an import: what counts as already imported, and what must not. */
import { beforeEach, describe, expect, test } from "bun:test";
import { parseClusterId } from "../../../../src/core/base/ids.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

const MALFORMED = "{\n";
/** Names the default journal explicitly, which makes it trusted. */
const RESUME = ["--resume", "in.gyre-import"];
/** Both ways to resume. */
const WAYS: [string, string[]][] = [
  ["without --resume", []],
  ["with --resume", RESUME],
];

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

function lines(count: number, prefix = "k"): string {
  return Array.from({ length: count }, (_, i) => `{"key":"${prefix}${i}","value":"v"}\n`).join("");
}

/** Imports the text. Afterwards the world records only the puts of this import. */
async function importText(text: string, ...flags: string[]): Promise<number> {
  platform.stored.set("in", new TextEncoder().encode(text));
  world.store.puts.length = 0;
  return await platform.run("import", "in", "--quiet", "--allow-loss", "repeated-keys", ...flags);
}

function keysPut(): string[] {
  return world.store.puts.map((put) => put.key.text).sort();
}

async function storedValues(): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  const { keys } = (await (await world.call("GET", "/v1/keys/default")).json()) as {
    keys: { name: string }[];
  };
  for (const { name } of keys)
    values[name] = await (await world.call("GET", `/v1/kv/default/${name}`)).text();
  return values;
}

describe("an import without --resume, beside the journal of one that was not completed", () => {
  // Regression: the keys were skipped with exit code 0, because the journal recorded them as imported.
  test("puts again what was deleted or changed since, and nothing else", async () => {
    expect(await importText(lines(10) + MALFORMED)).toBe(1);
    await world.call("DELETE", "/v1/kv/default/k3");
    await world.call("PUT", "/v1/kv/default/k5", { body: "w" });
    expect(await importText(lines(11))).toBe(0);
    expect(keysPut()).toEqual(["k10", "k3", "k5"]);
    expect((await storedValues())["k5"]).toBe("v");
    expect(platform.stored.has("in.gyre-import")).toBe(false);
  });

  test("sees a changed expiry, metadata and content type", async () => {
    const whole =
      '{"key":"a","value":"v","expiration":1893456000.25,"metadata":{"m":[1]},"content_type":"text/plain"}\n';
    expect(await importText(whole + MALFORMED)).toBe(1);
    expect(await importText(whole + MALFORMED)).toBe(1);
    expect(keysPut()).toEqual([]);
    for (const [from, to] of [
      ["000.25", "000.5"],
      ["[1]", "[2]"],
      ["plain", "html"],
    ] as const) {
      expect(await importText(whole.replace(from, to) + MALFORMED)).toBe(1);
      expect(keysPut()).toEqual(["a"]);
    }
  });

  test("gives an item its full TTL again", async () => {
    const item = '{"key":"a","value":"v","expiration_ttl":60}';
    expect(await importText(`[${item},{}]`)).toBe(1);
    world.advance(30_000);
    expect(await importText(`[${item}]`)).toBe(0);
    expect(keysPut()).toEqual(["a"]);
  });

  test.each([
    ["a shorter file with other items", lines(50, "other")],
    ["a changed item", lines(100).replace('"v"', '"changed"')],
    ["an item less, and new ones", lines(99) + lines(20, "new")],
    ["the items the other way round", lines(100).trimEnd().split("\n").reverse().join("\n")],
    ["a key twice", `${lines(50)}{"key":"k7","value":"later"}\n${lines(5, "new")}`],
  ])("stores all of a file that has changed: %s", async (_, text) => {
    expect(await importText(lines(100) + MALFORMED)).toBe(1);
    expect(await importText(text)).toBe(0);
    const wanted = text.trim().split("\n");
    const items = wanted.map((line) => JSON.parse(line) as { key: string; value: string });
    expect(await storedValues()).toMatchObject(
      Object.fromEntries(items.map(({ key, value }) => [key, value])),
    );
  });

  test("remembers the progress of the first import when it is interrupted itself", async () => {
    expect(await importText(lines(300) + MALFORMED)).toBe(1);
    const server = serverOf(world);
    platform.servers.set(ORIGIN, (request) => {
      if (request.target.startsWith("/v1/batch/"))
        for (const act of platform.stopListeners) act("SIGINT");
      return server(request);
    });
    expect(await importText(lines(301), "--concurrency", "1")).toBe(1);
    platform.servers.set(ORIGIN, server);
    expect(await importText(lines(301))).toBe(0);
    expect(keysPut()).toEqual(["k300"]);
  });

  test("puts the items that it cannot read back, with retries", async () => {
    expect(await importText(lines(3) + MALFORMED)).toBe(1);
    const server = serverOf(world);
    let batches = 0;
    platform.servers.set(ORIGIN, (request) =>
      request.target.startsWith("/v1/batch/") && ++batches < 4
        ? Promise.resolve(Response.json({ code: "overloaded" }, { status: 503 }))
        : server(request),
    );
    expect(await importText(lines(3))).toBe(0);
    expect(keysPut()).toEqual(["k0", "k1", "k2"]);
  });
});

describe("a resumed import", () => {
  test.each(WAYS)("stores only the item that was repaired, %s", async (_, flags) => {
    expect(await importText(lines(100) + MALFORMED)).toBe(1);
    expect(platform.stored.has("in.gyre-import")).toBe(true);
    expect(await importText(`${lines(100)}{"key":"repaired","value":"v"}\n`, ...flags)).toBe(0);
    expect(keysPut()).toEqual(["repaired"]);
    expect(platform.errText()).toContain("1 imported, 100 before in");
    expect(platform.stored.has("in.gyre-import")).toBe(false);
  });

  // Regression: the older value overwrote the newer one.
  test.each(WAYS)(
    "does not put a repaired item over a later one with its key, %s",
    async (_, flags) => {
      const newer = '{"key":"a","value":"newer"}\n';
      expect(await importText(`${MALFORMED}${newer}${MALFORMED}`)).toBe(1);
      const repaired = `{"key":"a","value":"older"}\n${newer}`;
      // The journal must stay valid too.
      expect(await importText(repaired + MALFORMED, ...flags)).toBe(1);
      expect(await importText(`${repaired}{"key":"b","value":"v"}\n`, ...flags)).toBe(0);
      expect(await (await world.call("GET", "/v1/kv/default/a")).text()).toBe("newer");
    },
  );

  // Regression: after a stop or rejection between the two puts, both counted as done and the older value stayed.
  test.each(WAYS)("nor when it is stopped between the two, %s", async (_, flags) => {
    const newer = '{"key":"a","value":"newer"}\n';
    expect(await importText(`${MALFORMED}${newer}`)).toBe(1);
    const repaired = `{"key":"a","value":"older"}\n${newer}`;
    const server = serverOf(world);
    platform.servers.set(ORIGIN, (request) => {
      if (request.target.startsWith("/v1/batch/")) {
        for (const act of platform.stopListeners) act("SIGINT");
      }
      return server(request);
    });
    expect(await importText(repaired, ...flags)).toBe(1);
    platform.servers.set(ORIGIN, server);
    expect(await importText(repaired, ...flags)).toBe(0);
    expect(await (await world.call("GET", "/v1/kv/default/a")).text()).toBe("newer");
  });

  // Regression: each of these counted as imported: exit code 0, nothing stored, the journal gone.
  test.each([
    ["a shorter file with other items", lines(50, "other")],
    ["the first half of the file", lines(50)],
    ["an empty file", ""],
    ["a changed item", lines(100).replace("k7", "k_")],
    ["a malformed item at the end of a run, and new ones", lines(99) + MALFORMED + lines(20, "n")],
    ["an item less, and new ones", lines(99) + lines(20, "new")],
  ])("with --resume refuses %s", async (_, text) => {
    expect(await importText(lines(100) + MALFORMED)).toBe(1);
    const journal = platform.stored.get("in.gyre-import");
    expect(await importText(text, ...RESUME)).toBe(1);
    expect(platform.errText()).toContain("the file has changed");
    expect(keysPut()).toEqual([]);
    expect(platform.stored.get("in.gyre-import")).toEqual(journal);
  });

  test("with --resume says what was skipped, and leaves it as it is now", async () => {
    expect(await importText(lines(10) + MALFORMED)).toBe(1);
    await world.call("PUT", "/v1/kv/default/k5", { body: "newer" });
    expect(await importText(lines(11), ...RESUME)).toBe(0);
    expect(platform.errText()).toContain("after 10 items that in.gyre-import");
    expect(keysPut()).toEqual(["k10"]);
    expect((await storedValues())["k5"]).toBe("newer");
  });

  test("refuses an array that now breaks off where items were imported", async () => {
    const items = lines(10).trimEnd().replaceAll("\n", ",\n");
    expect(await importText(`[${items},{"key":7}]`)).toBe(1);
    expect(await importText(`[${items.slice(0, 100)}`, ...RESUME)).toBe(1);
    expect(platform.errText()).toContain("the file has changed");
  });

  test("refuses a journal of another namespace", async () => {
    await importText(lines(1) + MALFORMED, "--resume", "journal");
    await world.call("PUT", "/v1/namespaces/other");
    expect(await importText(lines(1), "--resume", "journal", "-n", "other")).toBe(1);
    expect(platform.errText()).toContain("namespace default, not other");
  });

  // Regression: input without a newline passed for a torn line, so it was truncated and finally removed.
  test.each([
    ["the input itself", lines(1)],
    ["the input itself, on one line without an end", lines(1).trimEnd()],
    ["the input itself, an array", `[${lines(1).trimEnd()}]`],
  ])("refuses %s for a journal, and leaves it alone", async (_, text) => {
    expect(await importText(text, "--resume", "in")).toBe(2);
    expect(platform.errText()).toContain("in is not the journal of an import");
    expect(new TextDecoder().decode(platform.stored.get("in"))).toBe(text);
    expect(keysPut()).toEqual([]);
  });

  test("gives advice if the journal cannot be written beside the input", async () => {
    platform.files.openWrite = (path) =>
      Promise.reject(new Error(`Cannot write ${path}: EROFS: read-only file system`));
    expect(await importText(lines(200))).toBe(0);
    expect(keysPut().length).toBe(200);
    expect(platform.errText().match(/in.gyre-import: EROFS/g)).toHaveLength(1);
    expect(platform.errText()).toContain("with --resume FILE");
    // A user who names a journal relies on it.
    expect(await importText(lines(1), "--resume", "there")).toBe(1);
    expect(platform.errText()).toContain("there: EROFS");
  });

  test("refuses a journal of another cluster", async () => {
    await importText(lines(10) + MALFORMED);
    if (world.layout !== undefined)
      world.layout = { ...world.layout, clusterId: parseClusterId("d".repeat(32)) };
    expect(await importText(lines(11))).toBe(1);
    expect(platform.errText()).toContain(`the cluster ${"c".repeat(32)}, not ${"d".repeat(32)}`);
    expect(keysPut()).toEqual([]);
  });

  test("refuses a journal of a namespace that was deleted and recreated", async () => {
    await world.call("PUT", "/v1/namespaces/n");
    expect(await importText(lines(10) + MALFORMED, "-n", "n")).toBe(1);
    await world.call("DELETE", "/v1/namespaces/n");
    await world.call("PUT", "/v1/namespaces/between");
    await world.call("PUT", "/v1/namespaces/n");
    expect(await importText(lines(11), "-n", "n")).toBe(1);
    expect(platform.errText()).toMatch(/namespace n .*deleted/);
  });
});
