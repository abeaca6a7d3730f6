/** Whole nodes in this process, on in-memory disks and the real clock. Peers reach each other without sockets. */
import { systemClock } from "../../runtimes/system/system-clock.ts";
import { systemCrypto } from "../../runtimes/system/system-crypto.ts";
import { createSystemRandom } from "../../runtimes/system/system-random.ts";
import { parseSecrets } from "../../src/config/config.ts";
import type { NodeConfig } from "../../src/config/node-config.ts";
import { bytesToHex } from "../../src/core/base/bytes.ts";
import { parseNodeId } from "../../src/core/base/ids.ts";
import type { Clock } from "../../src/env/clock.ts";
import type { Random } from "../../src/env/random.ts";
import { type Transport, TransportError } from "../../src/env/transport.ts";
import { sleep } from "../../src/env/worker.ts";
import { createNode, type GyreNode, type NodeOptions } from "../../src/node.ts";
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

/** What the nodes run on. */
export interface Surroundings {
  readonly clock: Clock;
  readonly random: (index: number) => Random;
  readonly config?: Partial<NodeConfig>;
  /** Changes what one node is made of. */
  readonly adjust?: ((options: NodeOptions, index: number) => NodeOptions) | undefined;
  /** The network between two nodes. */
  readonly carry: <Response>(
    from: number,
    to: number,
    timeoutMs: number,
    deliver: () => Promise<Response>,
  ) => Promise<Response>;
}

const REAL_TIME: Surroundings = {
  clock: systemClock,
  random: () => createSystemRandom(),
  carry: (_from, _to, _timeoutMs, deliver) => deliver(),
};

export class LiveCluster {
  readonly nodes: GyreNode[] = [];
  /** Indexes of the nodes that are cut off from all others. */
  readonly away = new Set<number>();
  readonly url: string;
  readonly #surroundings: Surroundings;

  /** Resolves when every node is ready. Clients reach the first node at `url`. */
  static async start(
    port: number,
    regions: readonly string[],
    changes: Partial<Surroundings> = {},
  ): Promise<LiveCluster> {
    const cluster = new LiveCluster(port, regions, { ...REAL_TIME, ...changes });
    await cluster.ready();
    return cluster;
  }

  constructor(port: number, regions: readonly string[], surroundings = REAL_TIME) {
    this.#surroundings = surroundings;
    this.url = `http://127.0.0.1:${port}`;
    for (const [index, region] of regions.entries()) {
      this.nodes.push(this.#create(index, region, regions.length));
    }
  }

  /** Starts the nodes, and resolves when each is ready. */
  async ready(): Promise<void> {
    for (const node of this.nodes) node.start();
    for (const node of this.nodes) {
      const isReady = async () => (await node.fetch(new Request(`${this.url}/readyz`))).ok;
      while (!(await isReady())) await sleep(this.#surroundings.clock, POLL_MS);
    }
  }

  /** Starts one more node, which joins the first. */
  add(region: string): void {
    const node = this.#create(this.nodes.length, region, 1);
    this.nodes.push(node);
    node.start();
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
      call: async ({ url, path, auth, body, timeoutMs }) => {
        const to = Number(new URL(url).port) - 1;
        const node = this.nodes[to];
        if (node === undefined || this.away.has(from) || this.away.has(to)) {
          throw new TransportError(`No node at ${url}`, { sent: false });
        }
        // The receiver may free the body.
        const deliver = () => node.peer({ path, auth, body: body.slice() });
        return await this.#surroundings.carry(from, to, timeoutMs, deliver);
      },
    };
  }

  #create(index: number, region: string, count: number): GyreNode {
    const { clock, config, adjust } = this.#surroundings;
    const random = this.#surroundings.random(index);
    const options: NodeOptions = {
      runtime: "a test",
      config: {
        region,
        zone: "z1",
        weight: 1,
        role: "storage",
        url: this.url,
        ...{
          peerUrl: `http://127.0.0.1:${index + 1}`,
          join: index === 0 ? [] : ["http://127.0.0.1:1"],
        },
        bootstrapExpect: count,
        partitions: 16,
        copies: 3,
        cacheBytes: 1 << 20,
        ...{
          secrets: parseSecrets("the secret", LIVE_SECRET),
          durability: "power",
          corsOrigins: [],
        },
        requestTimeoutMs: 20_000,
        gossipIntervalMs: 100,
        open: false,
        loopbackOnly: true,
        ...config,
      },
      env: {
        clock,
        random,
        crypto: systemCrypto,
        hasher,
        logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
        transport: this.#transport(index),
        failStop: (reason) => {
          throw new Error(reason);
        },
      },
      data: {
        nodeId: parseNodeId(bytesToHex(random.bytes(16))),
        clusterId: undefined,
        disk: new SimDisk().open(),
        values: new SimValueFiles().open(),
        incarnation: 1,
        forgotten: false,
        setClusterId: ignore,
        close: ignore,
      },
    };
    return createNode(adjust?.(options, index) ?? options);
  }
}
