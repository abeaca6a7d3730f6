/** Finds the members of a supervisor. Linux only. */
import { readdirSync, readFileSync } from "node:fs";

/** The process ids of the supervisor's running members, by stripe. */
export function membersOf(supervisor: number): Map<number, number> {
  const members = new Map<number, number>();
  for (const pid of readdirSync("/proc").map(Number).filter(Number.isInteger)) {
    if (statusOf(pid)?.parent !== supervisor || !isRunning(pid)) continue;
    const [, stripe] = /--member-index[\0=](\d+)/.exec(read(pid, "cmdline")) ?? [];
    if (stripe !== undefined) members.set(Number(stripe), pid);
  }
  return members;
}

/** An orphan that has exited stays a zombie in a container whose first process reaps nothing. */
export function isRunning(pid: number): boolean {
  return (statusOf(pid)?.state ?? "Z") !== "Z";
}

function statusOf(pid: number): { readonly state: string; readonly parent: number } | null {
  const [, state, parent] = /^.*\) (\S) (\d+) /s.exec(read(pid, "stat")) ?? [];
  return state === undefined ? null : { state, parent: Number(parent) };
}

/** Empty if the process is gone. */
function read(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch {
    return "";
  }
}
