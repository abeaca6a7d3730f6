/** Backs up one node or machine: a stopped one from its data directory, and a running one by asking it to. */

import { backupData, type Manifest } from "../offline/data-tools.ts";
import { backupStoppedMachine, isMachineDirectory } from "../offline/machine-tools.ts";
import type { Platform } from "../program/platform/platform.ts";
import { type ConnectionFlags, connect, jsonOf } from "../program/remote/connection.ts";
import { checkNodeVersion } from "../program/remote/node-version.ts";
import { withMemberProgress, yieldingProgress } from "../program/text/progress.ts";

/** The response comes only when the backup is complete, which takes a while for a large database. */
const ONLINE_TIMEOUT_DEFAULT_MS = 3_600_000;

export async function backupStoppedNode(
  platform: Platform,
  data: string,
  target: string,
  withSecret: boolean,
  isQuiet: boolean,
): Promise<Manifest> {
  const world = await platform.openDataWorld(data);
  const request = { data, target, withSecret };
  if (isMachineDirectory(world, data)) {
    return await withMemberProgress(platform, "backup", isQuiet, (progressOf) =>
      backupStoppedMachine(world, request, progressOf),
    );
  }
  const progress = yieldingProgress(platform, "backup", isQuiet);
  const manifest = await backupData(world, request, progress.onProgress);
  await progress.end();
  return manifest;
}

export async function backupRunningNode(
  platform: Platform,
  flags: ConnectionFlags,
): Promise<{ readonly path: string; readonly manifest: Manifest }> {
  const timeoutMs = flags["timeout-ms"] ?? String(ONLINE_TIMEOUT_DEFAULT_MS);
  // Never retry: the first attempt may still be running.
  const client = await connect(
    platform,
    { ...flags, "timeout-ms": timeoutMs },
    { retries: 0, isPatient: true },
  );
  await checkNodeVersion(client);
  const response = await client.send({
    method: "POST",
    target: "/v1/backups",
    repeatable: false,
    accept: [201],
  });
  const { path, ...manifest } = jsonOf<Manifest & { readonly path: string }>(response);
  return { path, manifest };
}
