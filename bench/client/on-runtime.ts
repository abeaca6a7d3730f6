/** Runs an application of the client's benchmarks in a process of its own, on a chosen runtime. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { commandOf, type Runtime } from "../../test/harness/dev-cluster.ts";
import { endWithThis } from "../servers.ts";

/** `script` is a file of this folder. It gets the job as JSON in its last argument, and prints its result as JSON. */
export async function runOn<Result>(
  runtime: Runtime,
  script: string,
  job: object,
): Promise<Result> {
  const [program, ...args] = commandOf(runtime, join(import.meta.dirname, script));
  const env = { ...process.env, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
  const ran = promisify(execFile)(program, [...args, JSON.stringify(job)], { env });
  endWithThis(ran.child);
  return JSON.parse((await ran).stdout);
}
