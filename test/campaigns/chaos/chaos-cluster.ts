/** Six nodes in three regions, each in a network namespace. */

import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import type { Runtime } from "../../support/harness/dev-cluster.ts";
import { until } from "../../support/harness/requests.ts";
import { ChaosNode, removeStaleDisks } from "./chaos-node.ts";
import { Network } from "./network.ts";
import type { Release } from "./release.ts";

export const REGIONS = ["eu", "us", "ap"] as const;
const NODES_PER_REGION = 2;
export const NODES = REGIONS.length * NODES_PER_REGION;
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
const CLIENT_PORT = 7070;
const PEER_PORT = 7071;

/** The cluster as one node sees it. */
export interface NodeView {
  readonly self: string;
  readonly nodes: readonly {
    readonly id: string;
    readonly url: string;
    readonly state: string;
    readonly hints?: { readonly count: number };
  }[];
}

export class ChaosCluster {
  readonly network = new Network(NODES);
  readonly nodes: readonly ChaosNode[];
  readonly #directory: string;
  readonly #onSignal = (): void => void this.close().finally(() => process.exit(1));

  /** Creates `directory`, which holds the nodes' logs. */
  constructor(directory: string, runtime: Runtime) {
    this.#directory = directory;
    const numbers = Array.from({ length: NODES }, (_, number) => number);
    const peerUrl = (number: number): string =>
      `http://${this.network.peerAddressOf(number)}:${PEER_PORT}`;
    for (const signal of SIGNALS) process.once(signal, this.#onSignal);
    this.nodes = numbers.map((number) => {
      const region = REGIONS[Math.floor(number / NODES_PER_REGION)] ?? "";
      const client = `${this.network.clientAddressOf(number)}:${CLIENT_PORT}`;
      const others = numbers.filter((other) => other !== number).map(peerUrl);
      const args = [
        ...["--listen", client, "--insecure-allow-anonymous"],
        ...["--peer-listen", `${this.network.peerAddressOf(number)}:${PEER_PORT}`],
        ...["--region", region, "--zone", `z${number % NODES_PER_REGION}`],
        ...["--cluster-secret-file", this.#secretFile, "--log-format", "json"],
        ...["--bootstrap-expect", String(NODES), "--until-stdin-closes"],
      ];
      const place = {
        number,
        region,
        client,
        peer: peerUrl(number),
        namespace: this.network.namespaceOf(number),
        directory: join(directory, `node-${number}`),
        // The first node creates the cluster. On later starts it finds its peers in its data directory.
        args: number === 0 ? args : [...args, "--join", others.join(",")],
      };
      return new ChaosNode(place, runtime);
    });
  }

  node(number: number): ChaosNode {
    const node = this.nodes[number];
    if (node === undefined) throw new Error(`There is no node ${number}`);
    return node;
  }

  async start(): Promise<void> {
    mkdirSync(this.#directory, { recursive: true });
    writeFileSync(this.#secretFile, `${randomBytes(32).toString("hex")}\n`, { mode: 0o600 });
    removeStaleDisks();
    this.network.create();
    for (const node of this.nodes) {
      node.mount();
      node.start();
    }
    await Promise.all(this.nodes.map((node) => node.ready()));
    await this.untilAllUp(60_000);
  }

  /**
   * Starts all nodes with the release, as before a rolling upgrade, and then upgrades one node of each region, which the
   * seed picks. Returns a line that says so.
   */
  async startMixed({ commit, program }: Release, seed: number): Promise<string> {
    for (const node of this.nodes) node.release = program;
    await this.start();
    const ahead = this.nodes.filter(({ number }) => number % 2 === (seed >> (number >> 1)) % 2);
    await this.#upgrade(ahead);
    return `nodes ${ahead.map(({ number }) => number).join()} are upgraded, the others run ${commit}`;
  }

  /** Restarts the nodes with today's program. */
  async #upgrade(nodes: readonly ChaosNode[]): Promise<void> {
    const upgrade = async (node: ChaosNode): Promise<void> => {
      if (!(await node.stop()))
        throw new Error(`node ${node.number} had to be killed: see ${node.log}`);
      node.release = null;
      node.start();
      await node.ready();
    };
    await Promise.all(nodes.map(upgrade));
    await this.untilAllUp(60_000);
  }

  /** Undoes all faults of processes, links, clocks and disk space. Resolves when all nodes accept requests again. */
  async heal(): Promise<void> {
    this.network.heal();
    for (const node of this.nodes) {
      node.control({});
      node.freeDisk();
      node.resume();
      node.start();
    }
    await Promise.all(this.nodes.map((node) => node.ready()));
  }

  /** Resolves when all nodes but the `dead` see each other up. */
  async untilAllUp(timeoutMs: number, dead: readonly number[] = []): Promise<void> {
    const alive = this.nodes.filter(({ number }) => !dead.includes(number));
    for (const node of alive) {
      const probe = async (): Promise<true | undefined> => {
        const view = await this.viewOf(node);
        const up = view?.nodes.filter(({ state }) => state === "up").map(({ url }) => url) ?? [];
        return alive.every(({ url }) => up.includes(url)) ? true : undefined;
      };
      await until(`node ${node.number} to see all nodes up`, probe, timeoutMs);
    }
  }

  /** Asks until the node tells it, because a busy one may refuse or miss a request. */
  async idOf(node: ChaosNode): Promise<string> {
    const view = await until(`node ${node.number} to say who it is`, () => this.viewOf(node));
    return view.self;
  }

  /** Undefined if the node does not respond, or refuses. */
  async viewOf(node: ChaosNode): Promise<NodeView | undefined> {
    try {
      const signal = AbortSignal.timeout(5_000);
      const response = await fetch(`${node.url}/v1/cluster`, { signal });
      const view = (await response.json()) as NodeView;
      return response.ok ? view : undefined;
    } catch {
      return undefined;
    }
  }

  /** Stops all nodes gracefully. Returns the names of those that had to be killed. */
  async stop(): Promise<string[]> {
    const ended = await Promise.all(this.nodes.map((node) => node.stop()));
    return this.nodes.filter((_, at) => ended[at] === false).map((node) => `node ${node.number}`);
  }

  /** Removes everything but the logs, whatever state the cluster is in. */
  async close(): Promise<void> {
    for (const signal of SIGNALS) process.removeListener(signal, this.#onSignal);
    await Promise.all(this.nodes.map((node) => node.kill()));
    for (const node of this.nodes) node.unmount();
    this.network.close();
  }

  get #secretFile(): string {
    return join(this.#directory, "cluster-secret");
  }
}
