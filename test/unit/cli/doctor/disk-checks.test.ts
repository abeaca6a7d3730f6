import { expect, test } from "bun:test";
import { DiskFaultError } from "../../../../src/env/files.ts";
import type { ValueFiles } from "../../../../src/env/value-files.ts";
import { SimValueFiles } from "../../../simulation/sim-value-files.ts";
import { GIB, onSecond, start } from "../../../support/examined-cluster.ts";

test("every node names the member whose volume is dead, which alone is not ready", async () => {
  let fault: string | null = null;
  const { cluster, run, succeed, examine, idOf } = await start(
    onSecond((options) => ({ ...options, diskFault: () => fault })),
  );
  // Longer than gossip carries.
  fault = `EIO: i/o error, stat '${"/data".repeat(60)}'`;
  await cluster.pass(5_000);
  expect(await examine()).toEqual([
    expect.stringMatching(`^serious disk-health: Member ${idOf(1)} .* its disk fails: EIO`),
  ]);
  expect(await run("status", "--check")).toMatchObject({
    code: 1,
    out: expect.stringContaining("up, disk failing"),
    err: expect.stringContaining(`Node ${idOf(1)}: its disk fails: EIO`),
  });
  const readyz = async (at: number): Promise<number> =>
    (await cluster.settle(cluster.live.fetch("/readyz", {}, at))).status;
  expect([await readyz(0), await readyz(1)]).toEqual([200, 503]);
  fault = null;
  await cluster.pass(5_000);
  await succeed("status", "--check");
});

test("the check fails once the last inode is gone, before any write is refused", async () => {
  let freeInodes = 1;
  const freeSpace = () => ({ bytes: 100 * GIB, freeBytes: 50 * GIB, inodes: 1_000, freeInodes });
  const { cluster, run, succeed, examine, idOf } = await start(
    onSecond((options) => ({ ...options, data: { ...options.data, freeSpace } })),
  );
  await succeed("status", "--check");
  freeInodes = 0;
  await cluster.pass(5_000);
  expect(await run("status", "--check")).toMatchObject({
    code: 1,
    err: expect.stringContaining(`Node ${idOf(1)}: its disk has no free inodes`),
  });
  expect(await examine()).toEqual([
    expect.stringMatching("^serious disk-space: .* no free inodes"),
  ]);
});

test("a disk error is no bug: a large put is refused, and a get reads another owner", async () => {
  let isFailing = false;
  const files = new SimValueFiles().open();
  const failure = () => Promise.reject(new DiskFaultError("EIO: i/o error"));
  const values: ValueFiles = {
    ...files,
    create: (name) => (isFailing ? failure() : files.create(name)),
    read: (name, at, length) => (isFailing ? failure() : files.read(name, at, length)),
  };
  const { cluster, environment } = await start(
    onSecond((options) => ({ ...options, data: { ...options.data, values } })),
  );
  const headers = { authorization: `Bearer ${environment["GYRE_TOKEN"]?.trim()}` };
  const ask = (init: RequestInit): Promise<Response> =>
    cluster.settle(cluster.live.fetch("/v1/kv/default/k", { headers, ...init }, 1));
  const put = { method: "PUT", body: new Uint8Array(300_000) };
  expect((await ask(put)).status).toBe(204);
  await cluster.pass(2_000);
  isFailing = true;
  expect(await (await ask(put)).json()).toMatchObject({
    status: 503,
    code: "not_ready",
    indeterminate: false,
    detail: expect.stringContaining("EIO"),
  });
  const got = await ask({});
  expect([got.status, (await cluster.settle(got.arrayBuffer())).byteLength]).toEqual([
    200, 300_000,
  ]);
});
