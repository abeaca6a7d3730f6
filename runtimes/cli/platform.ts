/** The CLI's Platform for Node, Bun and Deno, which all provide node:fs, node:child_process and node:process. */
import { fstatSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import process from "node:process";
import { VERSION } from "../../src/config/node-config.ts";
import type { Output, Platform, ProgressBar } from "../../src/program/platform/platform.ts";
import { isRootsOwn, keepOwnerOf } from "../system/directory-owner.ts";
import { exitWithoutWrites } from "../system/exit.ts";
import { ignoreInGit } from "../system/git-ignore.ts";
import { withPriority } from "../system/journal.ts";
import { systemClock } from "../system/system-clock.ts";
import { systemCrypto } from "../system/system-crypto.ts";
import { createSystemRandom } from "../system/system-random.ts";
import { usableCores, usableMemoryBytes } from "../system/usable-cores.ts";
import { isInRange } from "./address-range.ts";
import { confirm } from "./confirm.ts";
import { fetchPatiently } from "./patient-fetch.ts";
import { pipeOutputOnDeno } from "./pipe-output-deno.ts";
import { cliFiles, createSha256, streamOfDescriptor } from "./platform-files.ts";
import { commandLine, type Program, shellCommand, spawnGyre } from "./platform-spawn.ts";
import { createProgressBar } from "./progress-bar.ts";
import { trusting } from "./trusting-fetch.ts";

const STDIN = 0;
const STDOUT = 1;
const PARENT_INTERVAL_MS = 250;
const CLEAR_SCREEN = "\u001b[H\u001b[2J";
const STOP_SIGNALS = ["SIGINT", "SIGTERM"] as const;

export function createPlatform(
  program: Program,
  { startNode, openDataWorld, sources }: Pick<Platform, "startNode" | "openDataWorld" | "sources">,
): Platform {
  return {
    runtime: program.runtime,
    version: VERSION,
    command: shellCommand(program),
    environment: process.env,
    stdout:
      program.runtime === "deno" && isStdoutPipe() ? pipeOutputOnDeno() : outputTo(process.stdout),
    stderr: withPriorities(outputTo(process.stderr)),
    stdin: {
      isTerminal: process.stdin.isTTY === true,
      fileBytes: stdinFileBytes,
      stream: () =>
        stdinFileBytes() !== null ? streamOfDescriptor(STDIN) : streamOf(process.stdin),
    },
    files: cliFiles,
    sources,
    fetch: (input, init) => fetch(input, init),
    fetchPatiently,
    trusting,
    fetchBucket: async (url, request) =>
      (await import("./bucket-fetch.ts")).fetchBucket(url, request),
    isInRange,
    clock: systemClock,
    random: createSystemRandom(),
    sha256: createSha256,
    crypto: systemCrypto,
    progressBar,
    clearScreen: () => void process.stdout.write(CLEAR_SCREEN),
    confirm,
    onStopSignal,
    exitNow: exitWithoutWrites,
    startNode,
    openMachineHost: async (config) => {
      const { openMachineHost } = await import("../machine/machine-host.ts");
      return await openMachineHost(commandLine(program, program.runtime), config);
    },
    usableCores: () => usableCores(),
    usableMemoryBytes: () => usableMemoryBytes(),
    openDataWorld,
    keepOwnerOf,
    ignoreInGit,
    isRootsOwn,
    openMachine: async () => (await import("./machine.ts")).createMachine(program),
    spawnGyre: (options) => spawnGyre(program, options),
    isPortFree,
  };
}

function stdinFileBytes(): number | null {
  const information = fstatSync(STDIN);
  return information.isFile() ? information.size : null;
}

function isStdoutPipe(): boolean {
  const information = fstatSync(STDOUT);
  return information.isFIFO() || information.isSocket();
}

function outputTo(stream: NodeJS.WriteStream): Output {
  // Without a listener, a closed pipe would crash the process. The write callback reports the error anyway.
  stream.on("error", () => undefined);
  return {
    isTerminal: stream.isTTY === true,
    write: (data) =>
      new Promise((resolve, reject) => {
        stream.write(data, (error) => (error ? reject(error) : resolve()));
      }),
  };
}

function withPriorities(stderr: Output): Output {
  return {
    ...stderr,
    write: (data, level) => {
      if (typeof data !== "string") return stderr.write(data);
      const implied = data.startsWith("warning: ") ? "warning" : "info";
      return stderr.write(withPriority(data, level ?? implied));
    },
  };
}

function streamOf(source: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const chunks = source[Symbol.asyncIterator]();
  return new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      const { done, value } = await chunks.next();
      if (done === true) controller.close();
      else controller.enqueue(value);
    },
    cancel: async () => {
      await chunks.return?.();
    },
  });
}

function progressBar(total: number, label: string): ProgressBar | null {
  if (process.stderr.isTTY !== true || process.env["CI"] !== undefined) return null;
  return createProgressBar(process.stderr, total, label);
}

function onStopSignal(act: (signal: string) => void): () => void {
  const signals = isHangupIgnored() ? STOP_SIGNALS : ([...STOP_SIGNALS, "SIGHUP"] as const);
  let isAsked = false;
  const stop = (signal: string): void => {
    // A closing terminal may send SIGHUP twice, which is not a request to skip the clean shutdown.
    if (signal === "SIGHUP" && isAsked) return;
    isAsked = true;
    act(signal);
  };
  for (const signal of signals) process.on(signal, stop);
  const forgetParent = onLostNpx(() => stop("SIGTERM"));
  return () => {
    forgetParent();
    for (const signal of signals) process.off(signal, stop);
  };
}

/**
 * npx runs gyre through a shell. A signal sent to npx alone ends that shell and never reaches us, which would leave the
 * cluster of `gyre dev` running. A new parent process reveals it.
 */
function onLostNpx(act: () => void): () => void {
  const { npm_lifecycle_event: event, npm_lifecycle_script: script = "" } = process.env;
  if (event !== "npx" || !/^'?gyre\b/.test(script)) return () => undefined;
  const parent = process.ppid;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    act();
  }, PARENT_INTERVAL_MS);
  timer.unref();
  return () => clearInterval(timer);
}

/** True under `nohup`. Node and Deno reset the signal to its default action; Bun leaves it ignored, and so do we. */
function isHangupIgnored(): boolean {
  try {
    const ignored = /^SigIgn:\s*([0-9a-f]+)$/m.exec(readFileSync("/proc/self/status", "latin1"));
    return (Number.parseInt(ignored?.[1]?.slice(-1) ?? "0", 16) & 1) === 1;
  } catch {
    // Only Linux has this file.
    return false;
  }
}

function isPortFree(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });
}
