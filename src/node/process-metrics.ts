/** The metrics of the whole process. Those that every Prometheus client exports have their standard names. */
import { Durations, type Metric } from "../core/base/metrics.ts";
import type { Clock } from "../env/clock.ts";
import type { ProcessStats } from "../env/process-stats.ts";
import type { Worker } from "../env/worker.ts";

const SAMPLE_MS = 100;
const DELAY_BOUNDS_SECONDS = [0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5];

/** As a worker, it measures how late its own timer fires. That works the same on all three runtimes. */
export class ProcessMetrics implements Worker {
  readonly name = "event-loop-delay";
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #stats: () => ProcessStats;
  readonly #delays = new Durations(DELAY_BOUNDS_SECONDS);
  #dueMs: number | null = null;

  constructor(clock: Pick<Clock, "monotonicMs">, stats: () => ProcessStats) {
    this.#clock = clock;
    this.#stats = stats;
  }

  step(): Promise<number> {
    const nowMs = this.#clock.monotonicMs();
    if (this.#dueMs !== null) this.#delays.record(Math.max(0, nowMs - this.#dueMs));
    this.#dueMs = nowMs + SAMPLE_MS;
    return Promise.resolve(SAMPLE_MS);
  }

  collect(): Metric[] {
    return [
      ...statsMetrics(this.#stats()),
      this.#delays.histogram(
        "gyre_event_loop_delay_seconds",
        "How late a timer fires, sampled ten times a second. Requests wait about as long.",
      ),
    ];
  }
}

export function statsMetrics(stats: ProcessStats): Metric[] {
  const { cpuSeconds, residentBytes, startedAtMs, openFiles, openFilesMax } = stats;
  const figures = [
    ["process_cpu_seconds_total", "User and system processor time.", cpuSeconds],
    ["process_resident_memory_bytes", "Resident memory.", residentBytes],
    ["process_start_time_seconds", "When the process started.", startedAtMs / 1000],
    ["process_open_fds", "Open files and sockets.", openFiles],
    ["process_max_fds", "The limit on open files and sockets.", openFilesMax],
  ] as const;
  return figures.flatMap(([name, help, value]): Metric[] => {
    const type = name.endsWith("_total") ? "counter" : "gauge";
    return value === null ? [] : [{ type, name, help, value }];
  });
}
