/** Sessions that have evicted entries, on whole nodes in virtual time. */
import { describe, expect, test } from "bun:test";
import { SESSION_ENTRIES_MAX } from "../../../../src/core/base/limits.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const THREE = ["eu", "us", "ap"];
const SIX = [...THREE, ...THREE];
const ONE = "consistency=one";
const ROUND_TRIP_MS = 20;
/** Enough for a node that is cut off to be believed down. */
const DETECTION_MS = 10_000;
/** Enough for peers to try a node again that has refused their connections. */
const RECONNECT_MS = 2_000;

interface Item {
  readonly status: number;
  readonly error?: { readonly code: string };
}

function keysOf(prefix: string, count = SESSION_ENTRIES_MAX + 20): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}:${i}`);
}

class Client {
  readonly #cluster: DistantCluster;
  #token = "new";

  constructor(cluster: DistantCluster) {
    this.#cluster = cluster;
  }

  async send(at: number, target: string, init: RequestInit = {}): Promise<Response> {
    const headers = { ...init.headers, "gyre-session": this.#token };
    const sent = this.#cluster.live.fetch(target, { ...init, headers }, at);
    const response = await this.#cluster.settle(sent);
    this.#token = response.headers.get("gyre-session") ?? this.#token;
    return response;
  }

  /** The distinct outcomes of one batch, each a status or an error code. */
  async batch(at: number, op: string, keys: readonly string[], query = ""): Promise<string[]> {
    const ops = keys.map((key) => ({ op, key, ...(op === "put" && { value: "eA==" }) }));
    const response = await this.send(at, `/v1/batch/default?${query}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ ops }),
    });
    const { results } = (await this.#cluster.settle(response.json())) as { results: Item[] };
    return [...new Set(results.map(({ status, error }) => error?.code ?? String(status)))].sort();
  }
}

/** Without anti-entropy, so that a replica which has missed a write stays behind. */
async function start(regions: readonly string[], sessionEntriesMax = SESSION_ENTRIES_MAX) {
  const config = { antiEntropyIntervalMs: 3_600_000, sessionEntriesMax };
  const cluster = await DistantCluster.start(regions, ROUND_TRIP_MS, config);
  const { away } = cluster.live;
  const heal = (): Promise<void> => {
    away.clear();
    return cluster.pass(RECONNECT_MS);
  };
  return { cluster, away, heal, client: new Client(cluster) };
}

describe("a session with more writes at consistency=one than entries", () => {
  // It read 404 for the first keys of its batch.
  test("gets 503 for each key while its only copy is out of reach, and then its value", async () => {
    const { away, heal, client } = await start(THREE);
    const keys = keysOf("order");
    away.add(0);
    expect(await client.batch(0, "put", keys, ONE)).toEqual(["204"]);
    expect(await client.batch(1, "get", keys, ONE)).toEqual(["session_not_reached"]);
    expect(await client.batch(1, "get", keys)).toEqual(["session_not_reached"]);
    expect((await client.send(1, "/v1/kv/default/order:0?stale=60")).status).toBe(503);
    expect((await client.send(1, "/v1/kv/default/untouched")).status).toBe(404);
    await heal();
    expect(await client.batch(1, "get", keys, ONE)).toEqual(["200"]);
  });

  test("finds the writes that only a fallback holds", async () => {
    const { cluster, away, heal, client } = await start(SIX, 2);
    const keys = keysOf("order", 16);
    away.add(0);
    expect(await client.batch(0, "put", keys, ONE)).toEqual(["204"]);
    expect(await client.batch(1, "get", keys, ONE)).toEqual(["session_not_reached"]);
    await heal();
    await cluster.pass(DETECTION_MS);
    expect(await client.batch(1, "get", keys, ONE)).toEqual(["200"]);
  });

  test("evaluates conditions on its evicted writes, also where the put is forwarded", async () => {
    const { away, heal, client } = await start(SIX, 2);
    const keys = keysOf("order", 16);
    away.add(0);
    await client.batch(0, "put", keys, ONE);
    const createAll = async (): Promise<number[]> => {
      const statuses = new Set<number>();
      for (const key of keys) {
        const init = { method: "PUT", headers: { "if-none-match": "*" }, body: "again" };
        statuses.add((await client.send(1, `/v1/kv/default/${key}`, init)).status);
      }
      return [...statuses];
    };
    expect(await createAll()).toEqual([503]);
    await heal();
    expect(await createAll()).not.toContain(204);
  });

  test("lists no key whose delete it has evicted", async () => {
    const { cluster, away, heal, client } = await start(THREE);
    await new Client(cluster).batch(0, "put", ["gone"], "consistency=all");
    away.add(0);
    await client.batch(0, "delete", ["gone"], ONE);
    await client.batch(0, "put", keysOf("order"), ONE);
    const list = () => client.send(1, "/v1/keys/default?prefix=gone");
    expect((await list()).status).toBe(503);
    await heal();
    expect(await (await list()).json()).toMatchObject({ keys: [] });
  });
});

describe("a long session", () => {
  // The gets behind the list evicted the write.
  test.each(["one", "quorum"])(
    "reads its write at %s after a list with many values",
    async (level) => {
      const { cluster, away, heal, client } = await start(THREE);
      await new Client(cluster).batch(0, "put", keysOf("product"), "consistency=all");
      away.add(2);
      await client.batch(0, "put", ["cart"], `consistency=${level}`);
      const list = await client.send(0, "/v1/keys/default?prefix=product:&values=true");
      expect(await cluster.settle(list.json())).toMatchObject({ keys: { length: 80 } });
      await heal();
      expect(await client.batch(2, "get", ["cart"], ONE)).toEqual(["200"]);
    },
  );

  test("of quorum writes, and reads at consistency=one, needs only two nodes of three", async () => {
    const { cluster, away, heal, client } = await start(THREE);
    const [own, others] = [keysOf("order"), keysOf("product")];
    away.add(2);
    await new Client(cluster).batch(0, "put", others);
    expect(await client.batch(0, "put", own)).toEqual(["204"]);
    for (const key of others) await client.batch(0, "get", [key], ONE);
    await heal();
    away.add(0);
    expect(await client.batch(2, "get", [...own, ...others], ONE)).toEqual(["200"]);
    expect(await client.batch(2, "get", [...own, ...others])).toEqual(["200"]);
    away.add(1);
    expect(await client.batch(2, "get", own.slice(0, 10), ONE)).toEqual(["session_not_reached"]);
  });

  test("never reads older values than those of its evicted reads", async () => {
    const { cluster, away, heal, client } = await start(THREE);
    const keys = keysOf("product");
    away.add(0);
    await new Client(cluster).batch(0, "put", keys, ONE);
    await heal();
    away.add(2);
    // Only the repair of these gets takes the values to a second node.
    expect(await client.batch(0, "get", keys, ONE)).toEqual(["200"]);
    await heal();
    away.add(0);
    expect(await client.batch(2, "get", keys, ONE)).toEqual(["200"]);
  });

  test("of sloppy quorum writes survives a dead node whose fallback is nearer than the other owners", async () => {
    const { cluster, away, client } = await start([...THREE, "eu", "eu"], 2);
    const keys = keysOf("order", 24);
    away.add(1);
    await cluster.pass(DETECTION_MS);
    expect(await client.batch(0, "put", keys)).toEqual(["204"]);
    expect(await client.batch(2, "get", keys)).toEqual(["200"]);
  });
});
