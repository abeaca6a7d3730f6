/** An empty place may be a repository whose disk is not mounted. */
import { afterAll, expect, test } from "bun:test";
import { FakeS3 } from "../../../support/fake-s3.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { ok, succeeds } from "../cluster/live-commands.ts";
import { BACKUP, FIRST_BACKUP, fails, json, machine } from "./point-commands.ts";

const cluster = await LiveCluster.start(7000, ["home"]);
afterAll(() => cluster.stop());

const JOB = ["backup", "--cluster", "mnt/gyre", "--interval", "6h", "--keep", "30d"];
const REFUSAL = "holds none, although the cluster was backed up at";
const lastBackupMs = async (): Promise<number> =>
  (await (await ok(cluster, "GET", "/v1/cluster")).json()).lastBackupMs;

// The first repository of a cluster needs no flag.
const withDisk = await succeeds(machine(cluster, new FakeS3()), ...JOB);

test("a job without its disk fails at every run, writes nothing, and reports no success", async () => {
  const run = machine(cluster, new FakeS3());
  const [files, successMs] = [[...run.stored.keys()], await lastBackupMs()];
  for (let i = 0; i < 3; i++) await fails(run, 1, REFUSAL, ...JOB);
  expect([[...run.stored.keys()], await lastBackupMs()]).toEqual([files, successMs]);
  await succeeds(withDisk, ...JOB);
});

test("a repository that has lost all its points is refused too", async () => {
  const s3 = new FakeS3();
  await json(cluster, s3, ...FIRST_BACKUP);
  for (const name of s3.objects.keys()) if (name !== "p/repository.json") s3.objects.delete(name);
  await fails(machine(cluster, s3), 1, REFUSAL, ...BACKUP);
  await json(cluster, s3, ...FIRST_BACKUP);
});

test("a schedule that starts without its repository goes on once it is back", async () => {
  const [disk, s3] = [new FakeS3(), new FakeS3()];
  await json(cluster, disk, ...FIRST_BACKUP);
  const run = machine(cluster, s3);
  s3.intercept = ({ method, url }, serve) => {
    if (run.errText().split(REFUSAL).length > 2)
      for (const [name, bytes] of disk.objects) s3.objects.set(name, bytes);
    if (method === "PUT" && url.includes("/points/"))
      for (const stop of [...run.stopListeners]) stop("SIGTERM");
    return serve();
  };
  await succeeds(run, ...BACKUP, "--every", "15m");
  expect(run.errText().match(/error: /g)).toHaveLength(2);
  expect(run.outText()).toContain("0 changed keys");
});

test("a second repository needs the flag once, and a job cannot keep it", async () => {
  const s3 = new FakeS3();
  await fails(machine(cluster, s3), 1, "once with --new-repository", ...BACKUP);
  await fails(machine(cluster, s3), 2, "does not go with", ...FIRST_BACKUP, "--every", "1h");
  expect(s3.objects.size).toBe(0);
  const first = await succeeds(machine(cluster, s3), ...FIRST_BACKUP);
  expect(first.outText()).toContain("a new repository");
  await fails(machine(cluster, s3), 2, "Leave out --new-repository", ...FIRST_BACKUP);
  expect(await json(cluster, s3, ...BACKUP)).toMatchObject({ whyFull: null });
});
