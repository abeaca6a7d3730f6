/** Starts a real workerd. */
import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";

const BINARY: string = createRequire(import.meta.url)("workerd").default;

export interface RunningWorker {
  readonly url: string;
  stop(): Promise<void>;
}

/** Serves the configuration's socket `http` on a free loopback port, at most until this process exits. */
export async function startWorkerd(configuration: string): Promise<RunningWorker> {
  const words = ["serve", configuration, "--socket-addr=http=127.0.0.1:0", "--control-fd=3"];
  const child = spawn(BINARY, words, { stdio: ["ignore", "ignore", "inherit", "pipe"] });
  const exited = new Promise<void>((resolve) => child.on("exit", () => resolve()));
  const stop = () => {
    child.kill("SIGKILL");
    return exited;
  };
  process.on("exit", stop);
  // workerd reports its port on the control descriptor once it listens.
  for await (const line of createInterface(child.stdio[3] as Readable))
    return { url: `http://127.0.0.1:${JSON.parse(line).port}`, stop };
  throw new Error(`workerd did not start with ${configuration}`);
}
