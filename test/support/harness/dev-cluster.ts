/** A `gyre dev` cluster as a child process: real processes, real sockets, real files. For end-to-end tests. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { bundleOf } from "../../../scripts/build/cached-bundle.ts";
import { freePortRange } from "./ports.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

export const RUNTIMES = ["node", "bun", "deno"] as const;
export type Runtime = (typeof RUNTIMES)[number];

export interface DevNode {
  readonly number: number;
  readonly region: string;
  readonly url: string;
  pid: number;
}

/**
 * The command that starts `gyre` on a runtime, from the sources in `root` (with a trailing slash). With E2E_BUNDLED=1
 * in the environment, it runs a bundle of them.
 */
export function gyreCommand(runtime: Runtime, root = ROOT): readonly [string, ...string[]] {
  if (process.env["E2E_BUNDLED"] === "1") return bundledCommand(runtime, root);
  return commandOf(runtime, `${root}runtimes/${runtime}.ts`);
}

/** Like `gyreCommand`, but always runs a bundle, which starts faster. */
export function bundledCommand(runtime: Runtime, root = ROOT): readonly [string, ...string[]] {
  return commandOf(runtime, bundleOf(runtime, root));
}

export function commandOf(runtime: Runtime, entry: string): readonly [string, ...string[]] {
  const program = `${ROOT}node_modules/.bin/${runtime}`;
  return runtime === "deno" ? [program, "run", "-A", entry] : [program, entry];
}

/** Offset from a `gyre dev` node's client port to its peer port. */
const PEER_PORT_OFFSET = 1_000;

/** A `--port` for `gyre dev` whose client and peer ports were all free a moment ago. */
export function freeDevPort(nodes: number): Promise<number> {
  const clients = Array.from({ length: nodes }, (_, index) => index);
  return freePortRange([...clients, ...clients.map((each) => each + PEER_PORT_OFFSET)]);
}

export class DevCluster {
  readonly nodes: DevNode[] = [];
  readonly #program: readonly [string, ...string[]];
  readonly #directory: string;
  readonly #data: string;
  readonly #args: readonly string[];
  readonly #children: ChildProcess[] = [];

  constructor(options: {
    readonly runtime: Runtime;
    readonly data: string;
    readonly port: number;
    readonly nodes: number;
    readonly flags?: readonly string[];
    /** An installed `gyre` instead of the sources, and the directory in which it is called. */
    readonly installed?: { readonly program: readonly [string, ...string[]]; readonly at: string };
  }) {
    this.#program = options.installed?.program ?? gyreCommand(options.runtime);
    this.#directory = options.installed?.at ?? ROOT;
    this.#data = options.data;
    this.#args = [
      ...["--nodes", String(options.nodes), "--data", options.data],
      ...["--port", String(options.port), "--runtime", options.runtime],
      ...(options.flags ?? []),
    ];
  }

  /** Resolves when `cluster ready` was printed. @throws Error with the output when the process ends before. */
  async start(): Promise<void> {
    await this.#run([], (line) => line.startsWith("cluster ready"));
    this.nodes.sort((a, b) => a.number - b.number);
  }

  node(number: number): DevNode {
    const node = this.nodes.find((one) => one.number === number);
    if (node === undefined) throw new Error(`No node ${number}`);
    return node;
  }

  /** kill -9 of one node's process. */
  kill(number: number): void {
    process.kill(this.node(number).pid, "SIGKILL");
  }

  /** Starts a killed node again, as a user would: `gyre dev --only N`. Resolves when it says that it is ready. */
  async restart(number: number): Promise<void> {
    await this.#run(["--only", String(number)], (line) => line.startsWith(`node=${number} `));
  }

  /** SIGINT to every `gyre dev`; resolves when all have ended. Returns their exit codes. */
  async stop(): Promise<(number | null)[]> {
    const codes = this.#children.map(async (child) => {
      if (child.exitCode !== null || child.signalCode !== null) return child.exitCode;
      const exited = once(child, "exit");
      child.kill("SIGINT");
      await exited;
      return child.exitCode;
    });
    return Promise.all(codes);
  }

  async #run(extra: readonly string[], isReady: (line: string) => boolean): Promise<void> {
    const [command, ...prefix] = this.#program;
    const child = spawn(command, [...prefix, "dev", ...this.#args, ...extra], {
      cwd: this.#directory,
      // For the scripts that run without state-folder.ts.
      env: { XDG_STATE_HOME: `${this.#data}/state`, ...process.env },
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.#children.push(child);
    const output: string[] = [];
    await new Promise<void>((resolve, reject) => {
      const read = (line: string): void => {
        output.push(line);
        this.#note(line);
        if (isReady(line)) resolve();
      };
      createInterface({ input: child.stdout }).on("line", read);
      createInterface({ input: child.stderr }).on("line", read);
      child.once("error", reject);
      child.once("exit", (code) => {
        reject(new Error(`gyre dev ended with ${code}:\n${output.join("\n")}`));
      });
    });
  }

  #note(line: string): void {
    const match = /^node=(\d+) region=(\S+) url=(\S+) pid=(\d+) ready/.exec(line);
    if (match === null) return;
    const [, number = "", region = "", url = "", pid = ""] = match;
    const known = this.nodes.find((node) => node.number === Number(number));
    if (known !== undefined) known.pid = Number(pid);
    else this.nodes.push({ number: Number(number), region, url, pid: Number(pid) });
  }
}

/** True while a process with this id exists. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}
