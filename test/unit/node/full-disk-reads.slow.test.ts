/**
 * A node with a full disk keeps serving gets and lists and forwards puts, even if the cluster's settings change
 * (docs/reference/faults.md#on-a-full-disk).
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { systemClock } from "../../../runtimes/system/system-clock.ts";
import { systemCrypto } from "../../../runtimes/system/system-crypto.ts";
import { createSystemRandom } from "../../../runtimes/system/system-random.ts";
import { parseNodeId } from "../../../src/core/base/ids.ts";
import { TransportError } from "../../../src/env/transport.ts";
import { createNode, type GyreNode } from "../../../src/node.ts";
import { SimDisk } from "../../simulation/sim-disk.ts";
import { SimValueFiles } from "../../simulation/sim-value-files.ts";
import { createTestHasher } from "../../support/hasher.ts";

const hasher = await createTestHasher();
const COPIES = 3;
const NODES = 4;
const FULL = 2;
const KEYS = Array.from({ length: 16 }, (_, i) => `k${i}`);

function ignore(): void {
  // Logs are discarded.
}

interface Running {
  readonly node: GyreNode;
  readonly disk: SimDisk;
}

const nodes: Running[] = [];
/** Indexes of the nodes that the transport cannot reach. */
const unreachable = new Set<number>();

function start(index: number): void {
  const disk = new SimDisk();
  const node = createNode({
    runtime: "a test",
    config: {
      region: "eu",
      zone: "z1",
      weight: 1,
      role: "storage",
      url: `http://127.0.0.1:${7070 + index}`,
      peerUrl: `http://peer-${index}`,
      join: index === 0 ? [] : ["http://peer-0"],
      bootstrapExpect: NODES,
      partitions: 16,
      copies: COPIES,
      secrets: [new Uint8Array(32).fill(7)],
      cacheBytes: 1 << 20,
      durability: "power",
      corsOrigins: [],
      requestTimeoutMs: 2_000,
      gossipIntervalMs: 100,
      open: false,
      loopbackOnly: true,
    },
    env: {
      clock: systemClock,
      random: createSystemRandom(),
      crypto: systemCrypto,
      hasher,
      logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
      transport: {
        call: ({ url, path, auth, body }) => {
          const index = Number(url.at(-1));
          const to = unreachable.has(index) ? undefined : nodes[index];
          if (to !== undefined) return to.node.peer({ path, auth, body: body.slice() });
          return Promise.reject(new TransportError("not there", { sent: false }));
        },
      },
      failStop: (reason) => {
        throw new Error(reason);
      },
    },
    data: {
      nodeId: parseNodeId(String(index + 1).repeat(32)),
      clusterId: undefined,
      setClusterId: ignore,
      disk: disk.open(),
      values: new SimValueFiles().open(),
      incarnation: 1,
      forgotten: false,
      close: ignore,
    },
  });
  nodes.push({ node, disk });
  node.start();
}

async function request(index: number, path: string, init: RequestInit = {}): Promise<Response> {
  const { node } = nodes[index] as Running;
  return node.fetch(new Request(`http://127.0.0.1:${7070 + index}${path}`, init));
}

async function until(index: number, path: string, init: RequestInit, status: number) {
  for (let attempt = 0; attempt < 100; attempt++) {
    if ((await request(index, path, init)).status === status) return;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  throw new Error(`${path} never was ${status}`);
}

function path(key: string): string {
  return `/v1/kv/default/${key}`;
}

async function putAll(index: number, keys: readonly string[]): Promise<Set<number>> {
  const responses = keys.map((key) => request(index, path(key), { method: "PUT", body: "v" }));
  return new Set((await Promise.all(responses)).map(({ status }) => status));
}

beforeAll(async () => {
  for (let index = 0; index < NODES; index++) start(index);
  await until(0, path("first"), { method: "PUT", body: "v" }, 204);
  expect(await putAll(0, KEYS)).toEqual(new Set([204]));
  // The disk fills up before the node has even announced its start.
  (nodes[FULL] as Running).disk.full = true;
  await until(FULL, path("first"), {}, 200);
  await until(0, "/v1/namespaces/shop", { method: "PUT", body: "{}" }, 201);
});

afterAll(async () => {
  for (const { node } of nodes) await node.stop();
});

describe("a node with a full disk, after a namespace was created elsewhere", () => {
  test("serves gets and lists", async () => {
    for (const key of KEYS) expect((await request(FULL, path(key))).status).toBe(200);
    expect((await request(FULL, "/v1/keys/default")).status).toBe(200);
  });

  test("responds to other nodes, which may need it for their quorum", async () => {
    unreachable.add(1);
    await until(0, "/v1/keys/default", {}, 200);
    for (const key of KEYS) expect((await request(0, path(key))).status).toBe(200);
    unreachable.delete(1);
  });

  // Regression: the response was 404, as if the key and the namespace were gone.
  test("responds 503 for a namespace that it has no space to store", async () => {
    expect((await request(0, "/v1/kv/shop/k", { method: "PUT", body: "v" })).status).toBe(204);
    const response = await request(FULL, "/v1/kv/shop/k");
    expect([response.status, await response.json()]).toMatchObject([503, { code: "not_ready" }]);
    expect((await request(0, "/v1/kv/nothing/k")).status).toBe(404);
  });

  test("forwards puts for keys that it does not own", async () => {
    const statuses = await putAll(FULL, KEYS);
    expect(statuses).toContain(204);
    expect(statuses).not.toContain(503);
  });
});
