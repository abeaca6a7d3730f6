/** Three real machines, each in a region of its own, and the processor time of their threads. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../../test/harness/requests.ts";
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

  /** The processor time so far of each thread of the nodes, supervisors and members, in microseconds by its id. */
  threadTimes(): Map<string, number> {
    const pids = this.servers.map(({ pid }) => `${pid}`);
    const times = new Map<string, number>();
    for (const pid of [...pids, ...childrenOf(pids)]) {
      for (const thread of readdirSync(`/proc/${pid}/task`)) {
        const nanoseconds = Number.parseInt(readProc(`${pid}/task/${thread}/schedstat`), 10);
        if (nanoseconds > 0) times.set(thread, nanoseconds / 1_000);
      }
    }
    return times;
  }
}

function childrenOf(parents: readonly string[]): string[] {
  return readdirSync("/proc").filter((pid) => {
    const parent = /^\d+$/.test(pid) && /^PPid:\s+(\d+)/m.exec(readProc(`${pid}/status`))?.[1];
    return typeof parent === "string" && parents.includes(parent);
  });
}

/** Empty if the process or thread has ended meanwhile. */
function readProc(path: string): string {
  try {
    return readFileSync(`/proc/${path}`, "utf8");
  } catch {
    return "";
  }
}
