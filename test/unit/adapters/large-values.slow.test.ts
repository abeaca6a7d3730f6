import { describe, expect, spyOn } from "bun:test";
import { textIn } from "../../../src/adapters/better-auth/sessions.ts";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { AtomicKeyspace } from "../../../src/adapters/keyspace/atomic-keyspace.ts";
import { CHUNKED_BYTES_MAX } from "../../../src/adapters/keyspace/chunks.ts";
import type { ClientCluster, WatchedClient } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";
import { withCluster } from "./cluster.ts";
import { sessionsOf } from "./hosts.ts";

const claim = withCluster();
/** Two chunks, with a character that is cut between them. */
const large = (letter: string) => letter + "😀".repeat(17_000);
const entry = (value: string, ttlMs?: number, key = "k") => ({ key, value, ttlMs });
const TOO_LARGE = "x".repeat(CHUNKED_BYTES_MAX + 1);

/** The adapter of one process. */
function open(cluster: ClientCluster, prefix: string) {
  const client = cluster.client(0, { endpoints: "http://node:1", retries: 0 });
  const keys = new AtomicKeyspace(
    { client },
    { entryPoint: "test", defaultPrefix: prefix, contents: "tests" },
  );
  const listed = async () => (await cluster.client().listPage({ prefix })).keys;
  /** For each stored name, the whole minutes that it has left. */
  const minutesLeft = async () =>
    (await listed())
      .map(({ expiration = Number.POSITIVE_INFINITY }) =>
        Math.round((expiration - cluster.nodes.clock.wallMs() / 1000) / 60),
      )
      .sort((a, b) => a - b);
  return { client, keys, listed, minutesLeft };
}

/** Runs `act` before the client's next request that matches, which is not delivered if `act` rejects. */
function interject(client: WatchedClient, request: RegExp, act: () => Promise<unknown>): void {
  const { intercept } = client;
  client.intercept = async ({ method, target }, deliver) => {
    if (request.test(`${method} ${target}`)) {
      client.intercept = intercept;
      await act();
    }
    return await deliver();
  };
}

const crash = () => Promise.reject(new TypeError("down"));

describe("a value in an atomic namespace", () => {
  claim("is stored as it is up to 64 KiB, and in the documented format above", async (cluster) => {
    const { client, keys, listed } = open(cluster, "format:");
    await keys.set(entry("x".repeat(65_536)));
    expect(await listed()).toEqual([{ name: "format:k", size: 65_536 }]);
    await keys.set(entry(`${"x".repeat(65_535)}yz`));
    const [head, ...chunks] = await listed();
    const id = chunks[0]?.name.slice(-64, -8);
    const metadata = { "gyre-chunk-of": "" };
    expect([head, ...chunks]).toEqual([
      { name: "format:k", size: 0, metadata: { "gyre-chunks-v1": { id, bytes: 65_537 } } },
      { name: `format:k#sha256:${id}00000000`, size: 65_536, metadata },
      { name: `format:k#sha256:${id}00000001`, size: 3, metadata },
    ]);
    expect(await client.getText(`format:k#sha256:${id}00000001`)).toBe("\nyz");
  });

  claim("may be large in bulk calls, under any key", async (cluster) => {
    const { keys, listed } = open(cluster, "bulk:");
    const names = ["a", "a#", "b".repeat(500), "c".repeat(600), "\ud800"];
    await keys.setMany([
      entry(large("old"), 60_000, "a"),
      ...names.map((key) => entry(large(key.slice(1)), 60_000, key)),
    ]);
    await keys.clear("a#");
    expect(new Map(await Array.fromAsync(keys.entries()))).toEqual(
      new Map(names.filter((key) => key !== "a#").map((key) => [key, large(key.slice(1))])),
    );
    expect(await listed()).toHaveLength(4 * 3);
    await keys.clear();
    expect(await listed()).toEqual([]);
  });
});

describe("a large value", () => {
  claim("is read whole while it is replaced or deleted", async (cluster) => {
    const [reader, writer] = [open(cluster, "race:"), open(cluster, "race:")];
    await writer.keys.set(entry(large("a")));
    interject(reader.client, /batch/, () => writer.keys.set(entry(large("b"))));
    expect(await reader.keys.getText("k")).toBe(large("a"));
    interject(reader.client, /batch/, () =>
      writer.keys.delete("k").then(() => writer.keys.set(entry(large("c")))),
    );
    expect(await reader.keys.getText("k")).toBe(large("c"));
    interject(reader.client, /batch/, () => writer.keys.delete("k"));
    expect(await reader.keys.getText("k")).toBeUndefined();
  });

  claim("is missing once it has lost a chunk, and can be written again", async (cluster) => {
    const { client, keys, listed } = open(cluster, "lost:");
    await keys.set(entry(large("a")));
    await client.delete((await listed())[2]?.name ?? "");
    expect(await keys.getText("k")).toBeUndefined();
    await keys.update("k", () => entry("new"));
    expect(await keys.getText("k")).toBe("new");
  });

  claim("leaves the chunks of concurrent and earlier writes a minute", async (cluster) => {
    const { keys, minutesLeft } = open(cluster, "writers:");
    await Promise.all(
      ["a", "b", "c"].map((letter) =>
        open(cluster, "writers:").keys.set(entry(large(letter), 600_000)),
      ),
    );
    expect(await minutesLeft()).toEqual([1, 1, 1, 1, 10, 11, 11]);
    expect(["a", "b", "c"].map(large)).toContain((await keys.getText("k")) ?? "");
    await keys.set(entry("small", 600_000));
    expect(await minutesLeft()).toEqual([10]);
  });

  claim("keeps the chunks of only three earlier writes, whoever made them", async (cluster) => {
    const { client, keys, listed, minutesLeft } = open(cluster, "often:");
    const save = async (letters: string) => {
      for (const letter of letters)
        await open(cluster, "often:").keys.set(entry(large(letter), 600_000));
    };
    await save("ab");
    interject(client, /batch/, () => save("cde"));
    expect(await keys.getText("k")).toBe(large("b"));
    interject(client, /batch/, () => save("fghi"));
    expect(await keys.getText("k")).toBe(large("i"));
    expect(await minutesLeft()).toEqual([1, 1, 1, 1, 1, 1, 10, 11, 11]);
    const write = { id: expect.any(String), bytes: 68_001 };
    expect((await listed())[0]?.metadata).toEqual({
      "gyre-chunks-v1": write,
      "gyre-chunks-replaced": [write, write, write],
    });
    await keys.delete("k");
    expect(await listed()).toEqual([]);
  });

  claim(
    "retires its own chunks if it is replaced by a writer that did not look",
    async (cluster) => {
      const { client, keys, minutesLeft } = open(cluster, "crowd:");
      const other = cluster.client();
      client.intercept = async ({ method }, deliver) => {
        if (method === "PUT") await other.put("crowd:k", "before");
        const response = await deliver();
        if (method === "PUT") await other.put("crowd:k", "after", { ttl: 600 });
        return response;
      };
      await keys.set(entry(large("a"), 600_000));
      expect(await minutesLeft()).toEqual([1, 1, 10]);
    },
  );

  claim("goes to one taker, even if it is overwritten meanwhile", async (cluster) => {
    const [taker, other] = [open(cluster, "take:"), open(cluster, "take:")];
    await other.keys.set(entry(large("a")));
    interject(taker.client, /batch/, async () => {
      await other.keys.set(entry("next"));
      expect(textIn(await other.keys.take("k"))).toBe("next");
    });
    expect(textIn(await taker.keys.take("k"))).toBe(large("a"));
    expect(await taker.listed()).toEqual([]);
  });

  claim("does not replace a key that is deleted during the write", async (cluster) => {
    const { client, keys, listed } = open(cluster, "replace:");
    await keys.set(entry("small"));
    const replace = (value: string) => keys.update("k", (stored) => stored && entry(value));
    await replace(large("a"));
    expect(await keys.getText("k")).toBe(large("a"));
    interject(client, /^PUT/, () => open(cluster, "replace:").keys.delete("k"));
    await replace(large("b"));
    expect(await listed()).toEqual([]);
  });

  claim("is touched with its chunks, also by a process that knew it as small", async (cluster) => {
    const [one, other] = [open(cluster, "touch:"), open(cluster, "touch:")];
    await one.keys.set(entry("small"));
    const small = await one.keys.snapshot("k");
    await other.keys.set(entry(large("a"), 60_000));
    await one.keys.update("k", () => ({ ttlMs: 600_000 }), small);
    expect(await one.minutesLeft()).toEqual([10, 11, 11]);
    const known = await one.keys.snapshot("k");
    interject(one.client, /batch/, () => other.keys.update("k", () => ({ ttlMs: 3_600_000 })));
    await one.keys.update("k", () => ({ ttlMs: 120_000 }), known);
    expect(await one.minutesLeft()).toEqual([60, 61, 61]);
  });

  claim(
    "keeps its old content if its writer crashes, whose chunks are swept after a day",
    async (cluster) => {
      const { client, keys, listed } = open(cluster, "crash:");
      const key = "k".repeat(600);
      await keys.set(entry(large("a"), undefined, key));
      const sweeps = [
        () => Array.fromAsync(keys.keys()),
        () => keys.set(entry(large("c"), undefined, "other")),
      ];
      for (const [index, sweep] of sweeps.entries()) {
        interject(client, /^PUT/, crash);
        await reasonOf(keys.set(entry(large("b"), undefined, key)));
        await Array.fromAsync(keys.keys());
        expect(await listed()).toHaveLength(5);
        const now = Date.now();
        const clock = spyOn(Date, "now").mockReturnValue(now + 25 * 3_600_000);
        await sweep().finally(() => clock.mockRestore());
        expect(await listed()).toHaveLength(3 + 3 * index);
        expect(await keys.getText(key)).toBe(large("a"));
      }
    },
  );
});

describe("the sweep", () => {
  claim("passes dead keys over several writes, and drops an expired cursor", async (cluster) => {
    const { client, keys } = open(cluster, "dead:");
    const asked: number[] = [];
    client.intercept = async ({ target }, deliver) => {
      if (!target.includes("/keys/")) return await deliver();
      const page = Number(/cursor=(\d+)/.exec(target)?.[1] ?? 0);
      asked.push(page);
      if (asked.length === 9) return Response.json({ code: "invalid_cursor" }, { status: 422 });
      return Response.json({ keys: [], complete: page === 9, cursor: `${page + 1}` });
    };
    const writes: string[] = [];
    for (const letter of "abcd") {
      const before = asked.length;
      await keys.set(entry(large(letter)));
      writes.push(asked.slice(before).join(""));
    }
    expect(writes).toEqual(["01234567", "8", "01234567", "89"]);
  });
});

describe("a failed write", () => {
  claim("ends a session of better-auth, but keeps its other values", async (cluster) => {
    const client = cluster.client(0, { endpoints: "http://node:1", retries: 0 });
    const storage = createSecondaryStorage({ client });
    const sessionOf = (image: string) => JSON.stringify({ session: {}, user: { image } });
    const values = {
      session: sessionOf(""),
      "active-sessions-1": JSON.stringify([{ token: "session", expiresAt: Date.now() + 600_000 }]),
      "revoked-sessions-before-1": "1700000000000",
      "api-key:1": '{"id":"1"}',
      text: "no JSON",
    };
    for (const [key, value] of Object.entries(values)) {
      await client.put(`auth:${key}`, "old");
      interject(client, /^PUT/, crash);
      await reasonOf(storage.set(key, value, 60));
      expect([key, await storage.get(key)]).toEqual([key, key === "session" ? null : "old"]);
    }
    await storage.set("refused", sessionOf(""), 60);
    const grown = JSON.stringify({ session: { TOO_LARGE }, user: {} });
    const refusal = await reasonOf(storage.set("refused", grown, 60));
    expect(refusal).toBeInstanceOf(RangeError);
    expect(await storage.get("refused")).toBeNull();
  });

  claim("ends a session of express-session that has become too large", async (cluster) => {
    const { get, set } = sessionsOf({ client: cluster.client() });
    await set("id", { cookie: {} });
    expect(await reasonOf(set("id", Object.assign({ cookie: {} }, { TOO_LARGE })))).toBeInstanceOf(
      RangeError,
    );
    expect(await get("id")).toBeNull();
  });
});
