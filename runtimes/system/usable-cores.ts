/** How many cores this process can keep busy. */
import { availableParallelism } from "node:os";
import { readIfThere } from "./read-if-there.ts";

/**
 * The lowest of the affinity and the CPU quotas of the process's control group and its ancestors. A quota is rounded
 * down, because a member that is throttled delays the requests of the others too. Runtimes differ in whether
 * `availableParallelism` knows quotas, so they are read here.
 */
export function usableCores(read = readIfThere, affinity = availableParallelism()): number {
  const groups = read("/proc/self/cgroup");
  const inVersion1 = /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)/m.exec(groups);
  const names = (inVersion1?.[1] ?? /^0::(.*)/m.exec(groups)?.[1] ?? "").split("/");
  const limits = [affinity];
  // A container sees its own group at the root, whatever path /proc shows.
  for (let depth = 1; depth <= names.length; depth++) {
    const group = names.slice(0, depth).join("/");
    const inCpu = (name: string): string => read(`/sys/fs/cgroup/cpu${group}/cpu.cfs_${name}_us`);
    const [quota, period] =
      inVersion1 === null
        ? read(`/sys/fs/cgroup${group}/cpu.max`).split(" ")
        : [inCpu("quota"), inCpu("period")];
    limits.push(Number(quota) / Number(period));
  }
  // A group without a quota says "max" or -1.
  return Math.max(1, Math.floor(Math.min(...limits.filter((limit) => limit > 0))));
}
