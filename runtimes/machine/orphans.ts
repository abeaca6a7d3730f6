/**
 * Ends the members that a killed supervisor has left. They stop by themselves, but that takes time, and a paused one
 * cannot. Each member is noted by an empty file `pid-N`, which needs no free block.
 */
import { spawnSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import type { Logger } from "../../src/env/logger.ts";
import { STOP_TIMEOUT_MS } from "../../src/program/platform/supervision.ts";
import { readIfThere } from "../system/read-if-there.ts";
import { signalProcess } from "../system/signal-process.ts";
import { removeIfPossible } from "./run-directory.ts";

const POLL_MS = 50;
/** If it is still there by then, it waits for its disk, and the start fails on its lock. */
const KILL_TIMEOUT_MS = 5_000;

/** Returns the function that takes the note back. */
export function notePid(directory: string, pid: number, logger: Logger): () => void {
  const path = join(directory, `pid-${pid}`);
  try {
    writeFileSync(path, "");
  } catch (error) {
    logger.warn("pid-not-noted", { pid, error: String(error) });
  }
  return () => removeIfPossible(path);
}

/** REQUIRES: the caller holds the lock of `directory`, so no member of `root` has a supervisor. */
export async function endOrphans(directory: string, root: string, logger: Logger): Promise<void> {
  const notes = readdirSync(directory).filter((name) => /^pid-[1-9]\d*$/.test(name));
  const end = async (name: string): Promise<void> => {
    const pid = Number(name.slice("pid-".length));
    // The pid may be another program's by now, or the directory may be a copy of one that is in use.
    // Only its index tells a member from a supervisor, such as this process.
    const isMember = (): boolean => {
      const command = commandOf(pid);
      return (
        command.includes(` serve --data=${root} --cores=`) && command.includes(" --member-index=")
      );
    };
    if (isMember()) {
      logger.warn("orphan-stopping", { pid });
      // If it is another user's, the start fails on its lock.
      signalProcess(pid, "SIGTERM");
      signalProcess(pid, "SIGCONT");
      if (!(await hasEndedWithin(pid, STOP_TIMEOUT_MS)) && isMember()) {
        signalProcess(pid, "SIGKILL");
        if (!(await hasEndedWithin(pid, KILL_TIMEOUT_MS))) return;
      }
    }
    removeIfPossible(join(directory, name));
  };
  await Promise.all(notes.map(end));
}

/** Empty if there is no such process. */
function commandOf(pid: number): string {
  if (process.platform === "linux")
    return readIfThere(`/proc/${pid}/cmdline`).replaceAll("\0", " ");
  const args = ["-ww", "-o", "command=", "-p", String(pid)];
  return spawnSync("ps", args, { encoding: "utf8" }).stdout ?? "";
}

async function hasEndedWithin(pid: number, timeoutMs: number): Promise<boolean> {
  const untilMs = performance.now() + timeoutMs;
  while (!hasEnded(pid)) {
    if (performance.now() > untilMs) return false;
    await sleep(POLL_MS);
  }
  return true;
}

/** A zombie has closed its files once its last other thread is gone. Nobody may ever reap it. */
function hasEnded(pid: number): boolean {
  if (process.platform !== "linux") return !commandOf(pid).includes(" serve ");
  const status = readIfThere(`/proc/${pid}/status`);
  return status === "" || (/^State:\s+Z/m.test(status) && /^Threads:\s+1$/m.test(status));
}
