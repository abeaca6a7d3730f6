/** Operator commands for a test cluster, run with the CLI of a given program. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { ServeCluster } from "../harness/serve-cluster.ts";

/** Returns what the command printed on stdout. @throws Error if it exits with a code other than 0. */
export async function runGyre(program: readonly string[], ...args: string[]): Promise<string> {
  const [command = "", ...prefix] = program;
  return (await promisify(execFile)(command, [...prefix, ...args])).stdout.trim();
}

/** Creates the first access token. From then on the cluster rejects anonymous requests. */
export function createAdminToken(
  program: readonly string[],
  cluster: ServeCluster,
): Promise<string> {
  return runGyre(
    ...([program, "token", "create", "operator", "--allow", "admin"] as const),
    ...["--url", cluster.node(0).url, "--cluster-secret-file", cluster.secretFile],
  );
}
