import { describe, expect, test } from "bun:test";
import { systemClock } from "../../../runtimes/system/system-clock.ts";
import { systemCrypto } from "../../../runtimes/system/system-crypto.ts";
import { createSystemRandom } from "../../../runtimes/system/system-random.ts";
import type { NodeConfig } from "../../../src/config/node-config.ts";
import { parseNodeId } from "../../../src/core/base/ids.ts";
import type { Clock } from "../../../src/env/clock.ts";
import { TransportError } from "../../../src/env/transport.ts";
import { createNode, type GyreNode } from "../../../src/node.ts";
import { SimDisk } from "../../simulation/sim-disk.ts";
import type { SyncTime } from "../../simulation/sim-log.ts";
import { SimValueFiles } from "../../simulation/sim-value-files.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

const hasher = await createTestHasher();

function ignore(): void {
  // Logs are discarded.
}

/** A single-node cluster in this process, on an in-memory disk. */
function soleNode(
  clock: Clock = systemClock,
  syncTime?: SyncTime,
  changes: Partial<NodeConfig> = {},
): GyreNode {
  return createNode({
    runtime: "a test",
    config: {
      region: "eu",
      zone: "z1",
      weight: 1,
      role: "storage",
      url: "http://127.0.0.1:7070",
      peerUrl: "http://127.0.0.1:7071",
      join: [],
      bootstrapExpect: 1,
      partitions: 16,
      copies: 3,
      secrets: [new Uint8Array(32).fill(7)],
      cacheBytes: 1 << 20,
      durability: "power",
      corsOrigins: [],
      requestTimeoutMs: 5_000,
      gossipIntervalMs: 500,
      open: false,
      loopbackOnly: true,
      ...changes,
    },
    env: {
      clock,
      random: createSystemRandom(),
      crypto: systemCrypto,
      hasher,
      logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
      transport: {
        call: () => Promise.reject(new TransportError("no peers here", { sent: false })),
      },
      failStop: (reason) => {
        throw new Error(reason);
      },
    },
    data: {
      nodeId: parseNodeId("1".repeat(32)),
      clusterId: undefined,
      setClusterId: ignore,
      disk: new SimDisk().open(syncTime),
      values: new SimValueFiles().open(),
      incarnation: 1,
      forgotten: false,
      close: ignore,
    },
  });
}

async function readMetrics(node: GyreNode): Promise<Map<string, number>> {
  const response = await node.fetch(new Request("http://127.0.0.1:7070/metrics"));
  const lines = (await response.text()).split("\n").filter((line) => /^gyre_\w+ /.test(line));
  return new Map(lines.map((line) => line.split(" ")).map(([name = "", at]) => [name, Number(at)]));
}

describe("createNode", () => {
  test("a single node forms a cluster, serves a put and a get, and counts them", async () => {
    const node = soleNode();
    node.start();
    try {
      const url = "http://127.0.0.1:7070/v1/kv/default/k";
      const before = await readMetrics(node);
      expect((await node.fetch(new Request(url, { method: "PUT", body: "v" }))).status).toBe(204);
      expect(await (await node.fetch(new Request(url))).text()).toBe("v");
      const after = await readMetrics(node);
      const rise = (name: string) => (after.get(name) ?? 0) - (before.get(name) ?? 0);
      expect(rise("gyre_puts_total")).toBe(1);
      expect(rise("gyre_gets_total")).toBe(1);
      expect(rise("gyre_rows_written_total")).toBe(1);
      expect(rise("gyre_cache_hits_total")).toBe(1);
      expect(after.get("gyre_keys")).toBe(1);
      expect(after.get("gyre_peer_messages_total")).toBe(0);
    } finally {
      await node.stop();
    }
  });
});

describe("a single node", () => {
  /** The metrics after ten seconds with a put in each. Its clock then stands still, so the node needs no stop. */
  async function metricsWith(fsyncMs: number): Promise<Map<string, number>> {
    const clock = new VirtualClock();
    const node = soleNode(clock, { after: (done) => clock.after(fsyncMs, done), block: ignore });
    node.start();
    for (let second = 1; second <= 10; second++) {
      await clock.run(second * 1_000);
      const url = `http://127.0.0.1:7070/v1/kv/default/${second}`;
      void node.fetch(new Request(url, { method: "PUT", body: "v" }));
    }
    return readMetrics(node);
  }

  test.each([
    [100, 0],
    [300, 1],
  ])("exports fsyncs of %i ms, and gyre_disk_is_slow %i", async (fsyncMs, isSlow) => {
    const metrics = await metricsWith(fsyncMs);
    const total = (part: string) => metrics.get(`gyre_fsync_duration_seconds_${part}`) ?? 0;
    // Two fsyncs block at a first start, and take no virtual time.
    expect(total("sum") / (total("count") - 2)).toBeCloseTo(fsyncMs / 1_000);
    expect(metrics.get("gyre_disk_is_slow")).toBe(isSlow);
  });

  test("warns of an fsync that never ends", async () => {
    expect((await metricsWith(3_600_000)).get("gyre_disk_is_slow")).toBe(1);
  });
});

test("a member of four keeps a quarter of its machine's cache", async () => {
  const quarter = 2 ** 16;
  const cachedBytesWith = async (changes: Partial<NodeConfig>): Promise<number> => {
    const clock = new VirtualClock();
    const node = soleNode(clock, undefined, { ...changes, cacheBytes: 4 * quarter });
    node.start();
    await clock.run(100);
    for (let key = 0; key < 40; key++) {
      const url = `http://127.0.0.1:7070/v1/kv/default/${key}`;
      void node.fetch(new Request(url, { method: "PUT", body: new Uint8Array(2_000) }));
      await clock.run(101 + key);
    }
    return (await readMetrics(node)).get("gyre_cache_bytes") ?? 0;
  };
  expect(await cachedBytesWith({})).toBeGreaterThan(quarter);
  const ofMember = await cachedBytesWith({ cores: 4 });
  expect(ofMember).toBeGreaterThan(0);
  expect(ofMember).toBeLessThanOrEqual(quarter);
});
