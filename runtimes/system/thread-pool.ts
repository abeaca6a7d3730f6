import { availableParallelism } from "node:os";
import process from "node:process";
import { LIBUV_THREADS } from "../../src/env/spare-threads.ts";

/** Deno starts threads for blocking calls as it needs them, so it counts as a large pool. */
const DENO_THREADS = 32;

/** The number of threads on which the runtime runs file operations and name lookups. */
export function poolSize(): number {
  if (process.versions["deno"] !== undefined) return DENO_THREADS;
  const usual = process.versions["bun"] === undefined ? LIBUV_THREADS : availableParallelism();
  return Number(process.env["UV_THREADPOOL_SIZE"]) || usual;
}
