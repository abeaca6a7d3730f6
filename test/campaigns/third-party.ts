/** Starts a third-party server that stops by itself, even if this process is killed. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { until } from "../support/harness/requests.ts";

const LIFE_SECONDS = 1_800;

/** Resolves, with the function that stops it, when `isReady` holds. @throws Error with its output if it exits. */
export async function startServer(
  command: readonly string[],
  directory: string,
  isReady: () => Promise<boolean> | boolean,
  lifeSeconds = LIFE_SECONDS,
): Promise<() => Promise<void>> {
  const words = ["--signal=KILL", `${lifeSeconds}`, ...command];
  // Not a pipe, which would fill up and block the server while this process waits for a command.
  const logFolder = mkdtempSync(join(tmpdir(), "gyre-server-log-"));
  const log = openSync(join(logFolder, "log"), "a");
  const reader = openSync(join(logFolder, "log"), "r");
  rmSync(logFolder, { recursive: true });
  const child = spawn("timeout", words, {
    cwd: directory,
    detached: true,
    stdio: ["ignore", "ignore", log],
  });
  closeSync(log);
  const exited = once(child, "exit");
  const stop = async (): Promise<void> => {
    if (child.exitCode === null && child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
    await exited;
  };
  try {
    await until(
      `${command[0]} to start`,
      async () => {
        if (child.exitCode !== null) {
          const output = readFileSync(reader, "utf8").slice(-2_000);
          throw new Error(`Cannot start ${command[0]}: ${output}`);
        }
        return (await isReady()) || undefined;
      },
      180_000,
      500,
    );
    return stop;
  } catch (error) {
    await stop();
    throw error;
  } finally {
    closeSync(reader);
  }
}

export function responds(url: string): Promise<boolean> {
  return fetch(url).then(
    ({ ok }) => ok,
    () => false,
  );
}
