/** Drives each phase, and detects its end. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { peakMib } from "../../test/support/harness/measured-command.ts";
import type { SlowDisk } from "../cold/slow-disk.ts";
import { runCommand } from "../servers.ts";
import { type Cluster, until } from "./cluster.ts";
import { COPIES, succeeded } from "./files.ts";
import { measure } from "./meter.ts";
import type { Figures } from "./report.ts";

/** As in bench/cold/. */
const DISK_DELAY_US = 500;
const MEMORY_POLL_MS = 250;

/** Leaves the third node killed, so that anti-entropy cannot fill a gap before its file is verified. */
export async function rebuild(
  cluster: Cluster,
  keys: number,
  disks: readonly SlowDisk[],
): Promise<Figures> {
  const [, , victim] = cluster.members;
  await cluster.kill(victim);
  victim.loseDatabase();
  await cluster.settle();
  for (const disk of disks) disk.setDelay(DISK_DELAY_US);
  const reads = (): number[] => disks.map(({ misses }) => misses.blocking + misses.background);
  const before = reads();
  const figures = await measure(cluster, async () => {
    await victim.start();
    await until(
      "the rebuild",
      async () => (await victim.metric("doubts_ended_total")) > 0,
      () => victim.metric("rows"),
    );
    const perRow = reads().map((count, at) => ((count - (before[at] ?? 0)) / keys).toFixed(3));
    return {
      rows: keys,
      notes: disks.length > 0 ? [`disk reads a row by node: ${perRow.join(" ")}`] : [],
    };
  });
  await cluster.kill(victim);
  return figures;
}

export async function restart(cluster: Cluster, keys: number): Promise<Figures> {
  const [, , victim] = cluster.members;
  await cluster.kill(victim);
  await cluster.settle();
  return measure(cluster, async () => {
    const tookMs = await victim.start();
    await cluster.settle();
    return { rows: keys, notes: [`listens after ${(tookMs / 1000).toFixed(1)} s`] };
  });
}

export async function copyToFourth(cluster: Cluster): Promise<Figures> {
  await cluster.settle();
  const [first] = cluster.members;
  const fourth = cluster.add();
  await fourth.start();
  let plan: string | undefined;
  await until("a plan", async () => {
    plan = JSON.parse((await first.request("/v1/cluster/plan", { join: true })).text).id;
    return Boolean(plan);
  });
  const rows = (): Promise<number> => fourth.metric("rows");
  // The layout is also stable between two rounds.
  const isStable = async (): Promise<boolean> =>
    JSON.parse((await first.request("/v1/cluster")).text).layout.state === "stable" &&
    JSON.parse((await first.request("/v1/cluster/change")).text).unitsLeft === 0;
  return measure(cluster, async () => {
    const { ok, text } = await first.request("/v1/cluster/apply", { plan });
    assert.ok(ok, `Cannot apply the plan: ${text}`);
    await until("the copy", async () => (await rows()) > 0 && (await isStable()), rows);
    const dropped = await cluster.total("left_overs_dropped_total");
    return {
      rows: await rows(),
      notes: dropped > 0 ? [`includes the cleanup of ${dropped} rows`] : [],
    };
  });
}

export function cleanUp(cluster: Cluster, keys: number): Promise<Figures> {
  const orphaned = async (): Promise<number> => (await cluster.total("rows")) - COPIES * keys;
  return measure(cluster, async () => {
    const rows = await orphaned();
    await until("the cleanup", async () => (await orphaned()) <= 0, orphaned);
    return { rows, notes: [] };
  });
}

export async function backUp(cluster: Cluster, keys: number, folder: string): Promise<Figures> {
  await cluster.settle();
  const args = ["backup", "--cluster", folder, "--cluster-secret-file", cluster.secretFile];
  return measure(cluster, async () => ({ rows: keys, notes: [await command(cluster, args)] }));
}

export async function restore(cluster: Cluster, keys: number, folder: string): Promise<Figures> {
  await cluster.settle();
  const journal = join(cluster.workspace.path, "journal");
  const rows = (): Promise<number> => cluster.total("rows");
  return measure(cluster, async () => {
    const note = await command(cluster, ["restore", folder, "--resume", journal]);
    await until("the third copies", async () => (await rows()) >= COPIES * keys, rows);
    return { rows: keys, notes: [note] };
  });
}

/** Returns a note on the command's peak memory. */
async function command({ members }: Cluster, args: readonly string[]): Promise<string> {
  const child = runCommand([...args, "--url", members[0].url, "--quiet"]);
  let mib = 0;
  const polling = setInterval(() => {
    mib = Math.max(mib, peakMib(child.pid));
  }, MEMORY_POLL_MS);
  await succeeded(child, `gyre ${args[0]}`).finally(() => clearInterval(polling));
  return `command: ${mib} MiB`;
}
