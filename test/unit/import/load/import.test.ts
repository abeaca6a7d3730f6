import { beforeEach, describe, expect, test } from "bun:test";
import {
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

interface Op {
  readonly op: string;
  readonly key: string;
  readonly value: string;
}

function write(path: string, text: string): void {
  platform.stored.set(path, new TextEncoder().encode(text));
}

function lines(count: number, value = "v"): string {
  return Array.from({ length: count }, (_, i) => `{"key":"k${i}","value":"${value}${i}"}\n`).join(
    "",
  );
}

function opsOf(body: Uint8Array | undefined): readonly Op[] {
  return (JSON.parse(new TextDecoder().decode(body)) as { ops: Op[] }).ops;
}

/** Fakes the status of puts per key. Without a status, the real server responds. */
function responding(statusOf: (key: string, attempt: number) => number | undefined): {
  attempts: Map<string, number>;
} {
  const attempts = new Map<string, number>();
  platform.servers.set(ORIGIN, async (request) => {
    if (!request.target.startsWith("/v1/batch/")) return await real(request);
    const ops = opsOf(request.body);
    if (ops.every(({ op }) => op === "get")) return await real(request);
    const failed = new Map<string, number>();
    for (const { key } of ops) {
      const attempt = (attempts.get(key) ?? 0) + 1;
      attempts.set(key, attempt);
      const status = statusOf(key, attempt);
      if (status !== undefined) failed.set(key, status);
    }
    const rest = ops.filter(({ key }) => !failed.has(key));
    const body = new TextEncoder().encode(JSON.stringify({ ops: rest }));
    const response = await real({
      ...request,
      body,
      headers: new Headers({ "content-type": "application/json" }),
    });
    const results = ((await response.json()) as { results: unknown[] }).results;
    const all = ops.map(({ key }) => {
      const status = failed.get(key);
      return status === undefined
        ? results.shift()
        : { status, error: { code: "made_up", detail: `no ${key}` } };
    });
    return Response.json({ results: all });
  });
  return { attempts };
}

async function storedValue(key: string): Promise<string> {
  return await (await world.call("GET", `/v1/kv/default/${key}`)).text();
}

describe("import", () => {
  test.each([
    ["csv", "key,value\na,1\nb,2,?\n", ",?"],
    ["json-map", '{"a":1,"b":2?}', "?"],
  ])("resumes a file of %s after its faulty item is fixed", async (format, text, fault) => {
    const command = ["import", "in", "--format", format, "--resume", "journal"];
    write("in", text);
    expect(await platform.run(...command)).toBe(1);
    write("in", text.replace(fault, ""));
    expect(await platform.run(...command, "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ format, imported: 1, resumed: 1 });
    expect(await storedValue("b")).toBe("2");
  });

  test("stores every item, counts them, and leaves no journal", async () => {
    write("in.ndjson", lines(250));
    expect(await platform.run("import", "in.ndjson", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({
      imported: 250,
      failed: 0,
      items: 250,
      format: "ndjson",
    });
    expect(world.store.puts.length).toBe(250);
    expect(await storedValue("k249")).toBe("v249");
    expect([...platform.stored.keys()]).toEqual(["in.ndjson"]);
  });

  test("takes wrangler's array with base64, metadata and expiry, from stdin", async () => {
    platform.stdinBytes = new TextEncoder().encode(
      '[{"key":"a","value":"AP8=","base64":true,"metadata":{"m":1},"expiration":1767225700},\n{"key":"b","value":"x"}]',
    );
    expect(await platform.run("import", "-")).toBe(0);
    const response = await world.call("GET", "/v1/kv/default/a");
    expect(new Uint8Array(await response.arrayBuffer())).toEqual(new Uint8Array([0, 255]));
    expect(response.headers.get("gyre-expires")).toBe("1767225700");
    expect(response.headers.get("gyre-metadata")).toBe(encodeURIComponent('{"m":1}'));
  });

  // Regression: an export omits the expiry of permanent keys, so after an import they expired with the default TTL.
  test("an item without an expiry never expires, whatever the namespace's default", async () => {
    const settings = { body: JSON.stringify({ defaultTtlSeconds: 60 }) };
    expect((await world.call("PUT", "/v1/namespaces/default", settings)).status).toBe(200);
    write("in.ndjson", lines(1));
    expect(await platform.run("import", "in.ndjson")).toBe(0);
    const stored = await world.call("GET", "/v1/kv/default/k0");
    expect([stored.status, stored.headers.get("gyre-expires")]).toEqual([200, null]);
  });

  test("the summary has the checksum of the file", async () => {
    write("in.ndjson", '{"key":"a","value":"1"}\n');
    await platform.run("import", "in.ndjson", "--json");
    const sum = platform.sha256();
    sum.update(platform.stored.get("in.ndjson") ?? new Uint8Array());
    expect(JSON.parse(platform.outText())).toMatchObject({ sha256: sum.hex() });
  });

  test("a dry run reads everything, reports malformed lines by number, and stores nothing", async () => {
    write("in.ndjson", '{"key":"a","value":"1"}\n{"key":"b"}\n\nnonsense\n');
    expect(await platform.run("import", "in.ndjson", "--dry-run")).toBe(1);
    expect(platform.errText()).toContain('line 2: key "b": want either value');
    expect(platform.errText()).toContain("line 4: ");
    expect(platform.errText()).toContain("2 faulty, nothing stored (--dry-run)");
    expect(world.store.puts.length).toBe(0);
    expect([...platform.stored.keys()]).toEqual(["in.ndjson"]);
  });

  test("a dry run refuses what the store would refuse: keys, metadata, content types, times", async () => {
    const items = [
      { key: "k".repeat(600), value: "" },
      { key: "a", value: "", metadata: "m".repeat(2000) },
      { key: "b", value: "", content_type: "text/plain\nx: y" },
      { key: "c", value: "", expiration: 1_893_456_000_000 },
      { key: "d", value: "", expiration: 1_893_456_000 },
    ];
    write("in.ndjson", items.map((item) => `${JSON.stringify(item)}\n`).join(""));
    expect(await platform.run("import", "in.ndjson", "--dry-run")).toBe(1);
    expect(platform.errText().match(/^line \d: .*$/gm)).toEqual([
      `line 1: key "${"k".repeat(512)}...": The key is longer than 512 bytes of UTF-8`,
      'line 2: key "a": The metadata is longer than 1024 bytes of JSON',
      'line 3: key "b": The content type has characters not allowed in a header',
      'line 4: key "c": want expiration in seconds, and not after the year 9999: 1893456000000 looks like milliseconds',
    ]);
  });

  test("malformed items fail individually: the others are stored, and the exit code is 1", async () => {
    write("in.ndjson", '{"key":"a","value":"1"}\n{"key":7}\n{"key":"b","value":"2"}\n');
    expect(await platform.run("import", "in.ndjson")).toBe(1);
    expect(await storedValue("b")).toBe("2");
    expect(platform.errText()).toContain("2 imported, 1 failed");
  });

  // Such a file is usually a single line, so "line 1" alone would not help.
  test("a fault in an array names the item by number and key", async () => {
    const items = Array.from({ length: 200 }, (_, i) => ({
      key: `k${i}`,
      value: i === 136 ? 5 : "",
    }));
    write("in.json", JSON.stringify(items));
    expect(await platform.run("import", "in.json")).toBe(1);
    expect(platform.errText()).toContain(
      'item 137 (line 1): key "k136": want value to be a string',
    );
  });

  test("a rejected file leaves no journal, and the output mentions none", async () => {
    write("in.json", '[{"key":"a","value":5}]');
    expect(await platform.run("import", "in.json")).toBe(1);
    expect(platform.errText()).not.toContain("gyre-import");
    expect([...platform.stored.keys()]).toEqual(["in.json"]);
  });

  test("a broken array stores the items before the error and names the line", async () => {
    write("in.json", '[{"key":"a","value":"1"},\n oops]');
    expect(await platform.run("import", "in.json")).toBe(1);
    expect(platform.errText()).toContain("Cannot read line 2");
    expect(await storedValue("a")).toBe("1");
  });

  test("503 for an item is tried again, and only for that item", async () => {
    write("in.ndjson", lines(10));
    const { attempts } = responding((key, attempt) =>
      key === "k3" && attempt < 4 ? 503 : undefined,
    );
    expect(await platform.run("import", "in.ndjson")).toBe(0);
    expect([attempts.get("k3"), attempts.get("k4")]).toEqual([4, 1]);
    expect(await storedValue("k3")).toBe("v3");
  });

  test("retries end with their budget: the item is reported and the exit code is 1", async () => {
    write("in.ndjson", lines(3));
    const { attempts } = responding((key) => (key === "k1" ? 503 : undefined));
    expect(await platform.run("import", "in.ndjson", "--retry-seconds", "30")).toBe(1);
    expect(attempts.get("k1")).toBeGreaterThan(5);
    expect(platform.errText()).toContain('line 2: key "k1": no k1 (made_up)');
    expect(platform.errText()).toContain("in.ndjson.gyre-import");
  });

  test("a refusal of one item is final and is not tried again", async () => {
    write("in.ndjson", lines(3));
    const { attempts } = responding((key) => (key === "k1" ? 413 : undefined));
    expect(await platform.run("import", "in.ndjson")).toBe(1);
    expect(attempts.get("k1")).toBe(1);
  });

  test("an interrupted import resumes after the acknowledged items", async () => {
    write("in.ndjson", lines(100));
    responding((key) => (Number(key.slice(1)) >= 60 ? 503 : undefined));
    expect(
      await platform.run("import", "in.ndjson", "--batch-items", "7", "--retry-seconds", "0"),
    ).toBe(1);
    platform.servers.set(ORIGIN, real);
    world.store.puts.length = 0;
    expect(await platform.run("import", "in.ndjson", "--batch-items", "9")).toBe(0);
    expect(platform.errText()).toContain("after 60 items");
    expect(world.store.puts.length).toBe(40);
    expect([...platform.stored.keys()]).toEqual(["in.ndjson"]);
  });

  test("a journal cut in the middle of a line by a crash is still good", async () => {
    write("in.ndjson", lines(20));
    responding((key) => (key === "k19" ? 413 : undefined));
    await platform.run("import", "in.ndjson", "--batch-items", "5");
    const journal = platform.stored.get("in.ndjson.gyre-import") ?? new Uint8Array();
    platform.stored.set("in.ndjson.gyre-import", journal.slice(0, journal.length - 10));
    platform.servers.set(ORIGIN, real);
    world.store.puts.length = 0;
    expect(await platform.run("import", "in.ndjson")).toBe(0);
    expect(world.store.puts.map((put) => put.key.text)).toEqual([
      "k15",
      "k16",
      "k17",
      "k18",
      "k19",
    ]);
  });

  test("of two items with one key the later one wins, also when the earlier one fails at first", async () => {
    write(
      "in.ndjson",
      '{"key":"a","value":"old"}\n{"key":"b","value":"1"}\n{"key":"a","value":"new"}\n',
    );
    responding((key, attempt) => (key === "a" && attempt < 3 ? 503 : undefined));
    expect(await platform.run("import", "in.ndjson", "--allow-loss", "repeated-keys")).toBe(0);
    expect(await storedValue("a")).toBe("new");
  });

  test("failed items are not imported later over the newer one of their key", async () => {
    const values = ["oldest", "old", "new"].map((value) => `{"key":"a","value":"${value}"}\n`);
    write("in.ndjson", `${values.join("")}{"key":"b","value":"1"}\n`);
    responding((key, attempt) => ((key === "a" && attempt < 3) || key === "b" ? 413 : undefined));
    expect(await platform.run("import", "in.ndjson")).toBe(1);
    expect(await storedValue("a")).toBe("new");
    platform.servers.set(ORIGIN, real);
    expect(await platform.run("import", "in.ndjson", "--allow-loss", "repeated-keys")).toBe(0);
    expect(await storedValue("a")).toBe("new");
  });

  test("expired items are counted, not stored", async () => {
    write("in.ndjson", '{"key":"a","value":"1","expiration":1000}\n{"key":"b","value":"2"}\n');
    expect(await platform.run("import", "in.ndjson", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ imported: 1, expired: 1 });
  });

  test("items that expire during retries count as expired, not as failed", async () => {
    // The platform's clock begins a second before.
    write(
      "in.ndjson",
      '{"key":"a","value":"1","expiration":1767225601}\n{"key":"b","value":"2"}\n',
    );
    const refusal = (attempt: number): number => (attempt < 6 ? 503 : 400);
    responding((key, attempt) => (key === "a" ? refusal(attempt) : undefined));
    expect(await platform.run("import", "in.ndjson", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ imported: 1, expired: 1, failed: 0 });
  });

  test("no more batches are in flight than allowed", async () => {
    write("in.ndjson", lines(100));
    let now = 0;
    let most = 0;
    platform.servers.set(ORIGIN, async (request) => {
      now += 1;
      most = Math.max(most, now);
      await new Promise((resolve) => setImmediate(resolve));
      now -= 1;
      return await real(request);
    });
    await platform.run("import", "in.ndjson", "--batch-items", "5", "--concurrency", "3");
    expect(most).toBe(3);
  });

  test("SIGINT finishes the batches in flight and keeps the journal for a resume", async () => {
    write("in.ndjson", lines(100));
    platform.servers.set(ORIGIN, async (request) => {
      if (!request.target.startsWith("/v1/batch/")) return await real(request);
      for (const act of platform.stopListeners) act("SIGINT");
      platform.servers.set(ORIGIN, real);
      return await real(request);
    });
    expect(
      await platform.run("import", "in.ndjson", "--batch-items", "10", "--concurrency", "1"),
    ).toBe(1);
    const done = world.store.puts.length;
    expect(done).toBeGreaterThan(0);
    expect(done).toBeLessThan(100);
    expect(platform.stopListeners.size).toBe(0);
    expect(await platform.run("import", "in.ndjson")).toBe(0);
    expect(world.store.puts.length).toBe(100);
  });

  test("SIGINT ends a dry run at once, not at the end of a large file", async () => {
    const { openRead } = platform.files;
    write("in.ndjson", lines(1000));
    platform.files.openRead = async (path) => {
      // Once the import listens, before it has read anything.
      setImmediate(() => {
        for (const act of platform.stopListeners) act("SIGINT");
      });
      const { sizeBytes, stream } = await openRead(path);
      const slow = new TransformStream<Uint8Array, Uint8Array>({
        transform: async (chunk, controller) => {
          await new Promise((resolve) => setImmediate(resolve));
          controller.enqueue(chunk);
        },
      });
      return { sizeBytes, stream: stream.pipeThrough(slow) };
    };
    expect(await platform.run("import", "in.ndjson", "--dry-run", "--json")).toBe(1);
    expect((JSON.parse(platform.outText()) as { items: number }).items).toBeLessThan(500);
  });

  test("a namespace that does not exist ends the import with the server's reason", async () => {
    write("in.ndjson", lines(5));
    expect(await platform.run("import", "in.ndjson", "-n", "nope")).toBe(1);
    expect(platform.errText()).toContain("namespace_not_found");
  });

  test("no server from the start: exit code 3 after the retry budget", async () => {
    write("in.ndjson", lines(2));
    platform.servers.clear();
    expect(await platform.run("import", "in.ndjson", "--retry-seconds", "1")).toBe(3);
    expect(platform.errText()).toContain("for 1 s");
    expect(platform.errText()).toContain("--url");
  });

  test("a server that disappears: exit code 1, with every item reported as not acknowledged", async () => {
    write("in.ndjson", lines(2));
    platform.servers.set(ORIGIN, async (request) => {
      if (request.target.startsWith("/v1/batch/")) throw new TypeError("fetch failed");
      return await real(request);
    });
    expect(await platform.run("import", "in.ndjson", "--retry-seconds", "1")).toBe(1);
    expect(platform.errText()).toContain('key "k0": Cannot reach');
  });

  test("a server that is still starting is waited for", async () => {
    write("in.ndjson", lines(2));
    let calls = 0;
    platform.servers.set(ORIGIN, async (request) =>
      ++calls < 6 ? Response.json({ code: "not_formed" }, { status: 503 }) : await real(request),
    );
    expect(await platform.run("import", "in.ndjson")).toBe(0);
    expect(await storedValue("k1")).toBe("v1");
  });

  test("a value above the limit is a fault of its line; the others of its batch are stored", async () => {
    const large = `{"key":"large","value":"${"x".repeat(50 * 1024 * 1024)}"}\n`;
    platform.files.openRead = () => {
      const parts = ['{"key":"a","value":"1"}\n', large, '{"key":"b","value":"2"}\n'];
      return Promise.resolve({ sizeBytes: 0, stream: new Blob(parts).stream() });
    };
    expect(await platform.run("import", "in.ndjson")).toBe(1);
    expect(platform.errText()).toContain(
      'line 2: key "large": The value has 52428800 bytes, want at most',
    );
    expect([await storedValue("a"), await storedValue("b")]).toEqual(["1", "2"]);
  });

  test("a thousand faults are not a thousand lines", async () => {
    write("in.ndjson", "{x}\n".repeat(1000));
    expect(await platform.run("import", "in.ndjson")).toBe(1);
    expect(platform.errText()).toContain("... and 980 more");
  });
});

describe("the last advice of an import that failed", () => {
  test.each([
    ["a malformed line", `${lines(2)}{\n`],
    ["a syntax error in an array", '[{"key":"a","value":"v"},{"key":"b","value":"v"} oops'],
  ])("is to correct %s first", async (_, text) => {
    write("in", text);
    expect(await platform.run("import", "in")).toBe(1);
    expect(platform.errText()).toContain("First correct or remove the malformed items above, then");
  });

  test("is to correct a malformed item first, also without a journal", async () => {
    platform.stdinBytes = new TextEncoder().encode(`${lines(2)}{\n`);
    expect(await platform.run("import", "-")).toBe(1);
    expect(platform.errText()).toContain("malformed items above, then run the import again");
  });

  test("is to correct an item that the cluster refuses first", async () => {
    await platform.run("namespace", "create", "small", "--value-bytes-max", "8");
    write("in", `${lines(2)}{"key":"long","value":"more than eight bytes"}\n`);
    expect(await platform.run("import", "in", "-n", "small")).toBe(1);
    expect(platform.errText()).toContain("First correct the items above, or the setting");
  });

  test("is only to resume if an item was not acknowledged", async () => {
    write("in", lines(2));
    world.store.failures.push({ status: "overloaded" });
    expect(await platform.run("import", "in", "--retry-seconds", "0")).toBe(1);
    expect(platform.errText()).toContain("in.gyre-import: run the same command to resume");
    expect(platform.errText()).not.toContain("correct");
  });
});
