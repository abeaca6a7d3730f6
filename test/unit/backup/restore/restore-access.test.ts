/** A restore never opens keys that were behind access tokens. */
import { afterAll, expect, test } from "bun:test";
import type { FakeServer } from "../../../support/cli-platform.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { cli, ok, succeeds } from "../cluster/live-commands.ts";

const KEY = "/v1/kv/default/k";
const SECRET = ["--cluster-secret-file", "secret"];
const ANYWAY = "--insecure-allow-anonymous";
const clusters: LiveCluster[] = [];
afterAll(() => Promise.all(clusters.map((cluster) => cluster.stop())));

async function start(open = false): Promise<LiveCluster> {
  const cluster = await LiveCluster.start(7300 + clusters.length, ["eu"], { config: { open } });
  clusters.push(cluster);
  return cluster;
}

async function createAdmin(cluster: LiveCluster): Promise<string> {
  const run = await succeeds(cli(cluster), "token", "create", "--allow", "admin", ...SECRET);
  return run.outText().trim();
}

/** Its node is opened explicitly, and its cluster has a token. */
const source = await start(true);
await ok(source, "PUT", KEY, { body: "private" });
const admin = await createAdmin(source);
const { stored } = await succeeds(cli(source), "backup", "--cluster", "b", ...SECRET);

async function read(cluster: LiveCluster, token?: string): Promise<number> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return (await cluster.fetch(KEY, { headers })).status;
}

test("a cluster without tokens gets the keys only with the flag", async () => {
  const target = await start();
  for (const scope of [[], ["-n", "default"], ["-n", "default", "--prefix", "k:"]]) {
    const run = cli(target, stored);
    expect(await run.run("restore", "b", ...scope)).toBe(1);
    for (const part of ["gyre token create", ANYWAY]) expect(run.errText()).toContain(part);
    expect(run.errText().includes("--with-tokens")).toBe(scope.length === 0);
    expect(await read(target)).toBe(404);
  }
  await succeeds(cli(target, stored), "restore", "b", ANYWAY);
  expect(await read(target)).toBe(200);
});

test("a cluster with a token of its own needs no flag", async () => {
  const target = await start();
  const run = cli(target, stored);
  run.environment["GYRE_TOKEN"] = await createAdmin(target);
  await succeeds(run, "restore", "b");
  expect([await read(target), await read(target, run.environment["GYRE_TOKEN"])]).toEqual([
    401, 200,
  ]);
});

test("tokens do not close an opened node, so it needs the flag unless the keys are its own", async () => {
  const target = await start(true);
  const run = cli(target, stored);
  expect(await run.run("restore", "b", "--with-tokens", ...SECRET)).toBe(1);
  expect(run.errText()).toContain(`requests need none at ${target.url}`);
  expect(await read(target)).toBe(404);
  await succeeds(cli(target, stored), "restore", "b", "--with-tokens", ...SECRET, ANYWAY);
  await succeeds(cli(source, stored), "restore", "b", "-n", "default", "--into", "copy");
});

test("--with-tokens closes the cluster before the first key, and resumes with the secret alone", async () => {
  const target = await start();
  const anonymous: number[] = [];
  const breaking: FakeServer = async (request) => {
    if (!request.target.startsWith("/v1/cluster/backup/records")) return target.server(request);
    anonymous.push(await read(target));
    await target.server(request);
    throw new TypeError("fetch failed");
  };
  const argv = ["restore", "b", "--with-tokens", ...SECRET, "--retry-seconds", "0"];
  const first = cli(target, stored, breaking);
  expect(await first.run(...argv)).toBe(3);
  expect([anonymous[0], await read(target)]).toEqual([401, 401]);
  await succeeds(cli(target, first.stored), ...argv);
  expect([await read(target), await read(target, admin)]).toEqual([401, 200]);
  const list = await succeeds(cli(target), "token", "list", ...SECRET, "--json");
  const { tokens } = JSON.parse(list.outText()) as { tokens: { name: string; revoked: boolean }[] };
  const own = tokens.filter(({ name }) => name === "gyre restore");
  expect(own.map(({ revoked }) => revoked)).toEqual([true, true]);
});

test("--with-tokens leaves a cluster open if it refuses to restore into it", async () => {
  const target = await start();
  await ok(target, "PUT", KEY, { body: "in use" });
  expect(await cli(target, stored).run("restore", "b", "--with-tokens", ...SECRET)).toBe(1);
  expect(await read(target)).toBe(200);
});
