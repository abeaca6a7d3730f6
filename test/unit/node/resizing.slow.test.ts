/** Whole nodes on a virtual clock: three that hold keys, and a fourth that joins them. */
import { expect, test } from "bun:test";
import { sleep } from "../../../src/env/worker.ts";
import type { GyreNode } from "../../../src/node.ts";
import { SeededRandom } from "../../simulation/seeded-random.ts";
import { SimDisk } from "../../simulation/sim-disk.ts";
import { LiveCluster } from "../../support/live-cluster.ts";
import { BUSY_SLICE_ROWS } from "../../support/store-bench.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

const FOUNDERS = 3;
const KEYS = 1_000;
const FSYNC_MS = 5;
const TIMEOUT_MS = 60_000;

class Resizing {
  readonly clock = new VirtualClock();
  /** Fsyncs on the event loop of any node. The disks need no checkpoints. */
  blockingFsyncs = 0;
  /** The most rows that the newcomer has added in one commit. */
  largestSlice = 0;
  readonly #live = new LiveCluster(7070, Array<string>(FOUNDERS).fill("eu"), {
    clock: this.clock,
    random: (index) => new SeededRandom(index + 1),
    config: { gossipIntervalMs: 500 },
    carry: (_from, _to, _timeoutMs, deliver) => deliver(),
    adjust: (options, index) => ({
      ...options,
      data: { ...options.data, disk: this.#disk(index) },
    }),
  });

  /** Resolves with the newcomer, which knows the cluster but is not admitted yet. */
  async start(): Promise<GyreNode> {
    await this.#settle(this.#live.ready());
    const keys = Array.from({ length: KEYS }, (_, i) => i);
    for (let at = 0; at < KEYS; at += 100) {
      await this.#settle(Promise.all(keys.slice(at, at + 100).map((i) => this.#ask("PUT", i))));
    }
    this.#live.add("eu");
    await this.clock.run(this.clock.monotonicMs() + 3_000);
    return this.#live.nodes[FOUNDERS] as GyreNode;
  }

  /** Sends a request every `everyMs` until `isDone`. */
  async load(method: "GET" | "PUT", everyMs: number, isDone: () => boolean): Promise<void> {
    const send = async (): Promise<void> => {
      for (let i = 0; !isDone(); i++) {
        void this.#ask(method, i % KEYS);
        await sleep(this.clock, everyMs);
      }
    };
    void send();
    await this.until(isDone);
  }

  until(isDone: () => boolean): Promise<void> {
    return this.clock.runUntil(isDone, TIMEOUT_MS, "the rebalance");
  }

  get dropped(): number {
    return this.#live.nodes.reduce((sum, { counters }) => sum + counters.orphanedRowsDropped, 0);
  }

  #ask(method: "GET" | "PUT", key: number): Promise<Response> {
    return this.#live.fetch(`/v1/kv/default/${key}`, {
      method,
      ...(method === "PUT" && { body: "v" }),
    });
  }

  async #settle(promise: Promise<unknown>): Promise<void> {
    let isDone = false;
    const done = promise.finally(() => {
      isDone = true;
    });
    await this.until(() => isDone);
    await done;
  }

  #disk(index: number): ReturnType<SimDisk["open"]> {
    const disk = new SimDisk();
    disk.checkpointCommits = Number.POSITIVE_INFINITY;
    const handle = disk.open({
      after: (done) => this.clock.after(FSYNC_MS, done),
      block: () => this.blockingFsyncs++,
    });
    if (index < FOUNDERS) return handle;
    const commit = handle.commit.bind(handle);
    let rows = 0;
    handle.commit = () => {
      commit();
      this.largestSlice = Math.max(this.largestSlice, handle.usage().rows - rows);
      rows = handle.usage().rows;
    };
    return handle;
  }
}

test("a newcomer knows how full its cluster is until it is admitted, and copies in large slices if that is idle", async () => {
  const cluster = new Resizing();
  const newcomer = await cluster.start();
  expect(newcomer.keysWhileWaiting()).toBe(KEYS);
  await cluster.until(() => cluster.dropped > 0);
  expect(newcomer.keysWhileWaiting()).toBeNull();
  expect(cluster.largestSlice).toBeGreaterThan(BUSY_SLICE_ROWS);
});

test("beside steady writes, the cleanup takes under two fsyncs for a slice, and blocks for none", async () => {
  const cluster = new Resizing();
  await cluster.start();
  await cluster.load("GET", 200, () => cluster.dropped > 0);
  const { blockingFsyncs, dropped, clock } = cluster;
  const beganMs = clock.monotonicMs();
  await cluster.load("PUT", 2, () => cluster.dropped >= dropped + KEYS / 2);
  const slicesEach = KEYS / 2 / BUSY_SLICE_ROWS / FOUNDERS;
  expect(clock.monotonicMs() - beganMs).toBeLessThan(slicesEach * 2 * FSYNC_MS);
  expect(cluster.blockingFsyncs).toBe(blockingFsyncs);
});
