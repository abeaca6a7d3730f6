/** A running cluster of any size in three regions, with the keys that the scale benchmark reads. */
import { join } from "node:path";
import { bundleOf } from "../../scripts/build/cached-bundle.ts";
import { until } from "../../test/support/harness/requests.ts";
import { BATCH_ITEMS, VALUE } from "../bulk/batches.ts";
import { REGIONS, type Runtime, type Server, Workspace } from "../servers.ts";
import { createNamespace } from "../usual.ts";

const USERS = 500;
export const KEYS_PER_USER = 10;

/** The settings of each namespace. Both hold the same keys. */
const NAMESPACES = {
  plain: {},
  partitioned: { partitionKey: { delimiter: ":", depth: 2 } },
} as const;
export type Namespace = keyof typeof NAMESPACES;

export const prefixOf = (user: number): string => `user:${user % USERS}:`;
export const keyOf = (n: number): string =>
  `${prefixOf(n)}${Math.floor(n / USERS) % KEYS_PER_USER}`;

/** Frequent polls of dozens of nodes would take the processors that they need to start. */
const POLL_MS = 500;
const WAIT_MAX_MS = 120_000;

export interface ClusterOptions {
  readonly runtime: Runtime;
  readonly nodes: number;
  readonly port: number;
  /** The sources of a release, instead of the working tree. */
  readonly root?: string;
}

export class ScaleCluster {
  readonly servers: readonly Server[];
  readonly #workspace = new Workspace();

  constructor({ runtime, nodes, port, root }: ClusterOptions) {
    const entry = bundleOf(runtime, root);
    const shape = { name: "scale", port, founders: nodes };
    this.servers = Array.from({ length: nodes }, (_, index) => {
      const server = this.#workspace.member(runtime, shape, index, { entry });
      server.logFile = join(this.#workspace.path, `${index}.log`);
      return server;
    });
  }

  async start(namespaces: readonly Namespace[]): Promise<void> {
    await Promise.all(this.servers.map((server) => server.start(POLL_MS)));
    await this.untilUp(this.servers.length);
    for (const name of namespaces) await createNamespace(this.servers, name, NAMESPACES[name]);
    for (const name of namespaces) await this.#fill(name);
    const hasNoHints = async () => ((await this.total("gyre_hints")) === 0 ? true : undefined);
    await until("all hints to be delivered", hasNoHints, WAIT_MAX_MS, POLL_MS);
  }

  async remove(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.kill()));
    this.#workspace.remove();
  }

  /** The node that gets request number `n`. One node of each region takes turns. */
  coordinator(n: number): Server {
    return this.servers[n % REGIONS.length] as Server;
  }

  url(n: number, path: string): string {
    return `http://127.0.0.1:${this.coordinator(n).port}${path}`;
  }

  /** Waits until every coordinator sees exactly this many members up, and the others down. */
  async untilUp(members: number): Promise<void> {
    for (const n of REGIONS.keys()) {
      const check = async (): Promise<true | undefined> => {
        const response = await fetch(this.url(n, "/v1/cluster"));
        const { nodes = [] } = (await response.json()) as { nodes?: { state: string }[] };
        const count = (wanted: string) => nodes.filter(({ state }) => state === wanted).length;
        const isSeen = count("up") === members && count("down") === this.servers.length - members;
        return isSeen ? true : undefined;
      };
      await until(`${members} members to be up`, check, WAIT_MAX_MS, POLL_MS);
    }
  }

  /** The processor time of all nodes so far. */
  cpuMs(): number {
    return this.servers.reduce((sum, server) => sum + server.exactCpuMs(), 0);
  }

  /** The sum of a metric over all nodes. */
  async total(name: string): Promise<number> {
    const all = await Promise.all(this.servers.map(metricsOf));
    return all.reduce((sum, metric) => sum + metric(name), 0);
  }

  /** Repeats the puts that fail, as some do while a large cluster warms up on few cores. */
  async #fill(namespace: Namespace): Promise<void> {
    const value = btoa(VALUE);
    for (let first = 0; first < USERS * KEYS_PER_USER; first += BATCH_ITEMS) {
      let keys = Array.from({ length: BATCH_ITEMS }, (_, i) => keyOf(first + i));
      const send = async (): Promise<true | undefined> => {
        const response = await fetch(this.url(first, `/v1/batch/${namespace}`), {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ ops: keys.map((key) => ({ op: "put", key, value })) }),
        });
        const { results = [] } = (await response.json()) as { results?: { status: number }[] };
        keys = keys.filter((_, i) => results[i]?.status !== 204);
        return keys.length === 0 ? true : undefined;
      };
      await until(`the keys of ${namespace} to be written`, send, WAIT_MAX_MS, POLL_MS);
    }
  }
}

/** Reads the node's metrics once. The result looks them up by name, and throws for one that is missing. */
export async function metricsOf({ port }: Server): Promise<(name: string) => number> {
  const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  return (name) => {
    const value = new RegExp(`^${name} (\\S+)$`, "m").exec(text)?.[1];
    if (value === undefined) throw new Error(`The node on port ${port} has no metric ${name}`);
    return Number(value);
  };
}
