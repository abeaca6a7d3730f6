/** Restores through several addresses, against whole nodes in this process. */
import { afterAll, expect, test } from "bun:test";
import { inSession, REQUESTS_AT_ONCE } from "../../../../src/backup/cluster/backup-session.ts";
import { RestoreServers } from "../../../../src/backup/restore/restore-servers.ts";
import { sleep } from "../../../../src/env/worker.ts";
import type { FakePlatform, FakeServer } from "../../../support/cli-platform.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { cli, contents, ok, succeeds } from "../cluster/live-commands.ts";

const [cluster, source] = await Promise.all([
  LiveCluster.start(7290, ["eu", "eu", "us"]),
  LiveCluster.start(7291, ["eu"]),
]);
afterAll(() => Promise.all([cluster.stop(), source.stop()]));

await ok(source, "PUT", "/v1/namespaces/exact", { body: '{"kind":"atomic"}' });
for (const key of ["exact/a", "default/a", "default/b"])
  await ok(source, "PUT", `/v1/kv/${key}`, { body: key });
await ok(source, "PUT", "/v1/kv/default/large", { body: new Uint8Array(300_000) });
const backup = await succeeds(cli(source), "backup", "--cluster", "b");

type Request = Parameters<FakeServer>[0];
const CHECK = "/v1/cluster/backup/check";
const EMPTY_CHECK = { method: "POST", target: CHECK, repeatable: true, accept: [200] } as const;

function node(at: number): FakeServer {
  return ({ method, target, headers, body }) =>
    cluster.fetch(target, { method, headers, ...(body && { body: body.slice() }) }, at);
}

const dead: FakeServer = () => Promise.reject(new TypeError("fetch failed"));

function unless(isIt: (request: Request) => boolean, instead: FakeServer, at: number): FakeServer {
  return (request) => (isIt(request) ? instead : node(at))(request);
}

function reporting(fields: object): FakeServer {
  return async (request) =>
    Response.json({ ...((await (await node(1)(request)).json()) as object), ...fields });
}

const isCheck = ({ target }: Request): boolean => target === CHECK;
const isPost = ({ method }: Request): boolean => method === "POST";

/** A command line with an address for each server. `posts` names each POST, as in `1 check` or `0 get a,b`. */
function through(...servers: FakeServer[]): { run: FakePlatform; posts: string[] } {
  const run = cli(cluster, backup.stored);
  const posts: string[] = [];
  const urls = servers.map((server, at) => {
    const url = `http://127.0.0.1:${7300 + at}`;
    run.servers.set(url, (request) => {
      if (isPost(request)) posts.push(`${at} ${nameOf(request)}`);
      return server(request);
    });
    return url;
  });
  run.environment["GYRE_URL"] = urls.join(",");
  return { run, posts };
}

function nameOf({ target, body }: Request): string {
  if (!target.startsWith("/v1/batch/")) return target === CHECK ? "check" : "load";
  const { ops } = JSON.parse(new TextDecoder().decode(body)) as { ops: { key: string }[] };
  return `get ${ops.map(({ key }) => key)}`;
}

/** Each load is on all owners before the check, which would otherwise read a key back that one of them lacks. */
function settling(server: FakeServer, into: string): FakeServer {
  return async (request) => {
    for (const key of isCheck(request) ? ["a", "b"] : []) {
      for (const at of [0, 1, 2])
        await cluster.fetch(`/v1/kv/${into}/${key}?consistency=all`, {}, at);
    }
    return await server(request);
  };
}

async function restore(run: FakePlatform, into: string, from = "default"): Promise<void> {
  await succeeds(run, "restore", "b", "-n", from, "--into", into, "--retry-seconds", "0");
}

function withServers(run: FakePlatform, act: (servers: RestoreServers) => Promise<void>) {
  return inSession(run, {}, "Start over", async (session) =>
    act(await RestoreServers.open(session, (await session.catalog()).clusterId)),
  );
}

test("addresses take turns, and only the keys that stamp and hash cannot prove are read back", async () => {
  const { run, posts } = through(node(0), settling(node(1), "turns"));
  await restore(run, "turns");
  expect(posts).toEqual(["0 load", "1 check", "0 get large"]);
  expect(await contents(cluster, "turns")).toEqual(await contents(source, "default"));
});

test("atomic keys go through the first address, and are read back", async () => {
  // The first address does not say in which region it is, so a turn would go to the second.
  const isProbe = ({ target }: Request): boolean => target === "/v1/cluster";
  const { run, posts } = through(unless(isProbe, reporting({ nodes: [] }), 0), node(1));
  await restore(run, "atomic", "exact");
  expect(posts).toEqual(["0 load", "0 get a"]);
});

test.each<[string, FakeServer]>([
  ["refusing", async () => Response.json({ code: "route_not_found" }, { status: 404 })],
  ["dead", dead],
  ["garbled", async () => new Response("<html>")],
  ["short", async () => Response.json({ entries: 1, unproven: [] })],
])("every key is read back if the check's server is %s", async (name, instead) => {
  const { run, posts } = through(unless(isCheck, instead, 0));
  await restore(run, name);
  expect(posts).toEqual(["0 load", "0 check", "0 get a,b,large"]);
});

test("a batch whose address dies is loaded through another", async () => {
  const { run, posts } = through(unless(isPost, dead, 0), node(1));
  await restore(run, "failover");
  expect(posts).toContain("1 load");
  expect(await contents(cluster, "failover")).toEqual(await contents(source, "default"));
});

test("an address of another region, version or cluster is used only for failover", async () => {
  const older = reporting({ version: "0.8.0" });
  const { run, posts } = through(node(0), node(2), older, source.server, dead, node(1));
  await withServers(run, async (servers) => {
    for (let turn = 0; turn < 4; turn++) await servers.attempt(EMPTY_CHECK);
  });
  expect(posts).toEqual(["0 check", "5 check", "0 check", "5 check"]);
  expect(run.errText().match(/\d(?= is used only for failover)/g)).toEqual(["1", "2", "3", "4"]);
});

test("an address rests after a failure, and returns once it responds again", async () => {
  let isDead = false;
  const { run, posts } = through(
    node(0),
    unless(() => isDead, dead, 1),
  );
  await withServers(run, async (servers) => {
    const statuses: (number | undefined)[] = [];
    isDead = true;
    for (let turn = 0; turn < 5; turn++)
      statuses.push((await servers.attempt(EMPTY_CHECK))?.status);
    expect(statuses).toEqual([200, undefined, 200, 200, 200]);
    isDead = false;
    await sleep(run.clock, 5_000);
    for (let turn = 0; turn < 3; turn++) await servers.attempt(EMPTY_CHECK);
  });
  expect(posts).toContain("1 check");
});

test("nothing is sent to an address at which another cluster has appeared", async () => {
  let isReplaced = false;
  const { run, posts } = through(
    node(0),
    unless(() => isReplaced, source.server, 1),
  );
  await withServers(run, async (servers) => {
    isReplaced = true;
    await servers.attempt(EMPTY_CHECK);
    const failure = await servers.attempt(EMPTY_CHECK).catch(String);
    expect(failure).toContain("now belongs to the cluster");
  });
  expect(posts).toEqual(["0 check"]);
});

test("more addresses put no more requests in flight", async () => {
  let open = 0;
  let most = 0;
  const counting: FakeServer = async (request) => {
    most = Math.max(most, ++open);
    await new Promise(setImmediate);
    const response = await node(0)(request);
    open -= 1;
    return response;
  };
  const { run, posts } = through(...Array.from({ length: 8 }, () => counting));
  await withServers(run, async (servers) => {
    most = 0;
    await Promise.all(Array.from({ length: 8 }, () => servers.attempt(EMPTY_CHECK)));
  });
  expect([most, new Set(posts).size]).toEqual([REQUESTS_AT_ONCE, 8]);
});

test.each([
  ["no entry", "{}\n", 400],
  ["an unfinished line", '{"namespace":1', 400],
  ["more than 4 MiB", "x".repeat((4 << 20) + 1), 413],
])("the route refuses a body with %s", async (_, body, status) => {
  expect((await cluster.fetch(CHECK, { method: "POST", body })).status).toBe(status);
});

test("a token file is read once, because it may be a pipe", async () => {
  const { run } = through(node(0), node(1));
  const { readText } = run.files;
  let reads = 0;
  run.files.readText = async (path) => {
    if (path !== "pipe") return await readText(path);
    return reads++ === 0 ? "anything\n" : "";
  };
  await inSession(run, { "token-file": "pipe" }, "", async (session) => {
    await session.connectTo("http://127.0.0.1:7301", 1_000);
    await session.useNextServer();
    await session.admin();
  });
  expect(reads).toBe(1);
});
