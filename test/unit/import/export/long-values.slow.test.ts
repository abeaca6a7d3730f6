/** Large values, which commands stream or hold only once, through the real HTTP application and back. */
import { beforeEach, describe, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

const BYTES = new Uint8Array(9 * 1024 * 1024 + 1).map((_, i) => i * 7 + (i >> 8));
/** A three-byte character spans each part boundary. */
const TEXT = new TextEncoder().encode(`a"\\\n${"\u20ac".repeat(3 * 1024 * 1024)}`);

let platform: FakePlatform;
let world: HttpWorld;
let targets: string[];

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  targets = [];
  const server = serverOf(world);
  platform.servers.set(ORIGIN, (request) => {
    targets.push(`${request.method} ${request.headers.get("range") ?? ""}`);
    return server(request);
  });
});

async function storedBytes(key: string): Promise<Buffer> {
  return Buffer.from(await (await world.call("GET", `/v1/kv/default/${key}`)).arrayBuffer());
}

describe("a large value", () => {
  test("is put from its file and written to another in parts", async () => {
    platform.stored.set("photo", BYTES);
    expect(await platform.run("put", "k", "--file", "photo", "--json")).toBe(0);
    expect(platform.outText()).toContain(`"bytes": ${BYTES.length}`);
    expect((await storedBytes("k")).equals(BYTES)).toBe(true);
    const reader = createFakePlatform();
    reader.servers.set(ORIGIN, platform.servers.get(ORIGIN) as never);
    expect(await reader.run("get", "k")).toBe(0);
    expect(Buffer.from(reader.out()).equals(BYTES)).toBe(true);
    expect(targets.filter((target) => target.startsWith("GET"))).toHaveLength(3);
  });

  test("that changes while it is read fails the command", async () => {
    await world.call("PUT", "/v1/kv/default/k", { body: BYTES });
    const server = platform.servers.get(ORIGIN) as ReturnType<typeof serverOf>;
    let gets = 0;
    platform.servers.set(ORIGIN, async (request) => {
      if (++gets === 2) await world.call("PUT", "/v1/kv/default/k", { body: "new" });
      return await server(request);
    });
    expect(await platform.run("get", "k")).toBe(1);
    expect(platform.errText()).toContain("after 4194304 of");
  });

  test.each(["ndjson", "wrangler"])(
    "goes through an export and an import as %s",
    async (format) => {
      const given = { b: BYTES, c: TEXT, d: new TextEncoder().encode("short") };
      for (const [key, body] of Object.entries(given)) {
        const headers = { "content-type": "text/x", "gyre-metadata": "%7B%22n%22%3A1.0%7D" };
        await world.call("PUT", `/v1/kv/default/${key}`, { body, headers });
      }
      expect(await platform.run("export", "all", "--format", format)).toBe(0);
      const file = new TextDecoder().decode(platform.stored.get("all"));
      const items =
        format === "wrangler"
          ? JSON.parse(file)
          : file
              .trim()
              .split("\n")
              .map((line) => JSON.parse(line));
      expect(items.map((item: { key: string }) => item.key)).toEqual(["b", "c", "d"]);
      // Text stays text.
      expect(items[1].value.length).toBe(3 * 1024 * 1024 + 4);
      for (const key of Object.keys(given)) await world.call("DELETE", `/v1/kv/default/${key}`);
      expect(await platform.run("import", "all")).toBe(0);
      for (const [key, body] of Object.entries(given)) {
        expect((await storedBytes(key)).equals(body)).toBe(true);
        const { headers } = await world.call("HEAD", `/v1/kv/default/${key}`);
        expect(headers.get("gyre-metadata")).toBe("%7B%22n%22%3A1.0%7D");
      }
    },
  );

  test("that exceeds its namespace's limit fails alone in an import", async () => {
    const { settingsWith } = await import("../../../support/http-world.ts");
    world.settings.set(1, settingsWith({ valueBytesMax: 1_000_000 }));
    const line = (key: string, value: string) => `${JSON.stringify({ key, value })}\n`;
    platform.stored.set(
      "all",
      new TextEncoder().encode(line("a", "x".repeat(2_000_000)) + line("b", "y")),
    );
    expect(await platform.run("import", "all")).toBe(1);
    expect(platform.errText()).toContain("payload_too_large");
    expect((await storedBytes("b")).toString()).toBe("y");
  });
});
