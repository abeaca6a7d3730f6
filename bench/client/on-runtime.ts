/** Runs an application of the client's benchmarks in a process of its own, on a chosen runtime. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { commandOf, type Runtime } from "../../test/support/harness/dev-cluster.ts";
import { endWithThis } from "../servers.ts";

const ENV = { ...process.env, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };

/** `script` is a file of this folder. It gets the job as JSON in its last argument, and prints its result as JSON. */
export async function runOn<Result>(
  runtime: Runtime,
  script: string,
  job: object,
): Promise<Result> {
  const [program, ...args] = commandOf(runtime, join(import.meta.dirname, script));
  const ran = promisify(execFile)(program, [...args, JSON.stringify(job)], { env: ENV });
  endWithThis(ran.child);
  return JSON.parse((await ran).stdout);
}

/** A script that keeps running, and prints a line of JSON for each that it reads. */
export interface Application<Request, Result> {
  /** REQUIRES: the last request has ended. */
  ask(request: Request): Promise<Result>;
  stop(): Promise<void>;
}

/** As `runOn`. The script must exit at the end of its input. */
export function startOn<Request, Result>(
  runtime: Runtime,
  script: string,
  job: object,
): Application<Request, Result> {
  const [program, ...args] = commandOf(runtime, join(import.meta.dirname, script));
  const child = spawn(program, [...args, JSON.stringify(job)], {
    env: ENV,
    stdio: ["pipe", "pipe", "inherit"],
  });
  endWithThis(child);
  const exited = once(child, "exit");
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    ask: async (request) => {
      child.stdin.write(`${JSON.stringify(request)}\n`);
      const { done, value } = await lines.next();
      if (done) throw new Error(`${script} has ended on ${runtime}: see its output`);
      return JSON.parse(value);
    },
    stop: async () => {
      child.stdin.end();
      await exited;
    },
  };
}
