/** Whole nodes in virtual time, of which one also runs on a copy of its disk. */
import { expect, test } from "bun:test";
import type { ClusterId } from "../../src/core/base/ids.ts";
import { createNode, type NodeOptions } from "../../src/node.ts";
import { SimDisk } from "../simulation/sim-disk.ts";
import { SimValueFiles } from "../simulation/sim-value-files.ts";
import { DistantCluster } from "../support/distant-cluster.ts";

const [ORIGINAL, COPY] = [2, 3];

class Twins {
  readonly #disks = Array.from({ length: 4 }, () => new SimDisk());
  readonly #options: NodeOptions[] = [];
  readonly #kills = new Map<number, () => void>();
  #clusterId: ClusterId | undefined;
  readonly cluster = new DistantCluster(
    ["eu", "eu", "eu"],
    1,
    { gossipIntervalMs: 500 },
    (options, at) => {
      this.#options[at] = options;
      return this.#process(at);
    },
  );

  #process(at: number): NodeOptions {
    const options = this.#options[at] as NodeOptions;
    const disk = this.#disks[at] as SimDisk;
    const clock = (options.env.clock as DistantCluster["clock"]).clockFor();
    this.#kills.set(at, () => {
      clock.kill();
      disk.crash();
      this.cluster.live.away.add(at);
    });
    const failStop = (reason: string): never => {
      this.kill(at);
      throw new Error(reason);
    };
    const data = {
      ...options.data,
      nodeId: (this.#options[Math.min(at, ORIGINAL)] as NodeOptions).data.nodeId,
      disk: disk.open(),
      values: new SimValueFiles().open(),
      clusterId: this.#clusterId,
      setClusterId: (id: ClusterId) => {
        this.#clusterId = id;
      },
    };
    return { ...options, data, env: { ...options.env, clock, failStop } };
  }

  kill(at: number): void {
    this.#kills.get(at)?.();
    this.#kills.delete(at);
  }

  restart(at: number): void {
    this.kill(at);
    const node = createNode(this.#process(at));
    this.cluster.live.nodes[at] = node;
    this.cluster.live.away.delete(at);
    node.start();
  }

  copyDisk(): void {
    this.#disks[COPY]?.putBack((this.#disks[ORIGINAL] as SimDisk).image());
  }

  /** Lets time pass, and restarts each of the two that exits. */
  async supervise(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      await this.cluster.pass(1_000);
      for (const at of [ORIGINAL, COPY]) if (!this.#kills.has(at)) this.restart(at);
    }
  }

  async put(at: number, key: string, consistency = "quorum"): Promise<number> {
    const target = `/v1/kv/default/${key}?consistency=${consistency}`;
    return (
      await this.cluster.settle(this.cluster.live.fetch(target, { method: "PUT", body: key }, at))
    ).status;
  }

  async expectKeys(...keys: readonly string[]): Promise<void> {
    for (const key of keys) {
      const response = await this.cluster.settle(this.cluster.live.fetch(`/v1/kv/default/${key}`));
      expect(await response.text()).toBe(key);
    }
  }

  async isReady(at: number): Promise<boolean> {
    return (await this.cluster.settle(this.cluster.live.fetch("/readyz", {}, at))).ok;
  }
}

async function start(): Promise<Twins> {
  const twins = new Twins();
  await twins.cluster.settle(twins.cluster.live.ready());
  await twins.cluster.pass(5_000);
  expect(await twins.put(ORIGINAL, "before")).toBe(204);
  twins.copyDisk();
  return twins;
}

test("a copy is never ready while its only peer hears of the original", async () => {
  const twins = await start();
  for (const link of ["0>2", "2>0", "1>3", "3>1"]) twins.cluster.cut.add(link);
  twins.cluster.live.add("eu");
  for (let step = 0; step < 120; step++) {
    if (step === 60) twins.restart(COPY);
    await twins.cluster.pass(200);
    expect([step, await twins.isReady(ORIGINAL), await twins.isReady(COPY)]).toEqual([
      step,
      true,
      false,
    ]);
  }
});

test("a copy replaces an isolated original: one serves when they meet, and no write is lost", async () => {
  const twins = await start();
  const { silent, live } = twins.cluster;
  silent.add(0);
  expect(await twins.put(ORIGINAL, "not-copied")).toBe(204);
  silent.clear();
  silent.add(ORIGINAL);
  live.add("eu");
  await twins.supervise(20);
  expect(await twins.put(COPY, "by-copy")).toBe(204);
  expect(await twins.put(ORIGINAL, "isolated", "one")).toBe(204);
  silent.clear();
  await twins.supervise(15);
  expect([await twins.isReady(ORIGINAL), await twins.isReady(COPY)]).toEqual([false, true]);
  expect(await twins.put(ORIGINAL, "refused", "one")).toBe(503);
  await twins.expectKeys("before", "not-copied", "by-copy");
  // A write that only the original has acknowledged returns with its disk.
  twins.kill(COPY);
  twins.restart(ORIGINAL);
  await twins.cluster.pass(40_000);
  await twins.expectKeys("before", "not-copied", "by-copy", "isolated");
});

test("a node that restarts at its address needs no second probe to be ready", async () => {
  const twins = await start();
  for (const downMs of [0, 15_000]) {
    twins.kill(ORIGINAL);
    await twins.cluster.pass(downMs);
    twins.restart(ORIGINAL);
    await twins.cluster.pass(1_000);
    expect(await twins.isReady(ORIGINAL)).toBe(true);
  }
});
