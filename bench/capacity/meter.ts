/** Measures what a phase costs, from /proc and from the nodes' metrics and logs. */
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { CLOCK_TICK_MS } from "../servers.ts";
import type { Cluster } from "./cluster.ts";
import type { Figures } from "./report.ts";

type Usage = Pick<Figures, "seconds" | "cpuMs" | "writtenBytes" | "sentBytes">;

/** Written to `clear_refs`, this resets a process's peak memory. */
const RESET_PEAK = "5";

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

/** The kernel adds a command's usage to that of this process when the command ends. */
async function usageOf(cluster: Cluster): Promise<Usage> {
  const servers = cluster.running.map(({ server }) => server);
  const stat = readFileSync("/proc/self/stat", "utf8");
  const childTicks = stat
    .slice(stat.lastIndexOf(")") + 2)
    .split(" ")
    .slice(13, 15)
    .map(Number);
  const written = ["self", ...servers.map(({ pid }) => pid)].map((pid) =>
    Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]),
  );
  return {
    seconds: performance.now() / 1000,
    cpuMs: sum(childTicks) * CLOCK_TICK_MS + sum(servers.map((server) => server.cpuMs())),
    writtenBytes: sum(written),
    // The caller counts both its requests and their responses.
    sentBytes:
      (await cluster.total("peer_sent_bytes_total")) +
      (await cluster.total("peer_received_bytes_total")),
  };
}

/** `work` may start nodes and run commands, but must not stop a node. */
export async function measure(
  cluster: Cluster,
  work: () => Promise<Pick<Figures, "rows" | "notes">>,
): Promise<Figures> {
  const { members } = cluster;
  const logged = members.map((member) => member.warnings().length);
  for (const member of members) member.stall = null;
  for (const { server } of cluster.running)
    writeFileSync(`/proc/${server.pid}/clear_refs`, RESET_PEAK);
  const before = await usageOf(cluster);
  const done = await work();
  const after = await usageOf(cluster);
  const [stall] = members
    .flatMap((member) => member.stall ?? [])
    .sort((a, b) => b.tookMs - a.tookMs);
  const files = members.flatMap(({ file }) => [file, `${file}-wal`]);
  return {
    ...done,
    seconds: after.seconds - before.seconds,
    cpuMs: after.cpuMs - before.cpuMs,
    writtenBytes: after.writtenBytes - before.writtenBytes,
    sentBytes: after.sentBytes - before.sentBytes,
    diskBytes: sum(files.map((file) => statSync(file, { throwIfNoEntry: false })?.size ?? 0)),
    peakMiB: Math.max(...members.map(({ server }) => server.residentMiB("VmHWM"))),
    stall,
    warnings: members.flatMap((member, at) => member.warnings().slice(logged[at])),
  };
}
