/** Signals to other processes, which may end at any moment. */
import type { ChildProcess } from "node:child_process";
import process from "node:process";

export function signalProcess(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {
    // It has just ended, or is another user's.
  }
}

/**
 * Replaces `child.kill`. Deno's sends only the first signal, and then reports that one as the child's end, whatever its
 * exit code was.
 */
export function signalChild(child: ChildProcess, name: NodeJS.Signals): void {
  // Another process may get the id of a child that has exited.
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  signalProcess(child.pid, name);
}
