/** Starts a third-party server that stops by itself, even if this process is killed. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { until } from "../harness/requests.ts";

const LIFE_SECONDS = 1_800;

/** Resolves, with the function that stops it, when `isReady` holds. @throws Error with its output if it exits. */
export async function startServer(
  command: readonly string[],
  directory: string,
  isReady: () => Promise<boolean> | boolean,
): Promise<() => Promise<void>> {
  const words = ["--signal=KILL", `${LIFE_SECONDS}`, ...command];
  const child = spawn("timeout", words, {
    cwd: directory,
    detached: true,
    stdio: ["ignore", "ignore", "pipe"],
  });
  let output = "";
  child.stderr.on("data", (chunk) => {
    output = `${output}${chunk}`.slice(-2_000);
  });
  const exited = once(child, "exit");
  const stop = async (): Promise<void> => {
    if (child.exitCode === null && child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
    await exited;
  };
  try {
    await until(
      `${command[0]} to start`,
      async () => {
        if (child.exitCode !== null) throw new Error(`Cannot start ${command[0]}: ${output}`);
        return (await isReady()) || undefined;
      },
      180_000,
      500,
    );
    return stop;
  } catch (error) {
    await stop();
    throw error;
  }
}

export function responds(url: string): Promise<boolean> {
  return fetch(url).then(
    ({ ok }) => ok,
    () => false,
  );
}
