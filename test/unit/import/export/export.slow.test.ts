import { beforeEach, describe, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { parseClusterId } from "../../../../src/core/base/ids.ts";
import {
  connectionRefused,
  createFakePlatform,
  type FakePlatform,
  type FakeServer,
  serverOf,
} from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;
let real: FakeServer;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  real = serverOf(world);
  platform.servers.set(ORIGIN, real);
});

async function put(
  key: string,
  value: string | Uint8Array,
  query = "",
  headers = {},
): Promise<void> {
  const response = await world.call("PUT", `/v1/kv/default/${key}${query}`, {
    body: value,
    headers,
  });
  expect(response.status).toBe(204);
}

/** In batches: a thousand single puts would take longer than the test. */
async function fill(count: number, first = 0): Promise<void> {
  for (let from = first; from < count; from += 1000) {
    const ops = Array.from({ length: Math.min(1000, count - from) }, (_, i) => ({
      op: "put",
      key: `k${String(from + i).padStart(5, "0")}`,
      value: btoa(`v${from + i}`),
    }));
    const headers = { "content-type": "application/json" };
    await world.call("POST", "/v1/batch/default", { body: JSON.stringify({ ops }), headers });
  }
}

/** The real server, except that listing fails from this page on. */
function failingFrom(page: number): FakeServer {
  let pages = 0;
  return async (request) => {
    if (request.target.startsWith("/v1/keys/") && ++pages >= page)
      return Response.json({ code: "bug" }, { status: 500 });
    return await real(request);
  };
}

describe("export", () => {
  test.each([
    ["x.csv", "ndjson", "The only formats are"],
    ["x.ndjson.GZ", "ndjson", "not compressed"],
    ["x.json.age", "wrangler", "not encrypted"],
    ["x.json", "ndjson", "--format wrangler"],
    ["x.jsonl", "wrangler", "--format ndjson"],
    ["x.ndjson", "ndjson", null],
    ["x.json", "wrangler", null],
    ["x.csv.ndjson", "ndjson", null],
    ["csv", "ndjson", null],
  ])(
    "%s as %s is written as under any name, with the warning: %s",
    async (file, format, advice) => {
      await put("a", "1");
      expect(await platform.run("export", file, "--format", format, "--json", "--quiet")).toBe(0);
      expect(JSON.parse(platform.outText())).toMatchObject({ format, items: 1 });
      const [, ...warnings] = platform.errText().trimEnd().split("\n");
      expect(warnings).toEqual(advice === null ? [] : [expect.stringContaining(advice)]);
      await platform.run("export", "other", "--format", format);
      expect(platform.stored.get(file)).toEqual(platform.stored.get("other"));
    },
  );

  test("reports the progress of a slow export, and a single key in the singular", async () => {
    await put("a", "1");
    let isFirst = true;
    platform.servers.set(ORIGIN, async (request) => {
      if (isFirst && request.target.startsWith("/v1/keys/")) {
        isFirst = false;
        const { monotonicMs } = platform.clock;
        platform.clock.monotonicMs = () => monotonicMs() + 6_000;
      }
      return await real(request);
    });
    expect(await platform.run("export", "x.ndjson")).toBe(0);
    expect(platform.errText()).toMatch(/: 1 key\n/);
  });

  test("ends although each page is followed by more new keys than it had", async () => {
    let count = 1_500;
    await fill(count);
    platform.servers.set(ORIGIN, async (request) => {
      const response = await real(request);
      if (!request.target.startsWith("/v1/keys/") || count > 6_000) return response;
      await fill(count + 1_100, count);
      count += 1_100;
      return response;
    });
    expect(await platform.run("export")).toBe(0);
    // The last key was read after one page, when there were 2,600.
    expect(platform.outText().match(/"k\d{5}"/g)).toHaveLength(3_000);
  });

  test.each(["ndjson", "wrangler"])(
    "%s is complete only when it is durable, and a page that a failed fsync lost is written again",
    async (format) => {
      await fill(3);
      const { openWrite } = platform.files;
      let durable: Uint8Array | undefined;
      let isFailing = true;
      platform.files.openWrite = async (path, keepBytes) => {
        if (!isFailing) expect(keepBytes).toBe(durable?.length ?? 0);
        const sync = (): Promise<void> => {
          const bytes = platform.stored.get(path);
          if (isFailing && (bytes?.length ?? 0) > 2) return Promise.reject(new Error("EIO"));
          durable = bytes;
          return Promise.resolve();
        };
        return { ...(await openWrite(path, keepBytes)), sync };
      };
      expect(await platform.run("export", "out", "--format", format)).toBe(1);
      isFailing = false;
      expect(await platform.run("export", "out", "--format", format)).toBe(0);
      expect(durable).toEqual(platform.stored.get("out"));
    },
  );

  test("NDJSON holds value, expiry, metadata and content type, in key order", async () => {
    await put("b", new Uint8Array([0, 255]), "?expires=1767225700.5", {
      "gyre-metadata": "%7B%22m%22%3A1%7D",
    });
    await put("a", "ä\n", "", { "content-type": "text/plain" });
    expect(await platform.run("export")).toBe(0);
    expect(platform.outText()).toBe(
      '{"key":"a","value":"ä\\n","content_type":"text/plain"}\n' +
        '{"key":"b","value_b64":"AP8=","expiration":1767225700.5,"metadata":{"m":1}}\n',
    );
    expect(platform.errText()).toContain("2 keys, ");
  });

  test("wrangler's format is one JSON array that wrangler takes: whole seconds, base64 marked", async () => {
    await put("a", "x");
    await put("b", new Uint8Array([0, 255]), "?expires=1767225700.5");
    expect(await platform.run("export", "--format", "wrangler")).toBe(0);
    expect(JSON.parse(platform.outText())).toEqual([
      { key: "a", value: "x" },
      { key: "b", value: "AP8=", base64: true, expiration: 1767225701 },
    ]);
  });

  // One invalid item makes wrangler reject the whole file.
  test("items that wrangler rejects are left out and named, with exit code 1", async () => {
    const metadata = (value: unknown) => ({
      "gyre-metadata": encodeURIComponent(JSON.stringify(value)),
    });
    await put("text", "v", "", metadata("text"));
    await put("number", "v", "", { "gyre-metadata": "1e400" });
    await put("list", "v", "", metadata([1]));
    await put("long", "v", "", { "gyre-metadata": `[${Array(50).fill("1e20").join()}]` });
    expect((await world.call("PUT", "/v1/kv/default?key=..", { body: "v" })).status).toBe(204);
    expect(await platform.run("export", "out", "--format", "wrangler", "--json")).toBe(1);
    const written = JSON.parse(new TextDecoder().decode(platform.stored.get("out"))) as unknown;
    expect(written).toEqual([{ key: "list", value: "v", metadata: [1] }]);
    expect(platform.errText().match(/^left out "[^"]*"/gm)).toEqual([
      'left out ".."',
      'left out "long"',
      'left out "number"',
      'left out "text"',
    ]);
    expect(platform.errText()).toContain("1 key, and 4 left out");
    expect(JSON.parse(platform.outText())).toMatchObject({ items: 1, leftOut: 4 });
    expect(platform.stored.has("out.gyre-export")).toBe(false);
    expect(await platform.run("export", "all")).toBe(0);
  });

  test("for wrangler, a key that expires within a minute is left out, which must be allowed", async () => {
    await put("a", "v", "?expires=1767225659.9");
    await put("b", "v", "?expires=1767225660");
    expect(await platform.run("export", "out", "--format", "wrangler")).toBe(1);
    expect(
      await platform.run("export", "--format", "wrangler", "--allow-loss", "expiring-keys"),
    ).toBe(0);
    expect(JSON.parse(platform.outText())).toEqual([
      { key: "b", value: "v", expiration: 1767225660 },
    ]);
    expect(platform.errText()).toContain('left out "a": it expires within 60 s');
  });

  test("a resumed export for wrangler remembers that keys were left out", async () => {
    await fill(1100);
    await put("a", "v", "", { "gyre-metadata": "1" });
    platform.servers.set(ORIGIN, failingFrom(2));
    expect(await platform.run("export", "out", "--format", "wrangler")).toBe(1);
    platform.servers.set(ORIGIN, real);
    expect(await platform.run("export", "out", "--format", "wrangler")).toBe(1);
    expect(platform.errText()).toContain("1100 keys, and 1 left out");
  });

  test("a resumed export remembers its losses", async () => {
    await fill(1100);
    await put("a", "v", "?expires=1767225659");
    platform.servers.set(ORIGIN, failingFrom(2));
    expect(await platform.run("export", "out", "--format", "wrangler")).toBe(1);
    platform.servers.set(ORIGIN, real);
    expect(await platform.run("export", "out", "--format", "wrangler", "--json")).toBe(1);
    expect(JSON.parse(platform.outText()).losses).toEqual({ "expiring-keys": 1 });
  });

  test.each(["ndjson", "wrangler"])("nothing to export is an empty file in %s", async (format) => {
    expect(await platform.run("export", "--format", format)).toBe(0);
    expect(platform.outText().replaceAll(/\s/g, "")).toBe(format === "wrangler" ? "[]" : "");
  });

  test.each(["ndjson", "wrangler"])("import restores an export in %s", async (format) => {
    await fill(30);
    await put("bin", new Uint8Array([0, 1, 254, 255]));
    await platform.run("export", "out", "--format", format);
    const copy = await createHttpWorld();
    platform.servers.set(ORIGIN, serverOf(copy));
    expect(await platform.run("import", "out")).toBe(0);
    const again = createFakePlatform();
    again.servers.set(ORIGIN, serverOf(copy));
    await again.run("export", "out", "--format", format);
    expect(again.stored.get("out")).toEqual(platform.stored.get("out"));
  });

  // Regression: large ids, as Google and Discord use them, were rounded.
  test.each(["ndjson", "wrangler"])(
    "numbers in metadata go through %s and back as they are written",
    async (format) => {
      const metadata = '{"id":106242075399214372653,"n":[1e400,0.1000000000000000055511,1.0]}';
      await put("a", "v", "", { "gyre-metadata": encodeURIComponent(metadata) });
      await platform.run("export", "out", "--format", format);
      expect(new TextDecoder().decode(platform.stored.get("out"))).toContain(metadata);
      const copy = await createHttpWorld();
      platform.servers.set(ORIGIN, serverOf(copy));
      expect(await platform.run("import", "out")).toBe(0);
      const stored = (await copy.call("GET", "/v1/kv/default/a")).headers.get("gyre-metadata");
      expect(decodeURIComponent(stored ?? "")).toBe(metadata);
    },
  );

  test("an interrupted export resumes and produces the same file as an uninterrupted one", async () => {
    await fill(1100);
    await platform.run("export", "whole");
    platform.servers.set(ORIGIN, failingFrom(2));
    expect(await platform.run("export", "out")).toBe(1);
    expect(platform.stored.has("out.gyre-export")).toBe(true);
    // As if the process had died while writing past the last saved page.
    platform.stored.set("out", new Uint8Array([...(platform.stored.get("out") ?? []), 1, 2, 3]));
    platform.servers.set(ORIGIN, real);
    expect(await platform.run("export", "out", "--json")).toBe(0);
    expect(platform.errText()).toContain("1000 keys already in out");
    expect(platform.stored.get("out")).toEqual(platform.stored.get("whole"));
    expect(platform.stored.has("out.gyre-export")).toBe(false);
    const sum = platform.sha256();
    sum.update(platform.stored.get("whole") ?? new Uint8Array());
    expect(JSON.parse(platform.outText())).toMatchObject({ items: 1100, sha256: sum.hex() });
  });

  test("removing an unfinished export starts a new one", async () => {
    await fill(1100);
    await platform.run("export", "whole");
    platform.servers.set(ORIGIN, failingFrom(2));
    expect(await platform.run("export", "out")).toBe(1);
    platform.stored.delete("out");
    platform.servers.set(ORIGIN, real);
    expect(await platform.run("export", "out")).toBe(0);
    expect(platform.stored.get("out")).toEqual(platform.stored.get("whole"));
    expect(platform.stored.has("out.gyre-export")).toBe(false);
  });

  // Regression: the file was truncated at the saved position and overwritten from there.
  test("another file in the place of an unfinished export is left alone", async () => {
    await fill(1100);
    platform.servers.set(ORIGIN, failingFrom(2));
    expect(await platform.run("export", "out")).toBe(1);
    const other = new Uint8Array(1_000_000).fill(65);
    platform.stored.set("out", other);
    platform.servers.set(ORIGIN, real);
    expect(await platform.run("export", "out")).toBe(1);
    expect(platform.errText()).toContain("out has changed");
    expect(platform.stored.get("out")).toEqual(other);
  });

  test("an export that was interrupted long ago starts over, unless --resume is given", async () => {
    await fill(1100);
    platform.servers.set(ORIGIN, failingFrom(2));
    expect(await platform.run("export", "out")).toBe(1);
    await put("a", "new");
    const hasNewKey = async (...flags: string[]): Promise<boolean> => {
      const later = createFakePlatform();
      for (const [path, bytes] of platform.stored) later.stored.set(path, bytes);
      later.servers.set(ORIGIN, real);
      later.clock.wallMs = () => platform.clock.wallMs() + 2 * 3_600_000;
      expect(await later.run("export", "out", "--json", ...flags)).toBe(0);
      const text = new TextDecoder().decode(later.stored.get("out"));
      const sha256 = createHash("sha256").update(text).digest("hex");
      const items = text.split("\n").length - 1;
      expect(JSON.parse(later.outText())).toMatchObject({ items, sha256 });
      return text.includes('"key":"a"');
    };
    expect([await hasNewKey(), await hasNewKey("--resume")]).toEqual([true, false]);
  });

  test("an export that was suspended for hours continues", async () => {
    await fill(2100);
    await platform.run("export", "whole");
    let pages = 0;
    platform.servers.set(ORIGIN, async (request) => {
      if (request.target.startsWith("/v1/keys/") && ++pages === 2) world.advance(2 * 3_600_000);
      return await real(request);
    });
    expect(await platform.run("export", "out")).toBe(0);
    expect(platform.stored.get("out")).toEqual(platform.stored.get("whole"));
  });

  test("an export resumes after days, even after a key of maximum length", async () => {
    await fill(1100);
    // The 1000th key, which ends the first page. Its successor would be too long to be a key.
    await put(`k00998${"x".repeat(506)}`, "long");
    await platform.run("export", "whole");
    platform.servers.set(ORIGIN, failingFrom(2));
    expect(await platform.run("export", "out")).toBe(1);
    world.advance(72 * 3_600_000);
    platform.servers.set(ORIGIN, real);
    expect(await platform.run("export", "out")).toBe(0);
    expect(platform.errText()).toContain("1000 keys already in out");
    expect(platform.stored.get("out")).toEqual(platform.stored.get("whole"));
  });

  test.each(["ndjson", "wrangler"])(
    "an export in %s that failed in its first page begins again",
    async (format) => {
      await fill(300);
      await platform.run("export", "whole", "--format", format);
      platform.servers.set(ORIGIN, failingFrom(1));
      expect(await platform.run("export", "out", "--format", format)).toBe(1);
      // The second batch of values: there are items in the file, and no page is complete.
      let batches = 0;
      platform.servers.set(ORIGIN, async (request) => {
        if (request.target.startsWith("/v1/batch/") && ++batches > 1)
          return Response.json({ code: "bug" }, { status: 500 });
        return await real(request);
      });
      expect(await platform.run("export", "out", "--format", format)).toBe(1);
      expect(platform.stored.get("out")?.length).toBeGreaterThan(100);
      platform.servers.set(ORIGIN, real);
      expect(await platform.run("export", "out", "--format", format)).toBe(0);
      expect(platform.stored.get("out")).toEqual(platform.stored.get("whole"));
    },
  );

  test("with no server there is no file, and the same command succeeds later", async () => {
    platform.servers.clear();
    expect(await platform.run("export", "--format", "wrangler", "out")).toBe(3);
    expect([...platform.stored.keys()]).toEqual([]);
    platform.servers.set(ORIGIN, real);
    expect(await platform.run("export", "--format", "wrangler", "out")).toBe(0);
  });

  test("a file that is there already is not overwritten", async () => {
    await fill(1);
    platform.stored.set("out", new Uint8Array([1]));
    expect(await platform.run("export", "out")).toBe(2);
    expect(platform.stored.get("out")).toEqual(new Uint8Array([1]));
  });

  test("an export is not resumed with other options or at another cluster", async () => {
    await fill(1100);
    platform.servers.set(ORIGIN, failingFrom(2));
    await platform.run("export", "out");
    const unfinished = platform.stored.get("out");
    platform.servers.set(ORIGIN, real);
    expect(await platform.run("export", "out", "--prefix", "x:")).toBe(2);
    expect(platform.errText()).toContain("without --prefix");
    // One file would hold values that were chosen in two ways.
    expect(await platform.run("export", "out", "--conflict", "latest")).toBe(2);
    expect(platform.errText()).toContain("--conflict majority");
    expect(await platform.run("export", "out", "--consistency", "one")).toBe(2);
    expect(platform.errText()).toContain("without --consistency");
    if (world.layout !== undefined)
      world.layout = { ...world.layout, clusterId: parseClusterId("d".repeat(32)) };
    expect(await platform.run("export", "out")).toBe(2);
    expect(platform.errText()).toContain(`of the cluster ${"c".repeat(32)}, not ${"d".repeat(32)}`);
    expect(platform.stored.get("out")).toEqual(unfinished);
  });

  test("a key that is deleted between the list and the get is left out", async () => {
    await fill(3);
    platform.servers.set(ORIGIN, async (request) => {
      if (request.target.startsWith("/v1/batch/"))
        await world.call("DELETE", "/v1/kv/default/k00001");
      return await real(request);
    });
    expect(await platform.run("export")).toBe(0);
    expect(platform.outText().match(/"k\d+"/g)).toEqual(['"k00000"', '"k00002"']);
  });

  test("concurrent values are decided by the conflict policy, not refused", async () => {
    await put("k", "mine");
    const settings = world.settings;
    settings.clear();
    let asked = "";
    platform.servers.set(ORIGIN, async (request) => {
      if (request.target.startsWith("/v1/batch/")) asked = request.target;
      return await real(request);
    });
    await platform.run("export");
    expect(asked).toContain("conflict=majority");
  });

  // Regression: it gave up within a second regardless of --retry-seconds, and piped output was lost.
  test.each(["/v1/keys/", "/v1/batch/"])(
    "a node that restarts is waited for (%s)",
    async (path) => {
      await fill(1100);
      let refusals = 40;
      let asked = 0;
      platform.servers.set(ORIGIN, async (request) => {
        if (request.target.startsWith(path) && ++asked > 1 && refusals-- > 0)
          throw connectionRefused(request.url);
        return await real(request);
      });
      expect(await platform.run("export")).toBe(0);
      expect(platform.outText().match(/"k\d+"/g)).toHaveLength(1100);
    },
  );

  test("values that stay unreadable end the export with 3, without a gap in the file", async () => {
    await fill(2);
    platform.servers.set(ORIGIN, async (request) =>
      request.target.startsWith("/v1/batch/")
        ? Response.json({
            results: [
              { status: 503, error: { detail: "too few" } },
              { status: 200, value: "" },
            ],
          })
        : await real(request),
    );
    expect(await platform.run("export", "--retry-seconds", "2")).toBe(3);
    expect(platform.errText()).toContain('such as "k00000": too few');
    expect(platform.outText()).toBe("");
  });
});
