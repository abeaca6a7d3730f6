/** Spreads seeds and schedules over child processes. Each child gets the next seed when it finishes one. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { coreWaitMs } from "../../runtimes/system/core-wait.ts";
import { createSystemHasher } from "../../runtimes/system/system-hasher.ts";
import type { Variant } from "./profile.ts";
import { runSeed, type SeedResult } from "./run-seed.ts";

const MAIN = fileURLToPath(new URL("./main.ts", import.meta.url));
const SCHEDULES_MAIN = fileURLToPath(new URL("./directed/main.ts", import.meta.url));
/**
 * A seed that takes longer fails, and its child is killed. Where the system tells, its waits for a core do not count,
 * because the gate runs seeds at a low priority.
 * A real hang is a loop of microtasks, in which no virtual time passes and no deadline fires.
 */
export const SEED_LIMIT_MS = 120_000;
/** The limit is counted in ticks, so a run that was suspended for an hour misses only one tick and continues. */
const TICK_MS = 1_000;

export interface SeedJob extends Variant {
  readonly seed: number;
}

/** Runs all seeds, `jobs` at a time, and calls `onResult` as each one finishes. */
export async function runSeeds(
  seeds: readonly SeedJob[],
  jobs: number,
  onResult: (result: SeedResult, job: SeedJob) => void,
): Promise<void> {
  let done = 0;
  let next = 0;
  const task = async (): Promise<void> => {
    const child = startChild(MAIN);
    try {
      for (let at = next++; at < seeds.length; at = next++) {
        const job = seeds[at] as SeedJob;
        onResult(await child.run(job), job);
        showProgress(++done, seeds.length);
      }
    } finally {
      child.end();
    }
  };
  await Promise.all(Array.from({ length: Math.min(jobs, seeds.length) }, task));
}

/** Plays each schedule once, and prints a line for each. Returns how many failed; all of a child that crashes do. */
export async function runSchedulesInChildren(
  names: readonly string[],
  jobs: number,
): Promise<number> {
  const play = (share: readonly string[]): Promise<number> =>
    new Promise((resolve) => {
      const args = [...runtimeFlagsOfChild(), SCHEDULES_MAIN, "--only", share.join()];
      execFile(process.execPath, args, { maxBuffer: 1 << 26 }, (_error, stdout, stderr) => {
        const totals = /^(\d+) passed, \d+ failed\n/m;
        process.stdout.write(stdout.replace(totals, ""));
        process.stderr.write(stderr);
        resolve(share.length - Number(totals.exec(stdout)?.[1] ?? 0));
      });
    });
  const shares = Array.from({ length: Math.min(jobs, names.length) }, (_, job) =>
    names.filter((_name, index) => index % jobs === job),
  );
  return (await Promise.all(shares.map(play))).reduce((sum, failed) => sum + failed, 0);
}

interface SeedChild {
  run(job: SeedJob): Promise<SeedResult>;
  end(): void;
}

/**
 * These flags save a quarter of each seed's time. A world is tens of MiB of short-lived objects, and V8's default young
 * generation spends a tenth of the time moving them. Unread stack traces cost another tenth. Helper threads only
 * contend when every processor already runs a job.
 */
const NODE_FLAGS = [
  "--min-semi-space-size=64",
  "--max-semi-space-size=64",
  "--stack-trace-limit=0",
  "--single-threaded",
];

export function runtimeFlagsOfChild(): readonly string[] {
  if ("Deno" in globalThis) return ["run", "-A"];
  return "Bun" in globalThis ? [] : NODE_FLAGS;
}

/** Starts a child with `--serve`, which reads seeds from stdin and writes one result line for each. */
export function startChild(main: string): SeedChild {
  const runtimeFlags = runtimeFlagsOfChild();
  const args = [...runtimeFlags, main, "--serve"];
  const child: ChildProcess = spawn(process.execPath, args, {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const { stdin, stdout } = child;
  if (stdin === null || stdout === null) throw new Error("a child without pipes");
  let resolve: ((line: string) => void) | null = null;
  let reject: ((error: Error) => void) | null = null;
  createInterface({ input: stdout }).on("line", (line) => resolve?.(line));
  child.on("exit", (code) => reject?.(new Error(`a simulator process ended with ${code}`)));
  const waitedMs = (): number =>
    coreWaitMs(() => readFileSync(`/proc/${child.pid}/schedstat`, "latin1")) ?? 0;
  return {
    run: async (job) => {
      let ticks = 0;
      const waitedBeforeMs = waitedMs();
      const timer = setInterval(() => {
        const lostMs = Math.max(0, waitedMs() - waitedBeforeMs);
        if (++ticks * TICK_MS - lostMs < SEED_LIMIT_MS) return;
        reject?.(new Error(`seed ${job.seed} took more than ${SEED_LIMIT_MS} ms`));
        child.kill("SIGKILL");
      }, TICK_MS);
      try {
        const line = await new Promise<string>((onLine, onEnd) => {
          resolve = onLine;
          reject = onEnd;
          stdin.write(`${JSON.stringify(job)}\n`);
        });
        return JSON.parse(line) as SeedResult;
      } finally {
        clearInterval(timer);
        resolve = null;
        reject = null;
      }
    },
    end: () => stdin.end(),
  };
}

export async function serveSeeds(): Promise<void> {
  const hasher = await createSystemHasher();
  // A lossy network causes thousands of errors. Their unread stack traces would take a sixth of the time.
  Error.stackTraceLimit = 0;
  for await (const line of createInterface({ input: process.stdin })) {
    const { seed, ...variant }: SeedJob = JSON.parse(line);
    const result = await runSeed(seed, hasher, variant);
    process.stdout.write(`${JSON.stringify(result)}\n`);
  }
}

function showProgress(done: number, all: number): void {
  if (process.stderr.isTTY) process.stderr.write(`\r${done}/${all}${done === all ? "\n" : ""}`);
}
