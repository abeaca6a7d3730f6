/** Runs one command, with its output in a log file. */
import { spawn } from "node:child_process";
import { appendFileSync, closeSync, openSync, readFileSync } from "node:fs";
import process from "node:process";
import type { Ended } from "./progress.ts";
import type { Run } from "./step.ts";

/** A run that takes longer is considered hung. */
const RUN_TIMEOUT_MS = 7_200_000;
/** After SIGTERM, a run has this long to remove its nodes, mounts and network namespaces. */
const CLEANUP_MS = 30_000;

/** Each run leads a process group, so that a signal also reaches what npm has started. */
const groups = new Set<number>();

function signalGroup(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-pid, signal);
  } catch {
    // All its processes have ended.
  }
}

export function stopAll(): void {
  for (const pid of groups) signalGroup(pid, "SIGTERM");
}

export function execute({ command, env }: Run, log: string, slot: number): Promise<Ended> {
  const [program, ...args] = command;
  const startMs = performance.now();
  const file = openSync(log, "w");
  const child = spawn(program, args, {
    // test/support/harness/ports.ts gives each worker of vitest its own range of ports, and so each slot.
    env: { ...process.env, ...env, REQUIRE_HISTORY: "1", VITEST_POOL_ID: String(slot) },
    stdio: ["ignore", file, file],
    detached: true,
  });
  closeSync(file);
  child.on("error", (error) => appendFileSync(log, `${error}\n`));
  const { pid } = child;
  const timers: NodeJS.Timeout[] = [];
  if (pid !== undefined) {
    groups.add(pid);
    timers.push(
      setTimeout(signalGroup, RUN_TIMEOUT_MS, pid, "SIGTERM"),
      setTimeout(signalGroup, RUN_TIMEOUT_MS + CLEANUP_MS, pid, "SIGKILL"),
    );
  }
  return new Promise((resolve) => {
    child.on("close", (status) => {
      for (const timer of timers) clearTimeout(timer);
      if (pid !== undefined) {
        groups.delete(pid);
        // Nodes that a failed run has left behind would disturb the next.
        signalGroup(pid, "SIGKILL");
      }
      const seconds = (performance.now() - startMs) / 1_000;
      resolve({ status, output: readFileSync(log, "utf8"), seconds });
    });
  });
}
