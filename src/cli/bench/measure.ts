/** Runs a workload, first as a warm-up and then measured, and counts what its operations do. */
import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { startProgress } from "../../program/text/progress.ts";
import { Histogram } from "./histogram.ts";
import { type LoopResult, runLoop, type Turn } from "./loop.ts";
import type { OperationName, Workload } from "./workloads.ts";

export interface Pace {
  readonly seconds: number;
  readonly warmupSeconds: number;
  readonly concurrency: number;
  /** Operations per second. Null for a closed loop. */
  readonly rate: number | null;
}

export interface Run {
  readonly platform: Platform;
  readonly workload: Workload;
  /** One for each server. They take turns, and none retries. */
  readonly clients: readonly GyreClient[];
  readonly isQuiet: boolean;
  readonly stop: AbortSignal;
}

export class BenchTally {
  /** Of the operations that succeeded. */
  readonly latencies = new Histogram();
  /** Those of them that ended before the run did. Only they count as throughput. */
  inTime = 0;
  failed = 0;
}

export interface Failure {
  readonly code: string;
  readonly count: number;
  /** Of the first one. */
  readonly message: string;
}

export class Counts {
  readonly all = new BenchTally();
  readonly byName = new Map<OperationName, BenchTally>();
  readonly failures = new Map<string, Failure>();
  notFound = 0;

  succeeded(name: OperationName, latencyMs: number, isInTime: boolean): void {
    for (const tally of this.#talliesOf(name)) {
      tally.latencies.add(latencyMs);
      if (isInTime) tally.inTime++;
    }
  }

  failed(name: OperationName, error: unknown): void {
    for (const tally of this.#talliesOf(name)) tally.failed++;
    const code = error instanceof GyreError ? error.code : "no_response";
    const message = error instanceof Error ? error.message : String(error);
    const before = this.failures.get(code) ?? { code, count: 0, message };
    this.failures.set(code, { ...before, count: before.count + 1 });
  }

  #talliesOf(name: OperationName): readonly BenchTally[] {
    const tally = this.byName.get(name) ?? new BenchTally();
    this.byName.set(name, tally);
    return [this.all, tally];
  }
}

export interface Measured extends LoopResult {
  readonly counts: Counts;
}

/** Lets an open loop finish its backlog after a stall near the end, and bounds a run whose rate is too high. */
const CATCH_UP_MS = 5_000;

/** Null if it was stopped during the warm-up. */
export async function measure(run: Run, pace: Pace): Promise<Measured | null> {
  // The warm-up is a loop of its own, so that its backlog does not count against the measurement.
  if (pace.warmupSeconds > 0) await runPhase(run, pace, "warming up", pace.warmupSeconds, 0);
  if (run.stop.aborted) return null;
  return await runPhase(run, pace, "measuring", pace.seconds, CATCH_UP_MS);
}

async function runPhase(
  { platform, workload, clients, isQuiet, stop }: Run,
  { concurrency, rate }: Pace,
  label: string,
  seconds: number,
  catchUpMs: number,
): Promise<Measured> {
  const { clock } = platform;
  const durationMs = seconds * 1000;
  const counts = new Counts();
  const progress = startProgress(platform, label, durationMs, isQuiet);
  const note = () => `${counts.all.latencies.count} succeeded, ${counts.all.failed} failed`;
  const operate = async ({ index, dueMs, endMs }: Turn): Promise<void> => {
    const { name, run } = workload.next();
    try {
      const isFound = await run(clients[index % clients.length] as GyreClient);
      const nowMs = clock.monotonicMs();
      counts.succeeded(name, nowMs - dueMs, nowMs <= endMs && !stop.aborted);
      if (!isFound) counts.notFound++;
    } catch (error) {
      counts.failed(name, error);
    }
    progress.update(durationMs - Math.max(0, endMs - clock.monotonicMs()), note());
  };
  const result = await runLoop(clock, { durationMs, concurrency, rate, catchUpMs, stop }, operate);
  await progress.end(note());
  return { ...result, counts };
}
