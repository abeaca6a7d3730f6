/** Preloaded into a node. On SIGUSR2 it prints how many full garbage collections it has run since the last signal. */
import process from "node:process";
import { GCProfiler } from "node:v8";
import { isMainThread } from "node:worker_threads";

if (isMainThread) {
  const profiler = new GCProfiler();
  profiler.start();
  process.on("SIGUSR2", () => {
    const full = profiler.stop().statistics.filter(({ gcType }) => gcType === "MarkSweepCompact");
    profiler.start();
    process.stderr.write(`full collections: ${full.length}\n`);
  });
}
