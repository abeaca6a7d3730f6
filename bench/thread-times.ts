/** Reads the processor time of servers' threads from the Linux scheduler. It includes their time in system calls. */
import { readdirSync, readFileSync } from "node:fs";
import type { ThreadTimes } from "./request-cost.ts";
import type { Server } from "./servers.ts";

/** A server includes its child processes, which are the members of a supervisor. Threads that have ended are missing. */
export function threadTimesOf(servers: readonly Server[]): ThreadTimes {
  const processes = readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map((pid) => ({ pid, parent: /^PPid:\s+(\d+)/m.exec(readProc(`${pid}/status`))?.[1] }));
  return servers.map((server) => {
    const own = `${server.pid}`;
    const children = processes.filter(({ parent }) => parent === own).map(({ pid }) => pid);
    const times = new Map<string, number>();
    for (const pid of [own, ...children]) {
      for (const thread of readdirSync(`/proc/${pid}/task`)) {
        const nanoseconds = Number.parseInt(readProc(`${pid}/task/${thread}/schedstat`), 10);
        if (nanoseconds > 0) times.set(thread, nanoseconds / 1_000);
      }
    }
    return times;
  });
}

/** True for a thread on which V8 or JavaScriptCore compiles. V8's also collects garbage. */
export function isCompilerThread(id: string): boolean {
  return /V8|JIT/.test(readProc(`${id}/comm`));
}

/** Empty if the process or thread has ended meanwhile. */
function readProc(path: string): string {
  try {
    return readFileSync(`/proc/${path}`, "utf8");
  } catch {
    return "";
  }
}
