/** Starts and stops the measured servers. Each is a child process that never outlives this one. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { NODE_FLAGS } from "../runtimes/cli/node-flags.ts";
import { bundleOf } from "../scripts/build/cached-bundle.ts";
import type { LoadOptions, LoadResult } from "./load.ts";

const ROOT = fileURLToPath(new URL("../", import.meta.url));
const LOOP_WATCH = fileURLToPath(new URL("loop-watch.mjs", import.meta.url));

/** The kernel counts processor time in hundredths of a second. */
export const CLOCK_TICK_MS = 10;

/** Offset from a node's client port to its peer port. */
export const PEER_PORT = 50;

/** A cluster that has too little processor time may never form. */
const READY_MAX_MS = 300_000;

export type Runtime = "node" | "bun";

const PRELOAD = { node: "--import", bun: "--preload" } as const;

/** The flags that `gyre dev` and the container image start Node with; the bare server gets the same. */
function flags(runtime: Runtime): readonly string[] {
  return runtime === "node" ? NODE_FLAGS : [];
}

/** An event loop stall, in ms. Time spent neither running nor waiting for a CPU was spent waiting for the disk. */
export interface LoopStall {
  /** Unix time. */
  readonly atMs: number;
  readonly tookMs: number;
  readonly ranMs: number;
  /** Time spent waiting for a CPU. */
  readonly waitedMs: number;
}

const children = new Set<ChildProcess>();
const folders = new Set<string>();

/** Kills the child when this process exits, including after an error or a signal. */
export function endWithThis(child: ChildProcess): void {
  children.add(child);
  child.once("exit", () => children.delete(child));
}

process.once("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
});
for (const [signal, code] of [
  ["SIGINT", 130],
  ["SIGTERM", 143],
  ["SIGHUP", 129],
] as const) {
  process.once(signal, () => process.exit(code));
}

/** Otherwise the benchmark would measure another program. */
async function assertFree(port: number): Promise<void> {
  const listener = createServer().listen(port, "127.0.0.1");
  await once(listener, "listening");
  listener.close();
  await once(listener, "close");
}

/** Runs a load in a process of its own, on Node, so that the client never shares a thread with what is measured. */
export async function runLoad(options: LoadOptions): Promise<LoadResult> {
  const client = fileURLToPath(new URL("load.ts", import.meta.url));
  const ran = promisify(execFile)(process.execPath, [client, JSON.stringify(options)]);
  endWithThis(ran.child);
  return JSON.parse((await ran).stdout) as LoadResult;
}

export class Server {
  readonly port: number;
  /** Called for each event loop stall. Takes effect at the next start. */
  onStall: ((stall: LoopStall) => void) | null = null;
  /** A command that the server's is appended to, and that must `exec` it. Takes effect at the next start. */
  wrapper: readonly string[] = [];
  /** Receives the server's stderr in place of ours. Takes effect at the next start. */
  logFile: string | null = null;
  readonly #command: readonly string[];
  readonly #readyUrl: string;
  readonly #preload: string | null;
  #child: ChildProcess | null = null;

  /** `preload` is the runtime's flag for preloading a module. */
  constructor(
    port: number,
    command: readonly string[],
    readyUrl: string,
    preload: string | null = null,
  ) {
    this.port = port;
    this.#command = command;
    this.#readyUrl = readyUrl;
    this.#preload = preload;
  }

  /** Resolves with the time to ready in ms, which it checks every `pollMs`. */
  async start(pollMs = 20, readyUrl = this.#readyUrl): Promise<number> {
    await assertFree(this.port);
    const startedMs = performance.now();
    const [program = "", ...args] = this.#command;
    const isWatched = this.onStall !== null && this.#preload !== null;
    const watch = isWatched ? [this.#preload, LOOP_WATCH] : [];
    const [first = "", ...rest] = [...this.wrapper, program, ...watch, ...args];
    const log = this.logFile === null ? "inherit" : openSync(this.logFile, "a");
    const child = spawn(first, rest, {
      stdio: ["ignore", "ignore", log, ...(isWatched ? ["ipc" as const] : [])],
    });
    if (log !== "inherit") closeSync(log);
    endWithThis(child);
    child.on("message", (stall) => this.onStall?.(stall as LoopStall));
    this.#child = child;
    child.once("exit", (code, signal) => {
      if (this.#child !== child) return;
      console.error(`server on ${this.port} ended: ${code ?? signal}`);
      if (this.logFile !== null) console.error(readFileSync(this.logFile, "utf8").slice(-2_000));
    });
    for (;;) {
      try {
        const response = await fetch(readyUrl);
        await response.arrayBuffer();
        if (response.ok) return performance.now() - startedMs;
      } catch {
        // Not listening yet.
      }
      if (child.exitCode !== null) throw new Error(`${program} does not start`);
      if (performance.now() - startedMs > READY_MAX_MS)
        throw new Error(`The server on port ${this.port} is not ready after ${READY_MAX_MS} ms`);
      await new Promise((resolve) => setTimeout(resolve, pollMs));
    }
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** Resident memory in MiB: current (VmRSS) or peak (VmHWM). */
  residentMiB(field: "VmRSS" | "VmHWM" = "VmRSS"): number {
    const status = readFileSync(`/proc/${this.#child?.pid}/status`, "utf8");
    return Math.round(Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1] ?? 0) / 1024);
  }

  /** Processor time spent so far, user and system, in ms. */
  cpuMs(threads: "all" | "main" = "all"): number {
    const { userMs, kernelMs } = this.times(threads);
    return userMs + kernelMs;
  }

  /** Like `cpuMs`, but from the scheduler's count of nanoseconds. It omits threads that have ended. */
  exactCpuMs(): number {
    const tasks = `/proc/${this.#child?.pid}/task`;
    let nanoseconds = 0;
    for (const task of readdirSync(tasks)) {
      nanoseconds += Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, "utf8"), 10);
    }
    return nanoseconds / 1e6;
  }

  times(threads: "all" | "main" = "all"): { readonly userMs: number; readonly kernelMs: number } {
    const pid = this.#child?.pid;
    const stat = readFileSync(
      `/proc/${pid}${threads === "main" ? `/task/${pid}` : ""}/stat`,
      "utf8",
    );
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return {
      userMs: Number(fields[11]) * CLOCK_TICK_MS,
      kernelMs: Number(fields[12]) * CLOCK_TICK_MS,
    };
  }

  /** kill -9. */
  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = null;
    if (child === null) return;
    const exited = once(child, "exit");
    child.kill("SIGKILL");
    await exited;
  }

  async stop(): Promise<void> {
    const child = this.#child;
    this.#child = null;
    if (child === null || child.exitCode !== null) return;
    const exited = once(child, "exit");
    child.kill("SIGTERM");
    await exited;
  }
}

/** A program of ours on one of the runtimes. */
function onRuntime(
  runtime: Runtime,
  port: number,
  args: readonly string[],
  ready: string,
  executable = `${ROOT}node_modules/.bin/${runtime}`,
): Server {
  const command = [executable, ...flags(runtime), ...args];
  return new Server(port, command, `http://127.0.0.1:${port}${ready}`, PRELOAD[runtime]);
}

export function bareServer(runtime: Runtime, port: number): Server {
  return onRuntime(runtime, port, [`${ROOT}bench/bare.ts`, String(port)], "/v1/kv/a/b");
}

/** Runs a command of `gyre` on Node, such as `import`. */
export function runCommand(args: readonly string[]): ChildProcess {
  const child = spawn(process.execPath, [bundleOf("node"), ...args], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  endWithThis(child);
  return child;
}

interface NodeOverrides {
  /** The runtime's executable. Default: the pinned one. */
  readonly executable?: string;
  readonly logLevel?: string;
  /** Flags for `gyre serve`. */
  readonly flags?: readonly string[];
  readonly runtimeFlags?: readonly string[];
  /** Runs the sources in this directory, unbundled as up to 0.3.0, instead of this checkout's bundle. */
  readonly root?: string;
  /** Runs this file instead of any sources, such as a bundle. */
  readonly entry?: string;
}

export const REGIONS = ["eu", "us", "ap"] as const;

interface ClusterShape {
  readonly name: string;
  /** The client port of the first node. */
  readonly port: number;
  /** How many nodes form the cluster. Further ones join it. */
  readonly founders: number;
  /** Where the others reach the first node, if not at its peer port. */
  readonly joinPort?: number;
}

/** Data directories of one run, removed at its end. */
export class Workspace {
  readonly path = mkdtempSync(join(tmpdir(), "gyre-bench-"));

  constructor() {
    folders.add(this.path);
  }

  /** Three nodes of floor.ts, on the ports that a cluster would have. */
  floor(port: number): Server[] {
    const ports = REGIONS.map((_, i) => port + i);
    return ports.map((own) => {
      const peerPorts = [own, ...ports.filter((other) => other !== own)].map(
        (at) => at + PEER_PORT,
      );
      const args = [`${ROOT}bench/floor.ts`, this.path, ...[own, ...peerPorts].map(String)];
      return onRuntime("node", own, args, "/readyz");
    });
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true });
  }

  /** One node. `name` selects its data directory, so reusing a name reuses the data. */
  node(runtime: Runtime, name: string, port: number, overrides: NodeOverrides = {}): Server {
    return this.#serve(runtime, name, port, [], overrides);
  }

  /** Three nodes in three regions, with a replication factor of 3. */
  cluster(runtime: Runtime, name: string, port: number, overrides: NodeOverrides = {}): Server[] {
    return REGIONS.map((_, i) => this.member(runtime, { name, port, founders: 3 }, i, overrides));
  }

  /** Node `index` of a cluster. Regions are assigned round robin. The first node creates the cluster. */
  member(runtime: Runtime, shape: ClusterShape, index: number, overrides: NodeOverrides): Server {
    const { name, port, founders, joinPort = port + PEER_PORT } = shape;
    const secret = join(this.path, `${name}-secret`);
    if (index === 0) writeFileSync(secret, `${"5".repeat(64)}\n`, { mode: 0o600 });
    const region = REGIONS[index % REGIONS.length] ?? "";
    const zone = Math.floor(index / REGIONS.length);
    const extra = [
      ...["--region", region, "--cluster-secret-file", secret],
      ...(zone === 0 ? [] : ["--zone", `z${zone}`]),
      ...(index === 0
        ? ["--bootstrap-expect", String(founders)]
        : ["--join", `http://127.0.0.1:${joinPort}`]),
    ];
    const directory = `${name}-${region}${zone === 0 ? "" : zone}`;
    return this.#serve(runtime, directory, port + index, extra, overrides);
  }

  #serve(
    runtime: Runtime,
    name: string,
    port: number,
    extra: readonly string[],
    overrides: NodeOverrides,
  ): Server {
    const { entry, root } = overrides;
    const args = [
      ...(overrides.runtimeFlags ?? []),
      entry ?? (root === undefined ? bundleOf(runtime) : `${root}runtimes/${runtime}.ts`),
      "serve",
      ...["--log-level", overrides.logLevel ?? "warn", ...(overrides.flags ?? [])],
      ...["--data", join(this.path, name)],
      ...["--listen", `127.0.0.1:${port}`, "--peer-listen", `127.0.0.1:${port + PEER_PORT}`],
      ...extra,
    ];
    return onRuntime(runtime, port, args, "/readyz", overrides.executable);
  }
}
