/** Backups and restores whose cluster changes under them, against whole nodes in this process. */
import { afterAll, describe, expect, onTestFinished, test } from "bun:test";
import {
  createFakePlatform,
  type FakePlatform,
  type FakeServer,
} from "../../../support/cli-platform.ts";
import { LIVE_SECRET, LiveCluster } from "../../../support/live-cluster.ts";

const cluster = await LiveCluster.start(7200, ["eu"]);
const other = await LiveCluster.start(7201, ["eu"]);
afterAll(() => Promise.all([cluster.stop(), other.stop()]));

type Request = Parameters<FakeServer>[0];
const RECORDS = "/v1/cluster/backup/records";
const isLoad = ({ method, target }: Request) => method === "POST" && target.startsWith(RECORDS);
const isRead = ({ target }: Request) => target.startsWith("/v1/batch/");
const isCheck = ({ target }: Request) => target === "/v1/cluster/backup/check";
/** Without the check, a restore reads every key back. */
const noCheck = () => Promise.resolve(Response.json({ code: "route_not_found" }, { status: 404 }));

async function call(method: string, path: string, body?: string): Promise<string | number> {
  const init = body === undefined ? { method } : { method, body: new TextEncoder().encode(body) };
  const response = await cluster.fetch(`/v1/${path}`, init);
  return response.status === 200 ? await response.text() : response.status;
}

function cli(files: FakePlatform | null, server: FakeServer = cluster.server): FakePlatform {
  const platform = createFakePlatform();
  for (const [path, bytes] of files?.stored ?? []) platform.stored.set(path, bytes.slice());
  platform.servers.set(cluster.url, server);
  platform.environment["GYRE_URL"] = cluster.url;
  Object.assign(platform.clock, { wallMs: () => Date.now() });
  Object.assign(platform.random, {
    bytes: (count: number) => crypto.getRandomValues(new Uint8Array(count)),
  });
  return platform;
}

/** Acts once, before the first such request is executed. */
function interject(isIt: (request: Request) => boolean, act: () => Promise<unknown>): FakeServer {
  let acting: Promise<unknown> | undefined;
  return async (request) => {
    if (isIt(request)) acting ??= act();
    await acting;
    return await cluster.server(request);
  };
}

/** Fails such requests, after they were executed. */
function losing(isIt: (request: Request) => boolean): FakeServer {
  return async (request) => {
    const response = await cluster.server(request);
    if (isIt(request)) throw new TypeError("fetch failed");
    return response;
  };
}

/** Another cluster answers from the first such request on, which fails. */
function replacedAt(isIt: (request: Request) => boolean): FakeServer {
  let isReplaced = false;
  return (request) => {
    if (isReplaced) return other.server(request);
    isReplaced = isIt(request);
    return isReplaced ? Promise.reject(new TypeError("fetch failed")) : cluster.server(request);
  };
}

/** Clients can interfere only with a restore that serves them. */
async function restore(run: FakePlatform, from: string, into: string): Promise<object> {
  const flags = ["-n", from, "--into", into, "--json", "--retry-seconds", "0"];
  const code = await run.run("restore", "b", "--serve-meanwhile", ...flags);
  return { code, ...JSON.parse(run.outText() || "{}") };
}

await call("PUT", "namespaces/exact", '{"kind":"atomic"}');
await call("PUT", "namespaces/hits", '{"kind":"counters","windowSeconds":31622400}');
for (const key of ["a", "b", "c"]) await call("PUT", `kv/default/${key}`, key);
for (const key of ["exact/invoice", "exact/stock", "hits/page"])
  await call("POST", `kv/${key}?add=1000`);
const backup = cli(null);
await backup.run("backup", "--cluster", "b");

describe("a restore", () => {
  test("reads its keys back with half of the target's rate limit", async () => {
    await call("PUT", "namespaces/limited", '{"requestsPerSecondPerNode":5}');
    const sizes: number[] = [];
    const run = cli(backup, (request) => {
      if (isCheck(request)) return noCheck();
      if (isRead(request))
        sizes.push(JSON.parse(new TextDecoder().decode(request.body)).ops.length);
      return cluster.server(request);
    });
    expect(await restore(run, "default", "limited")).toMatchObject({ code: 0 });
    expect(sizes).toEqual([2, 1]);
  });

  test("fails if its cluster is replaced", async () => {
    const run = cli(backup, replacedAt(isLoad));
    expect(await run.run("restore", "b", "-n", "default", "--into", "moved")).toBe(1);
    expect(run.errText()).toContain("now belongs to the cluster");
    expect(run.outText()).toBe("");
  });

  test.each([
    ["loads", isLoad],
    ["checks", isCheck],
  ])("fails if its namespace is created again while it %s", async (name, isIt) => {
    const path = `namespaces/${name}`;
    const renew = () => call("DELETE", path).then(() => call("PUT", path, "{}"));
    const run = cli(backup, interject(isIt, renew));
    expect(await restore(run, "default", name)).toEqual({ code: 1 });
    expect(run.errText()).toContain(`The namespace ${name} was deleted since`);
  });

  test("that is resumed restores the keys that are gone, also with a journal of a released version", async () => {
    const first = cli(
      backup,
      losing((request) => isCheck(request) || isRead(request)),
    );
    expect(await restore(first, "default", "emptied")).toEqual({ code: 3 });
    for (const [path, bytes] of first.stored) {
      if (!path.endsWith(".journal")) continue;
      const { sentBytes: _new, ...released } = JSON.parse(new TextDecoder().decode(bytes));
      first.stored.set(path, new TextEncoder().encode(JSON.stringify(released)));
    }
    for (const key of ["a", "b"]) await call("DELETE", `kv/emptied/${key}`);
    const summary = await restore(cli(first), "default", "emptied");
    expect(summary).toMatchObject({ code: 0, keys: 3, reloaded: 2, missing: 0 });
    expect(await call("GET", "kv/emptied/a")).toBe("a");
  });

  test("names the keys that a client deleted or replaced, and brings back only the deleted ones", async () => {
    const write = () => call("DELETE", "kv/busy/a").then(() => call("PUT", "kv/busy/b", "new"));
    const run = cli(backup, interject(isCheck, write));
    const summary = await restore(run, "default", "busy");
    expect(summary).toMatchObject({ code: 1, keys: 1, bytes: 1, missing: 1, changed: 1 });
    expect(
      run
        .errText()
        .match(/(?<=^not restored ")\w/gm)
        ?.sort(),
    ).toEqual(["a", "b"]);
    expect(await call("GET", "kv/busy/a")).toBe(404);
    expect(await restore(cli(run), "default", "busy")).toMatchObject({ code: 1, keys: 2 });
    expect([await call("GET", "kv/busy/a"), await call("GET", "kv/busy/b")]).toEqual(["a", "new"]);
  });

  test("succeeds beside an earlier put, and names its key", async () => {
    const run = cli(
      backup,
      interject(isLoad, () => call("PUT", "kv/early/a", "new")),
    );
    const summary = await restore(run, "default", "early");
    expect(summary).toMatchObject({ code: 0, keys: 3, withSiblings: 1 });
    expect(run.errText()).toContain('restored "a" in early');
  });

  test("reads keys singly that a batch does not return", async () => {
    const run = cli(backup, async (request) => {
      if (isCheck(request)) return await noCheck();
      if (!isRead(request)) return await cluster.server(request);
      const { ops } = JSON.parse(new TextDecoder().decode(request.body));
      await call("DELETE", "kv/single/a");
      return Response.json({ results: ops.map(() => ({ status: 413, error: {} })) });
    });
    expect(await restore(run, "default", "single")).toMatchObject({ code: 1, keys: 2, missing: 1 });
  });

  test("raises a sequence that an add began again, keeps a put, and names both", async () => {
    const write = () =>
      call("POST", "kv/seq/invoice?add=1").then(() => call("PUT", "kv/seq/stock", "5"));
    const run = cli(backup, interject(isRead, write));
    expect(await restore(run, "exact", "seq")).toMatchObject({ code: 1, keys: 0, changed: 2 });
    expect(run.errText()).toContain('not restored "invoice" in seq');
    expect(await call("POST", "kv/seq/invoice?add=1")).toBe("1001");
    expect(await call("GET", "kv/seq/stock")).toBe("5");
  });

  test("that is resumed does not raise a restored number that a client has lowered", async () => {
    const first = cli(backup, losing(isLoad));
    expect(await restore(first, "exact", "sold")).toEqual({ code: 3 });
    expect(await call("POST", "kv/sold/stock?add=-1")).toBe("999");
    expect(await restore(cli(first), "exact", "sold")).toMatchObject({ code: 1, changed: 1 });
    expect(await call("GET", "kv/sold/stock")).toBe("999");
  });

  test("counts the keys that have expired since the backup, and does not look for them", async () => {
    await call("PUT", "namespaces/brief", "{}");
    await call("PUT", "kv/brief/gone?ttl=3600", "v");
    await call("PUT", "kv/brief/stays", "v");
    const made = cli(null);
    expect(await made.run("backup", "--cluster", "b")).toBe(0);
    const run = cli(
      made,
      interject(isCheck, () => call("DELETE", "kv/late/gone")),
    );
    Object.assign(run.clock, { wallMs: () => Date.now() + 7_200_000 });
    const summary = await restore(run, "brief", "late");
    expect(summary).toMatchObject({ code: 0, keys: 2, expired: 1, missing: 0 });
  });

  // Regression: the client resent the tokens, which closed the new cluster before it could be asked for its id.
  test("fails if its cluster is replaced while it loads the tokens", async () => {
    const [first, second, third] = [
      await LiveCluster.start(7202, ["eu"]),
      await LiveCluster.start(7203, ["eu"]),
      await LiveCluster.start(7204, ["eu"]),
    ];
    onTestFinished(
      async () => void (await Promise.all([first.stop(), second.stop(), third.stop()])),
    );
    const secret = ["--cluster-secret-file", "secret"];
    const made = cli(null, first.server);
    await made.files.writeText("secret", LIVE_SECRET);
    expect(await made.run("token", "create", "--allow", "admin", ...secret)).toBe(0);
    made.environment["GYRE_TOKEN"] = made.outText().trim();
    expect(await made.run("backup", "--cluster", "b")).toBe(0);
    let target = second;
    const run = cli(made, (request) => {
      if (target === third || request.target !== "/v1/cluster/backup/tokens")
        return target.server(request);
      target = third;
      return Promise.reject(new TypeError("fetch failed"));
    });
    expect(await run.run("restore", "b", "--with-tokens", ...secret)).toBe(1);
    expect(run.errText()).toContain("now belongs to the cluster");
  });

  test("keeps an add that reached a counter first", async () => {
    const run = cli(
      backup,
      interject(isLoad, () => call("POST", "kv/counted/page?add=7")),
    );
    expect(await restore(run, "hits", "counted")).toMatchObject({ code: 1, changed: 1 });
    expect(await call("GET", "kv/counted/page")).toBe("1007");
  });
});

describe("a backup", () => {
  const isPage = ({ target }: Request) => target.startsWith(RECORDS);

  test("fails if its cluster is replaced", async () => {
    const run = cli(null, replacedAt(isPage));
    expect(await run.run("backup", "--cluster", "b")).toBe(1);
    expect(run.errText()).toContain("now belongs to the cluster");
    expect(run.stored.has("b/SHA256SUMS")).toBe(false);
  });

  test("that was interrupted starts over, and with --resume names the namespace that it lacks", async () => {
    const first = cli(null, losing(isPage));
    expect(await first.run("backup", "--cluster", "b", "--retry-seconds", "0")).toBe(3);
    await call("PUT", "namespaces/orders", "{}");
    await call("PUT", "kv/orders/1", "paid");
    const [again, resumed] = [cli(first), cli(first)];
    expect(await again.run("backup", "--cluster", "b", "--json")).toBe(0);
    const { namespaces } = JSON.parse(again.outText());
    expect(namespaces).toContainEqual({ name: "orders", keys: 1, bytes: 4 });
    expect(await again.run("verify", "b")).toBe(0);
    expect(await resumed.run("backup", "--cluster", "b", "--resume")).toBe(0);
    expect(resumed.errText()).toContain("left out the namespace orders");
    // A crash just before the state is removed.
    again.stored.set("b/unfinished.json", first.stored.get("b/unfinished.json") as Uint8Array);
    expect(await cli(again).run("backup", "--cluster", "b")).toBe(2);
  });
});
