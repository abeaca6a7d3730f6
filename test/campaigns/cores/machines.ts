/** Three machines under load, and what an operator does to them. A step throws an Error if the cluster does not follow. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gyreCommand, type Runtime } from "../../support/harness/dev-cluster.ts";
import type { ReleasedProgram } from "../../support/harness/released-program.ts";
import { ask, jsonOf, until } from "../../support/harness/requests.ts";
import {
  changeOf,
  orderRing,
  setCopyRate,
  untilSettled,
} from "../../support/harness/ring-orders.ts";
import { ServeCluster } from "../../support/harness/serve-cluster.ts";
import type { ServeNode } from "../../support/harness/serve-node.ts";
import { CoresLoad } from "./load.ts";
import { isRunning, membersOf } from "./processes.ts";

export const MACHINES = [0, 1, 2] as const;
export const CORES = 2;
const PARTITIONS = 64;
/** At the default rate, a rebalance would yield to the load for minutes. */
const COPY_BYTES_PER_SECOND = 2 ** 30;
const POLL_MS = 250;

interface View {
  readonly nodes: readonly { readonly state: string; readonly isRebuilding?: boolean }[];
}

export class Machines {
  readonly cluster: ServeCluster;
  readonly #upgraded = new Set<number>();
  /** By machine, how many of its members are in the layout and stay there. */
  readonly #members = MACHINES.map(() => 1);
  /** The processes that have ended, for their logs. */
  readonly #past: ServeNode[] = [];
  #load: CoresLoad | undefined;

  constructor(release: ReleasedProgram, runtime: Runtime) {
    // Bundling blocks this process, so it must not happen under load.
    const todays = gyreCommand(runtime);
    const released = release.command(runtime);
    this.cluster = new ServeCluster({
      nodes: MACHINES.length,
      regions: ["eu", "us", "ap"],
      coresMax: CORES,
      program: (machine) => (this.#upgraded.has(machine) ? todays : released),
      flags: ["--partitions", String(PARTITIONS)],
    });
  }

  get load(): CoresLoad {
    if (this.#load === undefined) throw new Error("The machines have not been started");
    return this.#load;
  }

  /** Everything that any process has printed, by machine. */
  get logs(): string[] {
    const all = [...this.#past, ...this.cluster.nodes];
    return this.cluster.nodes.map(({ name }) =>
      all.flatMap((node) => (node.name === name ? node.output : [])).join(""),
    );
  }

  /** Starts the release, and the load, whose history goes into `directory`. */
  async start(directory: string): Promise<void> {
    await this.cluster.start();
    const urls = this.cluster.nodes.map(({ url }) => url);
    this.#load = new CoresLoad(urls, directory);
    await this.#load.start();
  }

  /** Leaves the logs in `directory`. */
  async close(directory: string): Promise<void> {
    await this.#load?.close();
    await this.cluster.close();
    for (const [machine, log] of this.logs.entries())
      writeFileSync(join(directory, `machine-${machine}.log`), log);
  }

  async upgrade(machine: number): Promise<void> {
    await this.whileImpaired(machine, async () => {
      await this.#stop(machine);
      this.#upgraded.add(machine);
      await this.restart(machine);
    });
  }

  /** Restarts the machines in turn with more cores, and then applies one plan. */
  async grow(): Promise<void> {
    for (const machine of MACHINES) {
      await this.#restartWith(machine, CORES);
      await this.load.untilWritten();
    }
    const { url } = this.cluster.node(0);
    await until("the new members to ask to join", async () => {
      const { members, newcomers } = await changeOf(url);
      return members.length + newcomers.length === MACHINES.length * CORES || undefined;
    });
    await orderRing(url, { join: true });
    this.#members.fill(CORES);
    await this.#untilSettled();
  }

  /** The surplus member must leave without an order, and its directory must go. */
  async shrink(machine: number): Promise<void> {
    this.#members[machine] = 1;
    await this.#restartWith(machine, 1);
    await this.#untilSettled();
    const directory = join(this.cluster.dataOf(machine), "members", "1");
    await until(`${directory} to be deleted`, () => !existsSync(directory) || undefined);
  }

  /** Stops all machines. REQUIRES: the load was stopped. */
  async stop(): Promise<void> {
    await Promise.all(MACHINES.map((machine) => this.#stop(machine)));
  }

  /** Starts a machine whose supervisor has ended. */
  async restart(machine: number): Promise<void> {
    this.#past.push(this.cluster.node(machine));
    await this.cluster.restart(machine);
  }

  /** The outage lasts from the beginning of `act` until the cluster is whole again. */
  whileImpaired(machine: number, act: () => Promise<void>): Promise<void> {
    return this.load.whileImpaired(machine, async () => {
      await act();
      await this.#untilWhole();
    });
  }

  #restartWith(machine: number, cores: number): Promise<void> {
    return this.whileImpaired(machine, async () => {
      await this.#stop(machine);
      this.cluster.setCores(machine, cores);
      await this.restart(machine);
    });
  }

  async #stop(machine: number): Promise<void> {
    const node = this.cluster.node(machine);
    const members = [...membersOf(node.pid).values()];
    const code = await node.stop();
    if (code !== 0) throw new Error(`Machine ${machine} has exited with ${code} after SIGTERM`);
    if (members.some(isRunning))
      throw new Error(`A member of machine ${machine} has outlived its supervisor`);
  }

  async #untilSettled(): Promise<void> {
    const { url } = this.cluster.node(0);
    await setCopyRate(url, COPY_BYTES_PER_SECOND);
    await untilSettled(
      url,
      this.#members.reduce((sum, count) => sum + count),
    );
    await this.#untilWhole();
  }

  /** Resolves when each member is ready, and sees all others up and none rebuilding. */
  async #untilWhole(): Promise<void> {
    const urls = this.#members.flatMap((count, machine) =>
      count === 1
        ? this.cluster.node(machine).url
        : Array.from({ length: count }, (_, stripe) => this.cluster.ownUrlOf(machine, stripe)),
    );
    const isWhole = async (url: string): Promise<true | undefined> => {
      if ((await ask(`${url}/readyz`)).status !== 200) return undefined;
      const { nodes } = jsonOf<View>(await ask(`${url}/v1/cluster`));
      const areUp = nodes.every(({ state, isRebuilding }) => state === "up" && !isRebuilding);
      return (areUp && nodes.length >= urls.length) || undefined;
    };
    for (const url of urls) {
      const probe = () => isWhole(url).catch(() => undefined);
      await until(`${url} to see a whole cluster`, probe, undefined, POLL_MS);
    }
  }
}
