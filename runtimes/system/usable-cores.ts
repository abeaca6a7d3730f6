/** How many cores this process can keep busy, and how much memory it has for them. */
import { availableParallelism, totalmem } from "node:os";
import { readIfThere } from "./read-if-there.ts";

/**
 * The lowest of the affinity and the CPU quotas of the process's control group and its ancestors. A quota is rounded
 * down, because a member that is throttled delays the requests of the others too. Runtimes differ in whether
 * `availableParallelism` knows quotas, so they are read here.
 */
export function usableCores(read = readIfThere, affinity = availableParallelism()): number {
  const { isVersion1, groups } = groupsOf("cpu", read);
  const limits = groups.map((group) => {
    const inCpu = (name: string): string => read(`${group}/cpu.cfs_${name}_us`);
    const [quota, period] = isVersion1
      ? [inCpu("quota"), inCpu("period")]
      : read(`${group}/cpu.max`).split(" ");
    return Number(quota) / Number(period);
  });
  // A group without a quota says "max" or -1.
  return Math.max(1, Math.floor(Math.min(affinity, ...limits.filter((limit) => limit > 0))));
}

/** The lowest of the machine's memory and the limits of the same groups. Above `memory.high` a process is throttled. */
export function usableMemoryBytes(read = readIfThere, totalBytes = totalmem()): number {
  const { isVersion1, groups } = groupsOf("memory", read);
  const names = isVersion1 ? ["limit_in_bytes"] : ["max", "high"];
  const limits = groups.flatMap((group) =>
    names.map((name) => Number(read(`${group}/memory.${name}`))),
  );
  return Math.min(totalBytes, ...limits.filter((limit) => limit > 0));
}

/** The directories of the process's control group and its ancestors. */
function groupsOf(
  controller: "cpu" | "memory",
  read: typeof readIfThere,
): { readonly isVersion1: boolean; readonly groups: string[] } {
  const text = read("/proc/self/cgroup");
  const inVersion1 = new RegExp(`^\\d+:(?:\\w+,)*${controller}(?:,\\w+)*:(.*)`, "m").exec(text);
  const names = (inVersion1?.[1] ?? /^0::(.*)/m.exec(text)?.[1] ?? "").split("/");
  const root = inVersion1 === null ? "/sys/fs/cgroup" : `/sys/fs/cgroup/${controller}`;
  // A container sees its own group at the root, whatever path /proc shows.
  const groups = names.map((_, depth) => root + names.slice(0, depth + 1).join("/"));
  return { isVersion1: inVersion1 !== null, groups };
}
