/** What the overload benchmark needs from the machine: a core for its generator, and enough open files. */
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import process from "node:process";
import { openFiles } from "../../runtimes/system/open-files.ts";
import { CliError } from "../../src/program/platform/errors.ts";
import { whole } from "../bulk/comparison.ts";

export interface Cores {
  /** One sentence for the report. */
  readonly description: string;
  /** For `Server.wrapper`. A server must start on its cores, because runtimes size their thread pools by them. */
  readonly wrapper: readonly string[];
  /** Favours the generator during an open loop. Returns a function that ends this. */
  favourGenerator(): () => void;
  /** Lets this process, and those that it starts later, use all cores again. */
  release(): void;
}

const GENERATOR_NICE = -15;
/** Beside its clients' connections, a node keeps up to 1,024 for files and peers. The rest is for closing connections. */
const SPARE_FILES = { share: 0.5, max: 4_000 } as const;

/** Moves this process to the last of its cores and leaves the others to the servers, if that is wanted and possible. */
export function divideCores(isWanted: boolean): Cores {
  if (!isWanted) return shared("--generator shared was given");
  const all = allowedCores();
  const [own, others] = [all.slice(-1), all.slice(0, -1)];
  if (others.length === 0) return shared("there is only one");
  const { error, status, stderr } = spawnSync("taskset", pinning(own), { encoding: "utf8" });
  if (error !== undefined)
    return shared(`taskset, of util-linux, does not start (${error.message})`);
  if (status !== 0) return shared(`taskset failed (${stderr.trim()})`);
  return {
    description: `The generator has core ${own} to itself, and the servers run on ${others.join(", ")}.`,
    wrapper: ["taskset", "-c", others.join()],
    favourGenerator: () => () => undefined,
    release: () => void execFileSync("taskset", pinning(all)),
  };
}

function shared(reason: string): Cores {
  return {
    description: `The generator shares the servers' cores, because ${reason}.`,
    wrapper: [],
    favourGenerator: raisePriority,
    release: () => undefined,
  };
}

/** The arguments of taskset for all threads of this process. */
function pinning(cores: readonly number[]): string[] {
  return ["-a", "-p", "-c", cores.join(), String(process.pid)];
}

/** In a container they need not begin at 0. The kernel lists them like `2-4,7`. */
function allowedCores(): number[] {
  const status = readFileSync("/proc/self/status", "latin1");
  const list = /^Cpus_allowed_list:\s*(\S+)/m.exec(status)?.[1] ?? "0";
  return list.split(",").flatMap((range) => {
    const [first = 0, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
}

/** Otherwise the overloaded servers take the processor time that the generator needs, and so reduce their own load. */
function raisePriority(): () => void {
  const before = getPriority();
  try {
    setPriority(GENERATOR_NICE);
  } catch (error) {
    console.error(
      `The generator may fall behind, because only root can raise its priority: ${error}`,
    );
  }
  return () => setPriority(before);
}

/** The servers inherit this process's limit. @throws CliError if it is too low for any of the scenarios. */
export function requireOpenFiles(
  scenarios: readonly { readonly name: string; readonly connections: number }[],
): void {
  const limit = openFiles().limit ?? Number.POSITIVE_INFINITY;
  const filesFor = (connections: number): number =>
    connections + Math.min(SPARE_FILES.max, Math.ceil(connections * SPARE_FILES.share));
  const tooLarge = scenarios.filter(({ connections }) => filesFor(connections) > limit);
  if (tooLarge.length === 0) return;
  const needed = filesFor(Math.max(...tooLarge.map(({ connections }) => connections)));
  const names = tooLarge.map(({ name }) => name).join(", ");
  throw new CliError(
    `The limit on open files is ${whole(limit)}, which is too low for ${names}. ` +
      `Raise it with \`ulimit -n ${needed}\`, or choose other scenarios with --only.`,
  );
}
