/** Whole nodes in virtual time, with a delay between regions, for tests that count round trips and commits. */

import type { NodeConfig } from "../../src/config/node-config.ts";
import { TransportError } from "../../src/env/transport.ts";
import { sleep } from "../../src/env/worker.ts";
import { seededRandom } from "./cluster-world.ts";
import { LiveCluster, type Surroundings } from "./live-cluster.ts";
import { VirtualClock } from "./virtual-clock.ts";

const NEAR_MS = 0.2;

interface Item {
  readonly status: number;
  readonly value?: string;
  readonly etag?: string;
}

export interface BatchResponse {
  readonly results: readonly Item[];
  readonly session: string;
  readonly tookMs: number;
}

export class DistantCluster {
  readonly clock = new VirtualClock();
  /** Indexes of the nodes whose requests and responses vanish. */
  readonly silent = new Set<number>();
  /** Links on which requests vanish, as `from>to`. */
  readonly cut = new Set<string>();
  readonly live: LiveCluster;

  static async start(
    regions: readonly string[],
    roundTripMs: number,
    config: Partial<NodeConfig> = {},
    adjust?: Surroundings["adjust"],
  ): Promise<DistantCluster> {
    const cluster = new DistantCluster(regions, roundTripMs, config, adjust);
    await cluster.settle(cluster.live.ready());
    await cluster.pass(10_000);
    return cluster;
  }

  constructor(
    regions: readonly string[],
    roundTripMs: number,
    config: Partial<NodeConfig> = {},
    adjust?: Surroundings["adjust"],
  ) {
    this.live = new LiveCluster(7070, regions, {
      clock: this.clock,
      adjust,
      random: (index) => seededRandom(index + 1),
      config: { requestTimeoutMs: 5_000, gossipIntervalMs: 1_000, ...config },
      carry: async (from, to, timeoutMs, deliver) => {
        if (this.silent.has(from) || this.silent.has(to) || this.cut.has(`${from}>${to}`)) {
          await sleep(this.clock, timeoutMs);
          throw new TransportError("Timed out", { sent: true });
        }
        const oneWayMs = (regions[from] === regions[to] ? NEAR_MS : roundTripMs) / 2;
        await sleep(this.clock, oneWayMs);
        const response = await deliver();
        await sleep(this.clock, oneWayMs);
        return response;
      },
    });
  }

  pass(ms: number): Promise<void> {
    return this.clock.run(this.clock.monotonicMs() + ms);
  }

  async settle<T>(promise: Promise<T>): Promise<T> {
    let isDone = false;
    const done = (): void => {
      isDone = true;
    };
    promise.then(done, done);
    await this.clock.runUntil(() => isDone, 60_000, "the request to end");
    return await promise;
  }

  /** Sends a batch to the first node. */
  batch(ops: readonly object[], session = "new"): Promise<BatchResponse> {
    const send = async (): Promise<BatchResponse> => {
      const startMs = this.clock.monotonicMs();
      const response = await this.live.fetch("/v1/batch/default", {
        method: "POST",
        headers: { "content-type": "application/json", "gyre-session": session },
        body: JSON.stringify({ ops }),
      });
      const tookMs = this.clock.monotonicMs() - startMs;
      const { results } = (await response.json()) as Pick<BatchResponse, "results">;
      return { results, tookMs, session: response.headers.get("gyre-session") ?? "" };
    };
    return this.settle(send());
  }

  /** The sum of a metric over all nodes. */
  async total(name: string): Promise<number> {
    let sum = 0;
    for (const at of this.live.nodes.keys()) {
      const text = await this.settle(this.live.fetch("/metrics", {}, at).then((got) => got.text()));
      sum += Number(new RegExp(`^${name} (\\S+)`, "m").exec(text)?.[1]);
    }
    return sum;
  }
}
