/** Runs `gyre` as a process, and measures its time and memory. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import process from "node:process";
import { gyreCommand, type Runtime } from "./dev-cluster.ts";

const MEMORY_POLL_MS = 50;

export interface CommandOptions {
  readonly environment?: Readonly<Record<string, string>>;
  readonly directory?: string;
  /** The exit code that it must have. */
  readonly code?: number;
}

/** The most resident memory that the process has had, in MiB. 0 once it has ended. */
export function peakMib(pid: number | undefined): number {
  try {
    const kib = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
    return Math.round(Number(kib ?? 0) / 1024);
  } catch {
    return 0;
  }
}

/** `output` has both streams. @throws Error for another exit code. */
export async function measureCommand(
  runtime: Runtime,
  argv: readonly string[],
  { environment, directory, code: wanted = 0 }: CommandOptions = {},
): Promise<{ stdout: string; output: string; seconds: number; mib: number }> {
  const [command, ...entry] = gyreCommand(runtime);
  const startMs = performance.now();
  const child = spawn(command, [...entry, ...argv], {
    env: { ...process.env, ...environment },
    cwd: directory,
    stdio: ["ignore", "pipe", "pipe"],
  });
  let [stdout, output, mib] = ["", "", 0];
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk) => {
      output += chunk;
      if (stream === child.stdout) stdout += chunk;
    });
  }
  const polling = setInterval(() => {
    mib = Math.max(mib, peakMib(child.pid));
  }, MEMORY_POLL_MS);
  const [code] = await once(child, "close");
  clearInterval(polling);
  if (code !== wanted) throw new Error(`gyre ${argv.join(" ")} ended with ${code}: ${output}`);
  return { stdout, output, seconds: (performance.now() - startMs) / 1000, mib };
}
