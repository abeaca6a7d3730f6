/** Whole nodes in virtual time, of which one also runs on a copy of its disk. */

import { expect } from "bun:test";
import type { ClusterId } from "../../src/core/base/ids.ts";
import { RESTART_DUE } from "../../src/env/env.ts";
import type { LogFields } from "../../src/env/logger.ts";
import { createNode, type NodeOptions } from "../../src/node.ts";
import { SimDisk } from "../simulation/sim-disk.ts";
import { SimValueFiles } from "../simulation/sim-value-files.ts";
import { DistantCluster } from "./distant-cluster.ts";

export const ORIGINAL = 2;
export const COPY = 3;

export class Twins {
  readonly errors: { readonly at: number; readonly event: string; readonly fields: LogFields }[] =
    [];
  readonly #disks = Array.from({ length: 4 }, () => new SimDisk());
  readonly #options: NodeOptions[] = [];
  readonly #kills = new Map<number, () => void>();
  readonly #dueForRestart = new Set<number>();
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
    const failStop = (reason: string, cause?: unknown): never => {
      if (cause === RESTART_DUE) this.#dueForRestart.add(at);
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
    const error = (event: string, fields: LogFields = {}): void => {
      this.errors.push({ at, event, fields });
    };
    const logger = { ...options.env.logger, error };
    return { ...options, data, env: { ...options.env, clock, failStop, logger } };
  }

  kill(at: number): void {
    this.#kills.get(at)?.();
    this.#kills.delete(at);
  }

  restart(at: number): void {
    this.kill(at);
    this.#dueForRestart.delete(at);
    const node = createNode(this.#process(at));
    this.cluster.live.nodes[at] = node;
    this.cluster.live.away.delete(at);
    node.start();
  }

  copyDisk(): void {
    this.#disks[COPY]?.putBack((this.#disks[ORIGINAL] as SimDisk).image());
  }

  /** Returns a function that stops the node and reverts its disk to this moment. */
  snapshot(at: number): () => void {
    const disk = this.#disks[at] as SimDisk;
    const image = disk.image();
    return () => {
      this.kill(at);
      disk.putBack(image);
    };
  }

  /** Lets time pass, and restarts each of these nodes that exits. */
  async supervise(seconds: number, nodes: readonly number[] = [ORIGINAL, COPY]): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      await this.cluster.pass(1_000);
      for (const at of nodes) if (!this.#kills.has(at)) this.restart(at);
    }
  }

  /** Lets time pass. The node starts again only if it asks for that, and only once, as `gyre serve` does. */
  async withoutSupervisor(seconds: number, at: number): Promise<void> {
    let mayRestart = true;
    for (let second = 0; second < seconds; second++) {
      await this.cluster.pass(1_000);
      if (!mayRestart || !this.#dueForRestart.has(at)) continue;
      mayRestart = false;
      this.restart(at);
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
