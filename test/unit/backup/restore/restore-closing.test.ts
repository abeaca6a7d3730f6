/** A namespace refuses clients while it is restored, against whole nodes in this process. */
import { afterAll, describe, expect, onTestFinished, test } from "bun:test";
import { systemClock } from "../../../../runtimes/system/system-clock.ts";
import { createClient } from "../../../../src/client/client.ts";
import { sleep } from "../../../../src/env/worker.ts";
import type { DataWorld } from "../../../../src/offline/data-tools.ts";
import type { FakePlatform, FakeServer } from "../../../support/cli-platform.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { systemDriver } from "../../../support/sqlite-drivers.ts";
import { cli, ok, succeeds } from "../cluster/live-commands.ts";

const cluster = await LiveCluster.start(7160, ["eu", "us", "ap"]);
afterAll(() => cluster.stop());

type Request = Parameters<FakeServer>[0];
const RECORDS = "/v1/cluster/backup/records";
const isLoad = ({ method, target }: Request) => method === "POST" && target.startsWith(RECORDS);
const isPage = ({ method, target }: Request) => method === "GET" && target.startsWith(RECORDS);
const isPut = ({ method }: Request) => method === "PUT";
const opens = ({ body }: Request) => new TextDecoder().decode(body) === '{"restoring":false}';
const SHOP = '{"kind":"atomic","transactions":true}';

await ok(cluster, "PUT", "/v1/namespaces/shop", { body: SHOP });
await ok(cluster, "PUT", "/v1/namespaces/shop", { body: '{"protected":true}' });
await ok(cluster, "POST", "/v1/kv/shop/invoice?add=1040");
await ok(cluster, "PUT", "/v1/kv/default/greeting", { body: "hello" });
const { stored: BACKUP } = await succeeds(cli(cluster), "backup", "--cluster", "b");

/** The code of an error, or else the body. */
async function call(method: string, path: string, at = 0, on = cluster): Promise<string> {
  const response = await on.fetch(`/v1/${path}`, { method }, at);
  return response.ok ? await response.text() : ((await response.json()) as { code: string }).code;
}

const add = (name: string, at = 0) => call("POST", `kv/${name}/invoice?add=1`, at);
const into = (name: string) => ["restore", "b", "-n", "shop", "--into", name, "--yes"];

/** Acts once, before the first such request is executed. */
function interject(isIt: (request: Request) => boolean, act: () => Promise<unknown>): FakeServer {
  let acting: Promise<unknown> | undefined;
  return async (request) => {
    if (isIt(request)) acting ??= act();
    await acting;
    return await cluster.server(request);
  };
}

/** A restore whose command ends after such a request was executed. */
async function interrupt(argv: string[], isIt = isLoad, on = cluster): Promise<FakePlatform> {
  const run = cli(on, BACKUP, async (request) => {
    const response = await on.server(request);
    if (isIt(request)) throw new TypeError("fetch failed");
    return response;
  });
  expect(await run.run(...argv, "--retry-seconds", "0")).toBe(3);
  return run;
}

function clientOf(namespace: string, seen: string[] = []) {
  return createClient({
    endpoints: ["http://127.0.0.1:1", "http://127.0.0.1:2"],
    namespace,
    fetch: (input, init) => {
      const { port, pathname, search } = new URL(String(input));
      seen.push(port);
      return cluster.fetch(pathname + search, init, Number(port) - 1);
    },
  });
}

describe("a namespace that is restored whole", () => {
  test("serves no client at any node between the requests of its restore", async () => {
    const results = new Set<string>();
    let isOpened = false;
    const run = cli(cluster, BACKUP, async (request) => {
      if (!isOpened) for (const at of [0, 1, 2]) results.add(await add("fresh", at));
      isOpened ||= opens(request);
      return await cluster.server(request);
    });
    await succeeds(run, ...into("fresh"));
    expect([...results]).toEqual(["namespace_not_found", "namespace_restoring"]);
    expect([await add("fresh", 2), await add("fresh", 1)]).toEqual(["1041", "1042"]);
    expect([...run.stored.keys()].filter((path) => path.endsWith(".journal"))).toEqual([]);
  });

  test("refuses every interface after an interruption, and serves once the restore is resumed", async () => {
    const first = await interrupt(into("cut"));
    expect(first.errText()).toContain("Still closed to clients: cut.");
    const kv = "/client/v4/accounts/a/storage/kv/namespaces/cut";
    const gets = '{"ops":[{"op":"get","key":"invoice"}]}';
    const requests = [
      ["GET", "/v1/kv/cut/invoice"],
      ["GET", "/v1/kv/cut/missing?stale=60"],
      ["PUT", "/v1/kv/cut/name", "ann"],
      ["DELETE", "/v1/kv/cut/invoice"],
      ["POST", "/v1/kv/cut/invoice?add=1"],
      ["GET", "/v1/keys/cut"],
      ["GET", "/v1/keys/cut?values=true"],
      ["GET", "/v1/watch/cut"],
      ["POST", "/v1/batch/cut", gets],
      ["POST", "/v1/transaction/cut", gets],
      ["GET", `${kv}/values/invoice`],
      ["GET", `${kv}/keys`],
      ["PUT", `${kv}/bulk`, '[{"key":"a","value":"b"}]'],
      ["POST", `${kv}/bulk/get`, '{"keys":["invoice"]}'],
    ] as const;
    for (const [method, target, body] of requests) {
      const headers = { "content-type": "application/json", "gyre-restore": "0".repeat(32) };
      const response = await cluster.fetch(target, { method, headers, ...(body && { body }) }, 1);
      expect([target, response.status]).toEqual([target, 423]);
      expect(await response.text()).toMatch(/"namespace_restoring".*"indeterminate":false/);
    }
    expect(await cli(cluster).run("export", "-n", "cut")).toBe(1);
    const status = await succeeds(cli(cluster), "status");
    expect(status.outText()).toContain("until their restore has passed its check: cut\n");

    const other = cli(cluster, BACKUP);
    expect(await other.run(...into("cut"))).toBe(1);
    expect(other.errText()).toContain("Another restore has closed the namespace cut");
    await succeeds(cli(cluster, first.stored), ...into("cut"));
    expect(await add("cut")).toBe("1041");
    expect((await succeeds(cli(cluster), "status")).outText()).not.toContain("CLOSED");
  });

  test("stays closed under ensureNamespace, and costs the client neither a retry nor an endpoint", async () => {
    await interrupt(into("ensured"));
    const seen: string[] = [];
    const client = clientOf("ensured", seen);
    await client.ensureNamespace("ensured", { kind: "atomic", transactions: true });
    const refusal = { status: 423, code: "namespace_restoring" };
    seen.length = 0;
    for (const read of [() => client.getText("name"), () => client.getText("name")]) {
      expect(await read().catch((error: unknown) => error)).toMatchObject(refusal);
    }
    expect(seen).toEqual(["1", "1"]);
  });

  test("is resumed after an interruption between its creation and the journal's note of it", async () => {
    const first = await interrupt(into("early"), isPut);
    expect(await add("early")).toBe("namespace_restoring");
    await succeeds(cli(cluster, first.stored), ...into("early"));
    expect(await add("early")).toBe("1041");
  });

  test("stays closed if its check fails", async () => {
    const run = cli(cluster, BACKUP, async (request) =>
      isLoad(request) ? Response.json({ entries: 1 }) : await cluster.server(request),
    );
    expect(await run.run(...into("lacking"))).toBe(1);
    expect(await add("lacking")).toBe("namespace_restoring");
    await succeeds(cli(cluster, run.stored), ...into("lacking"));
    expect(await add("lacking")).toBe("1041");
  });

  test("is not closed again once it has passed its check", async () => {
    const first = await interrupt(into("passed"), opens);
    expect(await add("passed")).toBe("1041");
    await succeeds(cli(cluster, first.stored), ...into("passed"));
    expect(await add("passed")).toBe("1042");
  });

  test("serves with --serve-meanwhile, also if an earlier run has closed it", async () => {
    const first = await interrupt(into("served"), isPut);
    let result = "";
    const server = interject(isLoad, async () => (result = await call("GET", "kv/served/invoice")));
    await succeeds(cli(cluster, first.stored, server), ...into("served"), "--serve-meanwhile");
    expect(result).toBe("not_found");
  });
});

describe("a namespace that existed", () => {
  test("ends its watches when it is closed, and a mirror then gets the restored keys", async () => {
    await ok(cluster, "PUT", "/v1/namespaces/watched", { body: SHOP });
    const refused = Promise.withResolvers<unknown>();
    const codes: unknown[] = [];
    const onRetry = (error: object) => {
      // The first is the end of the stream, and the second a refused connection.
      if (codes.push((error as { code?: string }).code) === 2) refused.resolve(null);
    };
    const mirror = await clientOf("watched").mirror("", { onRetry });
    onTestFinished(() => mirror.close());
    const server = interject(isLoad, () => refused.promise);
    await succeeds(cli(cluster, BACKUP, server), ...into("watched"));
    expect(new Set(codes)).toEqual(new Set(["namespace_restoring"]));
    await mirror.synced();
    expect(mirror.getText("invoice")).toBe("1040");
  });

  test.each([
    ["before the restore began", "raced", true],
    ["only since the restore began", "created", false],
  ])("%s goes on serving if a client writes just before it is closed", async (_, name, isOld) => {
    const create = () => ok(cluster, "PUT", `/v1/namespaces/${name}`, { body: SHOP });
    if (isOld) await create();
    const write = () => create().then(() => add(name));
    const run = cli(cluster, BACKUP, interject(isPut, write));
    expect(await run.run(...into(name))).toBe(1);
    expect(run.errText()).toContain(`The namespace ${name} of this cluster holds keys`);
    expect(await add(name)).toBe("2");
  });

  test.each([
    ["get", "GET", "kv/NAME/invoice"],
    ["put", "PUT", "kv/NAME/name"],
    ["add", "POST", "kv/NAME/invoice?add=1"],
    ["list", "GET", "keys/NAME"],
  ])(
    "gives no result of a %s at a node that has missed the closing",
    async (name, method, path) => {
      await ok(cluster, "PUT", `/v1/namespaces/${name}`, { body: '{"kind":"atomic"}' });
      expect(await call("GET", `kv/${name}/invoice`, 2)).toBe("not_found");
      cluster.away.add(2);
      const headers = { "gyre-restore": "a".repeat(32) };
      await ok(cluster, "PUT", `/v1/namespaces/${name}`, { headers, body: '{"restoring":true}' });
      cluster.away.delete(2);
      expect(await call(method, path.replace("NAME", name), 2)).toBe("namespace_restoring");
    },
  );
});

test("closing and opening return only when a distant node knows of them", async () => {
  const distant = await LiveCluster.start(7163, ["eu", "us", "ap"], {
    carry: async (_from, to, _timeoutMs, deliver) => {
      if (to === 2) await sleep(systemClock, 30);
      return await deliver();
    },
  });
  onTestFinished(() => distant.stop());
  const headers = { "gyre-restore": "a".repeat(32) };
  for (const restoring of [true, false]) {
    const body = JSON.stringify({ restoring });
    await ok(distant, "PUT", "/v1/namespaces/default", { headers, body });
    const shown = await call("GET", "namespaces/default", 2, distant);
    expect(shown.includes('"restoring":true')).toBe(restoring);
  }
});

describe("a restore that is abandoned", () => {
  const abandon = (name: string, ...flags: string[]) =>
    cli(cluster).run("namespace", "abandon-restore", name, ...flags);

  test("serves its partial data, or deletes it, as the operator says", async () => {
    await interrupt(into("kept"));
    await interrupt(into("dropped"));
    expect(await abandon("kept")).toBe(2);
    expect(await abandon("kept", "--keep-keys", "--delete-keys")).toBe(2);
    expect(await abandon("kept", "--keep-keys")).toBe(0);
    expect(await abandon("kept", "--delete-keys")).toBe(1);
    expect(await abandon("dropped", "--delete-keys")).toBe(0);
    expect([await add("kept"), await add("dropped")]).toEqual(["1041", "namespace_not_found"]);
  });

  test("while it runs does not report success", async () => {
    const server = interject(isLoad, () => abandon("left", "--keep-keys"));
    const run = cli(cluster, BACKUP, server);
    expect(await run.run(...into("left"))).toBe(1);
    expect(run.errText()).toContain("The restore of left was abandoned");
  });

  test("empties `default` of a new cluster, and the same command closes it again", async () => {
    const fresh = await LiveCluster.start(7161, ["eu"]);
    onTestFinished(() => fresh.stop());
    const greeting = () => call("GET", "kv/default/greeting", 0, fresh);
    const first = await interrupt(["restore", "b", "--yes"], isLoad, fresh);
    expect(await greeting()).toBe("namespace_restoring");
    await succeeds(cli(fresh), "namespace", "abandon-restore", "default", "--delete-keys");
    expect(await greeting()).toBe("not_found");
    const seen = new Set<string>();
    const again = cli(fresh, first.stored, async (request) => {
      if (isLoad(request)) seen.add(await greeting());
      return await fresh.server(request);
    });
    await succeeds(again, "restore", "b", "--yes");
    expect([...seen, await greeting()]).toEqual(["namespace_restoring", "hello"]);
  });
});

test("before cluster version 9, only a new name is restored without --serve-meanwhile", async () => {
  const held = await LiveCluster.start(7162, ["eu"], { config: { holdsClusterVersion: true } });
  onTestFinished(() => held.stop());
  const argv = ["restore", "b", "-n", "shop", "--yes"];
  const refused = cli(held, BACKUP);
  expect(await refused.run(...argv)).toBe(1);
  expect(refused.errText()).toContain("Cannot keep clients out of shop");
  expect(await call("GET", "namespaces/shop", 0, held)).toBe("namespace_not_found");
  await succeeds(cli(held, BACKUP), ...argv, "--into", "drill");
  await succeeds(cli(held, BACKUP), ...argv, "--serve-meanwhile");
  expect(await call("GET", "kv/shop/invoice", 0, held)).toBe("1040");
});

const driver = await systemDriver();
/** The restore of an increment notes its keys in a database. */
const openDataWorld = () =>
  Promise.resolve({ driver: { open: () => driver.open(":memory:") } } as unknown as DataWorld);

describe.each([
  ["a single backup", "single", []],
  ["a restore point", "point", ["--incremental", "--new-repository"]],
])("%s", (_, name, flags) => {
  const backUp = ["backup", "--cluster", "new"];
  const restoreCopy = (files: FakePlatform, from: string) =>
    Object.assign(cli(cluster, files.stored), { openDataWorld }).run(
      "restore",
      "new",
      "-n",
      from,
      "--into",
      `${from}-2`,
      "--yes",
    );

  test("leaves out a closed namespace, and the next one has all its keys", async () => {
    const first = await interrupt(into(name));
    const during = await succeeds(cli(cluster), ...backUp, ...flags);
    expect(during.errText()).toContain(`left out the namespace ${name}, which was being restored`);
    expect(await restoreCopy(during, name)).toBe(2);
    await succeeds(cli(cluster, first.stored), ...into(name));
    const files = flags.length > 0 ? during.stored : undefined;
    const after = await succeeds(cli(cluster, files), ...backUp, ...flags.slice(0, 1));
    expect(await restoreCopy(after, name)).toBe(0);
    expect(await add(`${name}-2`)).toBe("1041");
  });

  test("leaves out a namespace whose whole restore falls between two of its requests", async () => {
    const brief = `${name}-brief`;
    await ok(cluster, "PUT", `/v1/namespaces/${brief}`, { body: SHOP });
    const server = interject(isPage, () => succeeds(cli(cluster, BACKUP), ...into(brief)));
    const during = await succeeds(cli(cluster, undefined, server), ...backUp, ...flags);
    expect(await restoreCopy(during, brief)).toBe(2);
  });
});
