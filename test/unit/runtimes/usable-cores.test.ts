import { expect, test } from "bun:test";
import { usableCores, usableMemoryBytes } from "../../../runtimes/system/usable-cores.ts";

const V2 = { "/proc/self/cgroup": "0::/a/b\n" };
const V1 = { "/proc/self/cgroup": "3:cpuset:/x\n2:cpu,cpuacct:/a\n0::/\n" };
const quota1 = (group: string, quota: number) => ({
  [`/sys/fs/cgroup/cpu${group}/cpu.cfs_quota_us`]: `${quota}\n`,
  [`/sys/fs/cgroup/cpu${group}/cpu.cfs_period_us`]: "100000\n",
});

test.each<[string, number, Record<string, string>]>([
  ["no control groups", 8, {}],
  ["no quota", 8, { ...V2, "/sys/fs/cgroup/a/b/cpu.max": "max 100000\n" }],
  ["a quota of 2.5", 2, { ...V2, "/sys/fs/cgroup/a/b/cpu.max": "250000 100000\n" }],
  ["a quota of an ancestor", 3, { ...V2, "/sys/fs/cgroup/a/cpu.max": "150000 50000\n" }],
  ["half a core in a container", 1, { ...V2, "/sys/fs/cgroup/cpu.max": "50000 100000\n" }],
  ["a quota above the affinity", 8, { ...V2, "/sys/fs/cgroup/cpu.max": "9900000 100000\n" }],
  ["no quota in version 1", 8, { ...V1, ...quota1("/a", -1) }],
  ["a quota in version 1", 4, { ...V1, ...quota1("/a", 400_000) }],
  ["a container in version 1", 2, { ...V1, ...quota1("", 200_000) }],
])("an affinity of 8 cores and %s leave %d", (_, cores, files) => {
  expect(usableCores((path) => files[path] ?? "", 8)).toBe(cores);
});

test.each<[string, number, Record<string, string>]>([
  ["no limit", 9000, { ...V2, "/sys/fs/cgroup/a/b/memory.max": "max\n" }],
  ["a container's limit", 2000, { ...V2, "/sys/fs/cgroup/memory.max": "2000\n" }],
  ["an ancestor that throttles", 3000, { ...V2, "/sys/fs/cgroup/a/memory.high": "3000\n" }],
  ["a limit above them", 9000, { ...V2, "/sys/fs/cgroup/memory.max": "20000\n" }],
  [
    "a limit in version 1",
    4000,
    {
      "/proc/self/cgroup": "4:memory:/a\n",
      "/sys/fs/cgroup/memory/a/memory.limit_in_bytes": "4000\n",
    },
  ],
])("9000 bytes of memory and %s leave %d", (_, bytes, files) => {
  expect(usableMemoryBytes((path) => files[path] ?? "", 9000)).toBe(bytes);
});
