import { expect, test } from "bun:test";
import { processLimit, threadPoolSize } from "../../../runtimes/startup/thread-pool-size.ts";

test.each<[string | undefined, number, number]>([
  [undefined, Number.POSITIVE_INFINITY, 32],
  [undefined, 32, 8],
  [undefined, 16, 4],
  ["32", 32, 8],
  ["128", 4_096, 128],
  ["2", 16, 2],
])("a pool of %s threads under a limit of %d processes gets %d", (asked, limit, size) => {
  expect(threadPoolSize(asked, limit)).toBe(size);
});

test.each<[string, Record<string, string>, number]>([
  ["no such files", {}, Number.POSITIVE_INFINITY],
  ["ulimit -u", { "/proc/self/limits": "Max processes   32   64   processes\n" }, 32],
  ["a container", { "/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/pids.max": "40\n" }, 40],
  [
    "the parent of its group",
    {
      "/proc/self/limits": "Max processes   unlimited   unlimited   processes\n",
      "/proc/self/cgroup": "0::/system.slice/gyre.service\n",
      "/sys/fs/cgroup/system.slice/pids.max": "50\n",
      "/sys/fs/cgroup/system.slice/gyre.service/pids.max": "max\n",
    },
    50,
  ],
  [
    "cgroup v1",
    { "/proc/self/cgroup": "5:pids:/docker/a\n0::/\n", "/sys/fs/cgroup/pids/pids.max": "60\n" },
    60,
  ],
])("the limit on processes follows from %s", (_, files, limit) => {
  expect(processLimit((path) => files[path] ?? "")).toBe(limit);
});
