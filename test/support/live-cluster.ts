/** Whole nodes in this process, on in-memory disks and the real clock. Peers reach each other without sockets. */
import { systemClock } from "../../runtimes/system/system-clock.ts";
import { systemCrypto } from "../../runtimes/system/system-crypto.ts";
import { createSystemRandom } from "../../runtimes/system/system-random.ts";
import { parseSecrets } from "../../src/config/config.ts";
import { bytesToHex } from "../../src/core/base/bytes.ts";
import { parseNodeId } from "../../src/core/base/ids.ts";
import { type Transport, TransportError } from "../../src/env/transport.ts";
import { sleep } from "../../src/env/worker.ts";
import { createNode, type GyreNode } from "../../src/node.ts";
import { SimDisk } from "../simulation/sim-disk.ts";
import { SimValueFiles } from "../simulation/sim-value-files.ts";
import type { FakeServer } from "./cli-platform.ts";
import { createTestHasher } from "./hasher.ts";

const hasher = await createTestHasher();
const POLL_MS = 10;

export const LIVE_SECRET = `${"ab".repeat(32)}\n`;

function ignore(): void {
  // Logs are discarded.
}

export class LiveCluster {
  readonly nodes: GyreNode[] = [];
  /** Indexes of the nodes that are cut off from all others. */
  readonly away = new Set<number>();
  readonly url: string;

  /** Resolves when every node is ready. Clients reach the first node at `url`. */
  static async start(port: number, regions: readonly string[]): Promise<LiveCluster> {
    const cluster = new LiveCluster(port, regions);
    for (const node of cluster.nodes) node.start();
    for (const node of cluster.nodes) {
      const isReady = async () => (await node.fetch(new Request(`${cluster.url}/readyz`))).ok;
      while (!(await isReady())) await sleep(systemClock, POLL_MS);
    }
    return cluster;
  }

  constructor(port: number, regions: readonly string[]) {
    this.url = `http://127.0.0.1:${port}`;
    for (const [index, region] of regions.entries()) {
      this.nodes.push(this.#create(index, region, regions.length));
    }
  }

  async fetch(target: string, init: RequestInit = {}, at = 0): Promise<Response> {
    return await (this.nodes[at] as GyreNode).fetch(new Request(this.url + target, init));
  }

  /** The first node, as a server of the CLI's fake platform. */
  readonly server: FakeServer = ({ method, target, headers, body }) =>
    this.fetch(target, { method, headers, ...(body && { body: body.slice() }) });

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()));
  }

  #transport(from: number): Transport {
    return {
      call: async ({ url, path, auth, body }) => {
        const to = Number(new URL(url).port) - 1;
        const node = this.nodes[to];
        if (node === undefined || this.away.has(from) || this.away.has(to)) {
          throw new TransportError(`No node at ${url}`, { sent: false });
        }
        // The receiver may free the body.
        return await node.peer({ path, auth, body: body.slice() });
      },
    };
  }

  #create(index: number, region: string, count: number): GyreNode {
    const random = createSystemRandom();
    return createNode({
      runtime: "a test",
      config: {
        ...{ region, zone: "z1", weight: 1, role: "storage", url: this.url },
        ...{
          peerUrl: `http://127.0.0.1:${index + 1}`,
          join: index === 0 ? [] : ["http://127.0.0.1:1"],
        },
        ...{ bootstrapExpect: count, partitions: 16, copies: 3, cacheBytes: 1 << 20 },
        ...{
          secrets: parseSecrets("the secret", LIVE_SECRET),
          durability: "power",
          corsOrigins: [],
        },
        ...{ requestTimeoutMs: 20_000, gossipIntervalMs: 100, open: false, loopbackOnly: true },
      },
      env: {
        ...{ clock: systemClock, random, crypto: systemCrypto, hasher },
        logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
        transport: this.#transport(index),
        failStop: (reason) => {
          throw new Error(reason);
        },
      },
      data: {
        ...{ nodeId: parseNodeId(bytesToHex(random.bytes(16))), clusterId: undefined },
        ...{ disk: new SimDisk().open(), values: new SimValueFiles().open() },
        ...{ incarnation: 1, forgotten: false, setClusterId: ignore, close: ignore },
      },
    });
  }
}
