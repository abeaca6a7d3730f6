import process from "node:process";
import type { ProcessStats } from "../../src/env/process-stats.ts";
import { openFiles } from "./open-files.ts";

export function processStats(): ProcessStats {
  const { user, system } = process.cpuUsage();
  const { count, limit } = openFiles();
  return {
    cpuSeconds: (user + system) / 1e6,
    residentBytes: residentBytes(),
    startedAtMs: Math.round(performance.timeOrigin),
    openFiles: count,
    openFilesMax: limit,
  };
}

/** Null while no file descriptor is free, because Linux reports it in a file. */
function residentBytes(): number | null {
  try {
    return process.memoryUsage.rss();
  } catch {
    return null;
  }
}
