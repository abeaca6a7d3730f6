/** A cluster of real processes in three regions, with an application beside each node. */
import { createRequire } from "node:module";
import { createClient, type GyreClient } from "../../../src/client/client.ts";
import { MESSAGE_LIFE_MS } from "../../../src/core/base/limits.ts";
import { adapterStores, clientStores } from "../../support/applications/stores.ts";
import type { Application } from "../../support/applications/workload.ts";
import { gyreCommand, type Runtime } from "../../support/harness/dev-cluster.ts";
import type { ReleasedProgram } from "../../support/harness/released-program.ts";
import { ask, until } from "../../support/harness/requests.ts";
import { ServeCluster } from "../../support/harness/serve-cluster.ts";
import { NO_WARM_UP } from "../campaign.ts";
import { type AtomicAdapters, atomicAdapters } from "./atomic-adapters.ts";
import { Balancer, restStores } from "./rest-api.ts";

const REGIONS = ["eu", "us", "ap"];
const ATOMIC_NAMESPACE = "sessions";
/** Far above the defaults, so that a busy machine fails no call. */
const TIMEOUT_MS = { node: 20_000, client: 60_000 };
/** How much more often the application at the node that has just returned is chosen. */
const RESTARTED_WEIGHT = 3;

export interface Shape {
  readonly runtime: Runtime;
  readonly nodes: number;
  readonly cores?: number | undefined;
  /** Between regions. */
  readonly roundTripMs: number;
  /** Each node runs this release until its first restart. */
  readonly released?: ReleasedProgram | undefined;
}

/** What runs beside one node. Its clients know all nodes, and ask that one first. */
export interface Site {
  readonly application: Application;
  /** With the client of the release, if there is one. */
  readonly oldApplication: Application | undefined;
  readonly atomic: AtomicAdapters;
}

export class Deployment {
  readonly cluster: ServeCluster;
  readonly #shape: Shape;
  readonly #restarted = new Set<number>();
  #balancer = new Balancer([]);
  #sites: Site[] = [];
  #latest: number | undefined;

  constructor(shape: Shape) {
    const { runtime, nodes, cores, roundTripMs, released } = shape;
    this.#shape = shape;
    this.cluster = new ServeCluster({
      nodes,
      regions: REGIONS,
      ...(cores !== undefined && { cores }),
      wanDelayMs: Math.round(roundTripMs / 2),
      program: (index) =>
        released === undefined || this.#restarted.has(index)
          ? gyreCommand(runtime)
          : released.command(runtime),
      flags: [
        ...NO_WARM_UP,
        ...["--grace-ms", String(MESSAGE_LIFE_MS)],
        ...["--request-timeout-ms", String(TIMEOUT_MS.node)],
      ],
    });
  }

  async start(): Promise<void> {
    await this.cluster.start();
    const urls = this.cluster.nodes.map(({ url }) => url);
    // A kind is refused until gossip has shown that every member supports it.
    const create = { method: "PUT", body: '{"kind":"atomic"}' };
    const path = `/v1/namespaces/${ATOMIC_NAMESPACE}`;
    await until("the atomic namespace", async () => {
      return (await ask(urls[0] + path, create)).status < 300 || undefined;
    });
    for (const url of this.cluster.memberUrls) {
      await until(`${url} to know the namespace`, async () => {
        return (await ask(url + path)).status === 200 || undefined;
      });
    }
    this.#balancer = new Balancer(urls);
    this.#sites = urls.map((_, index) => this.#siteAt(index));
  }

  /** To choose from. The site of the node that was restarted last is there several times. */
  sites(): readonly Site[] {
    const latest = this.#sites.filter((_, index) => index === this.#latest);
    return [...this.#sites, ...Array.from({ length: RESTARTED_WEIGHT - 1 }, () => latest).flat()];
  }

  /**
   * Stops the node in order, and starts it again. As soon as it is ready it gets new clients, because the old ones have
   * turned to other nodes. Resolves when all nodes see it. @throws Error if it does not stop cleanly.
   */
  async restart(index: number): Promise<void> {
    await this.#balancer.drain(index);
    const node = this.cluster.node(index);
    const code = await node.stop();
    if (code !== 0) throw new Error(`Node ${index} stopped with the code ${code}:\n${node.output}`);
    this.#restarted.add(index);
    await this.cluster.restart(index);
    this.#balancer.restore();
    this.#sites[index] = this.#siteAt(index);
    this.#latest = index;
    await this.cluster.untilAllUp();
  }

  /** The sum of a metric over all members. */
  async metric(name: string): Promise<number> {
    const pattern = new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, "gm");
    let sum = 0;
    for (const url of this.cluster.memberUrls) {
      const text = (await ask(`${url}/metrics`)).body.toString();
      const figures = [...text.matchAll(pattern)].map(([, figure]) => Number(figure));
      if (figures.length === 0) throw new Error(`${url} does not report ${name}: ${text}`);
      sum += figures.reduce((total, figure) => total + figure);
    }
    return sum;
  }

  #siteAt(index: number): Site {
    const urls = this.cluster.nodes.map(({ url }) => url);
    const endpoints = [...urls.slice(index), ...urls.slice(0, index)];
    const options = { endpoints, timeoutMs: TIMEOUT_MS.client };
    const client = createClient(options);
    const adapters = [...adapterStores(client), ...restStores(this.#balancer, index)];
    const applicationOf = (own: GyreClient): Application => ({
      client: own,
      stores: [...clientStores(own), ...adapters],
    });
    const { released } = this.#shape;
    // Not import(), which a test runner would transform.
    const old = released && createRequire(import.meta.url)(`${released.root}src/client/client.ts`);
    return {
      application: applicationOf(client),
      oldApplication: old && applicationOf(old.createClient(options)),
      atomic: atomicAdapters(client, ATOMIC_NAMESPACE),
    };
  }
}
