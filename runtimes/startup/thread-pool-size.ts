/** Sizes libuv's thread pool for a node. Depends only on node: modules, because it must run before the pool starts. */
import { readIfThere } from "../system/read-if-there.ts";

/** For read-ahead. */
const POOL_THREADS = 32;
/** libuv's own default. */
const POOL_THREADS_MIN = 4;
/** Left for V8's threads, the health listener and the other processes that share the limit. */
const OTHER_THREADS = 24;

/** libuv aborts without a message if it cannot start all its threads. `asked` is the value of UV_THREADPOOL_SIZE. */
export function threadPoolSize(asked: string | undefined, limit: number): number {
  const wanted = Number(asked) || POOL_THREADS;
  return Math.min(wanted, Math.max(POOL_THREADS_MIN, limit - OTHER_THREADS));
}

/** The lowest limit on processes, of the user and of the control groups. Threads count too. Infinite if unknown. */
export function processLimit(read: (path: string) => string = readIfThere): number {
  const limits = [/^Max processes +(\d+)/m.exec(read("/proc/self/limits"))?.[1]];
  const groups = read("/proc/self/cgroup");
  const inVersion1 = /^\d+:pids:(.*)/m.exec(groups)?.[1];
  const root = inVersion1 === undefined ? "/sys/fs/cgroup" : "/sys/fs/cgroup/pids";
  const names = (inVersion1 ?? /^0::(.*)/m.exec(groups)?.[1] ?? "").split("/");
  for (let depth = 1; depth <= names.length; depth++) {
    limits.push(read(`${root}${names.slice(0, depth).join("/")}/pids.max`));
  }
  // A group without a limit says "max".
  return Math.min(...limits.map(Number).filter((limit) => limit > 0));
}
