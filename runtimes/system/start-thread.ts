/** Starts one of Gyre's own threads. */
import process from "node:process";
import { type ResourceLimits, Worker } from "node:worker_threads";

/**
 * The thread runs only `script`. A runtime would also give it this process's loaders and preloads, from the command
 * line and from NODE_OPTIONS. A monitoring agent does not fit into its memory, and a thread's death may stop the node.
 */
export function startThread(
  script: string,
  workerData: object,
  resourceLimits: ResourceLimits,
): Worker {
  const { NODE_OPTIONS: _, ...env } = process.env;
  return new Worker(script, { eval: true, workerData, resourceLimits, execArgv: [], env });
}
