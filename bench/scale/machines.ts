/** Three real machines, each in a region of its own. */
import { join } from "node:path";
import { until } from "../../test/support/harness/requests.ts";
import { REGIONS, type Runtime, type Server, Workspace } from "../servers.ts";

const POLL_MS = 500;
const WAIT_MAX_MS = 120_000;
/** The three machines have consecutive ports. */
const PORT_STEP = REGIONS.length;
/** Cold nodes on a busy machine would otherwise time out, and flood each other with hints. */
const TIMEOUT_FLAGS = ["--request-timeout-ms", "20000"];

export class Machines {
  /** Of each machine. */
  readonly members: number;
  readonly servers: readonly Server[];
  readonly #workspace = new Workspace();

  /** Without `cores`, each is a node without a supervisor. */
  constructor(runtime: Runtime, port: number, cores?: number) {
    const supervised = ["--cores", `${cores}`, "--member-port-step", `${PORT_STEP}`];
    const flags = [...TIMEOUT_FLAGS, ...(cores === undefined ? [] : supervised)];
    this.members = cores ?? 1;
    this.servers = this.#workspace.cluster(runtime, "cores", port, { flags });
    for (const server of this.servers)
      server.logFile = join(this.#workspace.path, `${server.port}.log`);
  }

  /** Resolves when all members own their partitions. */
  async start(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.start(POLL_MS)));
    for (const { port } of this.servers) {
      const isSettled = async (): Promise<true | undefined> => {
        const response = await fetch(`http://127.0.0.1:${port}/v1/cluster`);
        const { layout, nodes = [] } = (await response.json()) as {
          layout?: { state: string };
          nodes?: { state: string; inLayout: boolean }[];
        };
        const up = nodes.filter(({ state, inLayout }) => state === "up" && inLayout).length;
        return (layout?.state === "stable" && up === REGIONS.length * this.members) || undefined;
      };
      await until("all members to be in the layout", isSettled, WAIT_MAX_MS, POLL_MS);
    }
  }

  /** A supervisor that stops in order waits for its members, which then no longer write to the directory. */
  async remove(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()));
    this.#workspace.remove();
  }
}
