/** Runs the commands for restore points against whole nodes in this process, and a bucket in memory. */
import { expect } from "bun:test";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import type { DataWorld } from "../../../../src/offline/data-tools.ts";
import type { FakePlatform, FakeServer } from "../../../support/cli-platform.ts";
import { FakeS3 } from "../../../support/fake-s3.ts";
import type { LiveCluster } from "../../../support/live-cluster.ts";
import { systemDriver } from "../../../support/sqlite-drivers.ts";
import { cli, succeeds } from "../cluster/live-commands.ts";

export const PLACE = "s3://bucket/p";
export const BACKUP: readonly string[] = ["backup", "--cluster", PLACE, "--retry-seconds", "0"];
/** The first point of a repository, for a cluster that may have others. */
export const FIRST_BACKUP: readonly string[] = [...BACKUP, "--new-repository"];
const driver = await systemDriver();
/** Each machine has it in key.txt. */
export const identity: string = await generateX25519Identity();
export const recipient: string = await identityToRecipient(identity);

export function machine(cluster: LiveCluster, s3: FakeS3, server?: FakeServer): FakePlatform {
  const platform = cli(cluster, undefined, server);
  s3.attach(platform);
  platform.stored.set("key.txt", Buffer.from(`\ufeff# created: today\r\n${identity}\r\n`));
  const world = { driver: { open: () => driver.open(":memory:") } } as unknown as DataWorld;
  return Object.assign(platform, { openDataWorld: () => Promise.resolve(world) });
}

export async function json(cluster: LiveCluster, s3: FakeS3, ...argv: string[]) {
  return JSON.parse((await succeeds(machine(cluster, s3), ...argv, "--json")).outText());
}

export async function fails(
  platform: FakePlatform,
  code: number,
  message: string,
  ...argv: string[]
) {
  expect([await platform.run(...argv), platform.errText() + platform.outText()]).toEqual([
    code,
    expect.stringContaining(message),
  ]);
}

/** Keeps an hour, as the clocks of the machine and the bucket would a day from now. It passes `s3.intercept` by. */
export async function pruneTomorrow(
  cluster: LiveCluster,
  s3: FakeS3,
  ...more: string[]
): Promise<void> {
  const atMs = Date.now() + 86_400_000;
  const bucket = Object.assign(new FakeS3(), { objects: s3.objects });
  bucket.intercept = (_, serve) => {
    const response = serve();
    response.headers.set("date", new Date(atMs).toUTCString());
    return response;
  };
  const run = machine(cluster, bucket);
  Object.assign(run.clock, { wallMs: () => atMs });
  delete run.environment["GYRE_URL"];
  await succeeds(run, "prune", PLACE, "--keep", "1h", ...more);
}
