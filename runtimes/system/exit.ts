/** Ends a process that may have a database open, without letting the runtime write to it. */
import process from "node:process";
import { PATH_REPLACED } from "../../src/env/env.ts";
import { FAIL_STOP_EXIT_CODE } from "../../src/program/platform/supervision.ts";

/**
 * One function for each open database that the runtime would checkpoint when the process exits. It takes the file away
 * from SQLite, and returns false if it cannot. Only Bun needs them: `process.exit` of Node and Deno closes no database.
 */
export const detachBeforeExit = new Set<() => boolean>();

/**
 * One function for each checkpoint thread. It closes the thread's connection, which would otherwise outlive the
 * database's first one and checkpoint in its place. It returns false if it cannot.
 */
export const endBeforeExit = new Set<() => boolean>();

/** `process.exit`, except that a database which is still open stays as a crash would leave it. */
export function exitWithoutWrites(code: number): never {
  if ([...endBeforeExit, ...detachBeforeExit].every((prepare) => prepare())) process.exit(code);
  signalSelf("SIGKILL");
  // The last resort, because it may write a core dump.
  process.abort();
}

let isExitGuarded = false;

/**
 * For a database that had to stay open in a process that is not Gyre's own. If that process ends because it has no work
 * left, the runtime closes the database, and so checkpoints. `isStillOpen` is called at the exit, and may close it
 * safely. Otherwise the process ends before the runtime's cleanup. Only the first call has an effect.
 */
export function exitWithoutWritesIf(isStillOpen: () => boolean): void {
  if (isExitGuarded) return;
  isExitGuarded = true;
  const onExit = (code: number): void => {
    if (isStillOpen()) exitWithoutWrites(Number(process.exitCode ?? code));
  };
  // Later listeners would not run, so this one moves behind the application's.
  const listenLast = (): void => void process.off("exit", onExit).once("exit", onExit);
  listenLast();
  process.on("beforeExit", listenLast);
}

/**
 * Ends the process after a fail-stop. A signal is the most abrupt way. But the kernel drops the signals that process 1
 * of a container sends to itself (pid_namespaces(7)), and Deno may lack the permission to send one.
 */
export function endAbruptly(cause: unknown): never {
  // This signal tells deploy/gyre.service not to restart the node.
  if (cause === PATH_REPLACED && process.platform === "linux") signalSelf("SIGALRM");
  signalSelf("SIGKILL");
  process.removeAllListeners("exit");
  exitWithoutWrites(FAIL_STOP_EXIT_CODE);
}

/** Set in a process that has replaced another. */
const RESTARTED = "_GYRE_RESTARTED";

/**
 * Runs `command` in place of this process, under the same id. As in a crash, nothing more is written and the kernel
 * drops the locks. It does so once, because a cause that comes back, such as a full disk, would otherwise loop. Returns
 * if it has restarted before, or the runtime cannot: Deno, Windows, and Node before 22.15.
 */
export function restartInPlace(command: readonly [string, ...string[]]): void {
  try {
    if (process.env[RESTARTED] !== undefined) return;
    process.execve?.(command[0], command, { ...process.env, [RESTARTED]: "1" });
  } catch {
    // The caller ends the process, and a service manager or the operator restarts it.
  }
}

function signalSelf(signal: "SIGALRM" | "SIGKILL"): void {
  try {
    process.kill(process.pid, signal);
  } catch {
    // The caller tries the next way.
  }
}
