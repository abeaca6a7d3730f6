/** Deleting a namespace ends its grants, and only an operator brings them back. With whole nodes. */
import { afterEach, expect, test } from "bun:test";
import { systemClock } from "../../../../runtimes/system/system-clock.ts";
import { sleep } from "../../../../src/env/worker.ts";
import type { FakePlatform } from "../../../support/cli-platform.ts";
import { LiveCluster, type Surroundings } from "../../../support/live-cluster.ts";
import { cli, succeeds } from "../cluster/live-commands.ts";

const running: LiveCluster[] = [];
afterEach(() => Promise.all(running.splice(0).map((cluster) => cluster.stop())));

/** A closed cluster, and its operator. All commands share `files`. */
async function start(
  regions = ["eu"],
  changes: Partial<Surroundings> = {},
  files = new Map<string, Uint8Array>(),
) {
  const cluster = await LiveCluster.start(4_710 + running.length, regions, changes);
  running.push(cluster);
  const first = ["token", "create", "--allow", "admin", "--cluster-secret-file", "secret"];
  const admin = (await succeeds(cli(cluster), ...first)).outText().trim();
  const run = async (line: string, exitCode = 0): Promise<FakePlatform> => {
    const platform = cli(cluster, files);
    platform.environment["GYRE_TOKEN"] = admin;
    const code = await platform.run(...line.split(" "));
    expect([code, code === exitCode ? "" : platform.errText()]).toEqual([exitCode, ""]);
    for (const [path, bytes] of platform.stored) files.set(path, bytes);
    return platform;
  };
  const send = (token: string, target: string, init: RequestInit = {}, at = 0) =>
    cluster.fetch(target, { ...init, headers: { authorization: `Bearer ${token}` } }, at);
  return {
    cluster,
    admin,
    files,
    run,
    send,
    token: async (namespaces = "shop") =>
      (await run(`token create -n ${namespaces}`)).outText().trim(),
    /** Creates `shop` with one key. */
    async fill(): Promise<void> {
      await run("namespace create shop");
      await run("put -n shop key value");
    },
    statuses: (tokens: readonly string[], target = "/v1/kv/shop/key", at = 0) =>
      Promise.all(tokens.map(async (token) => (await send(token, target, {}, at)).status)),
  };
}

test("a deleted namespace's grants open no later one, while all other grants keep working", async () => {
  const { run, send, token, fill, statuses } = await start();
  const early = await token();
  await fill();
  const [old, all] = [await token("shop,default"), await token("*")];
  await run(`token revoke ${await token()}`);
  expect(await statuses([early, old, all])).toEqual([200, 200, 200]);
  expect((await run("namespace delete shop --yes")).errText()).toContain("has ended 2 grants");
  const next = await token();
  await fill();
  expect(await statuses([early, old, all, next])).toEqual([403, 403, 200, 200]);
  expect(await statuses([old], "/v1/keys/default")).toEqual([200]);
  for (const target of ["kv/shop/key", "keys/shop", "watch/shop", "namespaces/shop"]) {
    const response = await send(old, `/v1/${target}`);
    expect([target, response.status]).toEqual([target, 403]);
    expect(await response.text()).toContain("ended when a namespace of that name was deleted");
  }
  expect(await (await send(old, "/v1/namespaces")).text()).not.toContain("shop");
  expect((await run("token list")).outText()).toContain(
    "in shop (ended: namespace 2 was deleted); read,list,write in default ",
  );
});

test("an open watch ends with its namespace", async () => {
  const { run, send, token, fill } = await start();
  await fill();
  const stream = (await send(await token(), "/v1/watch/shop?values=true")).text();
  await run("namespace delete shop --yes");
  await run("namespace create shop");
  await run("put -n shop of-the-next-tenant value");
  expect(await stream).toContain("event: end");
  expect(await stream).not.toContain("of-the-next-tenant");
});

test("a node that missed the deletion refuses the old token, even in the request that tells it", async () => {
  const { cluster, run, token, fill, statuses } = await start(["eu", "us", "ap"]);
  const old = await token();
  cluster.away.add(2);
  await fill();
  await run("namespace delete shop --yes");
  await fill();
  cluster.away.clear();
  const seen = new Set<number | undefined>();
  while (!seen.has(403) && !seen.has(200)) {
    seen.add((await statuses([old], "/v1/kv/shop/key", 2))[0]);
    await sleep(systemClock, 10);
  }
  expect([...seen].filter((status) => status !== 503)).toEqual([403]);
});

test("below cluster version 9 a grant outlives its namespace, and the command says so", async () => {
  const { run, token, fill, statuses } = await start(["eu"], {
    config: { holdsClusterVersion: true },
  });
  await fill();
  const old = await token();
  expect((await run("namespace delete shop --yes")).errText()).toContain("would still be valid");
  await fill();
  expect(await statuses([old])).toEqual([200]);
});

test("a restore reinstates on request the grants of the namespace that was backed up, and no others", async () => {
  const { run, token, fill, statuses } = await start();
  await fill();
  const [before, revoked] = [await token(), await token()];
  await run("backup --cluster monday");
  const after = await token();
  await run(`token revoke ${revoked}`);
  await run("namespace delete shop --yes");
  await fill();
  const stranger = await token();
  await run("namespace delete shop --yes");
  const tokens = [before, after, revoked, stranger];

  expect((await run("restore monday -n shop")).outText()).toContain("Not reinstated: 3 grants");
  await run("restore monday --only-tokens");
  expect(await statuses(tokens)).toEqual([403, 403, 401, 403]);
  for (const flags of ["-n shop --reinstate-grants", "--with-tokens"]) {
    await run("namespace delete shop --yes");
    expect(await statuses(tokens)).toEqual([403, 403, 401, 403]);
    expect((await run(`restore monday ${flags}`)).outText()).toContain("Reinstated 2 grants");
    expect(await statuses(tokens)).toEqual([200, 200, 401, 403]);
  }
  for (const flags of ["--into other", "--prefix user:"])
    await run(`restore monday -n shop --reinstate-grants ${flags}`, 2);
});

test("gyre token reinstate never guesses between two deleted namespaces", async () => {
  const { admin, run, send, token, fill, statuses } = await start();
  await run("token reinstate shop", 1);
  const tokens: string[] = [];
  for (const _ of [2, 3]) {
    await fill();
    tokens.push(await token());
    await run("namespace delete shop --yes");
  }
  await fill();
  expect((await run("token reinstate shop", 2)).errText()).toContain("--deleted-id 2 or 3");
  const init = { method: "POST", body: '{"namespace":"shop","deletedId":2,"namespaceId":3}' };
  expect((await send(admin, "/v1/grants/reinstate", init)).status).toBe(412);
  expect((await send(await token("*"), "/v1/grants/reinstate", init)).status).toBe(403);
  await run("token reinstate shop --deleted-id 3");
  expect(await statuses(tokens)).toEqual([403, 200]);
  expect((await run("token reinstate shop")).errText()).toBe("reinstated 1 grant for shop\n");
  expect(await statuses(tokens)).toEqual([200, 200]);
});

test.each([false, true])(
  "in another cluster, the ended grants of a backup stay ended (old version: %p)",
  async (holdsClusterVersion) => {
    const origin = await start();
    await origin.fill();
    const old = await origin.token("shop,default");
    await origin.run("namespace delete shop --yes");
    await origin.fill();
    const present = await origin.token();
    await origin.run("backup --cluster monday");

    const { run, statuses } = await start(
      ["eu"],
      { config: { holdsClusterVersion } },
      origin.files,
    );
    expect((await run("restore monday --reinstate-grants", 1)).errText()).toContain(
      "another cluster",
    );
    await run(`restore monday --with-tokens${holdsClusterVersion ? " --serve-meanwhile" : ""}`);
    expect(await statuses([old, present])).toEqual([403, 200]);
    expect(await statuses([old], "/v1/keys/default")).toEqual([200]);
    const listed = (await run("token list")).outText();
    expect(listed.includes("(ended: namespace was deleted)")).toBe(!holdsClusterVersion);
  },
);

/** On Tuesday `shop` has another tenant than on Monday, and `blog` has the same. */
async function backUpTwoTenants() {
  const { run, fill, token, files } = await start();
  await fill();
  await run("namespace create blog");
  await run("put -n blog key value");
  await run("backup --cluster monday");
  await run("namespace delete shop --yes");
  await fill();
  const [shop, blog] = [await token(), await token("blog,default")];
  await run("backup --cluster tuesday");
  return { shop, blog, target: await start(["eu"], {}, files) };
}

test.each(["", " --serve-meanwhile"])(
  "newer tokens open older keys only of the namespace that they were for (restore%s)",
  async (flags) => {
    const { shop, blog, target } = await backUpTwoTenants();
    const { run, statuses } = target;
    await run(`restore monday${flags}`);
    expect((await run("restore tuesday --only-tokens", 1)).errText()).toContain(
      "NOT RESTORED: 1 access token for shop: ",
    );
    expect(await statuses([shop])).toEqual([401]);
    expect(await statuses([blog], "/v1/kv/blog/key")).toEqual([200]);
    await run("restore tuesday --grants-by-name", 2);
    await run("restore tuesday --only-tokens --grants-by-name");
    expect(await statuses([shop])).toEqual([200]);
    await run("restore tuesday --only-tokens");
  },
);

test("a token waits for its namespace, and opens none that the new cluster has created itself", async () => {
  const { shop, target } = await backUpTwoTenants();
  const { run, fill, statuses } = target;
  const withheld = async () =>
    JSON.parse((await run("restore tuesday --only-tokens --json", 1)).outText()).withheld;
  await fill();
  expect((await withheld()).namespaces).toEqual(["shop", "blog"]);
  await run("namespace delete shop --yes");
  await run("restore tuesday -n shop");
  expect((await withheld()).namespaces).toEqual(["blog"]);
  expect(await statuses([shop])).toEqual([200]);
});

test("abandoning a restore with its keys says that grants have ended", async () => {
  const { cluster, admin, run, token, fill, statuses } = await start();
  await fill();
  const tenant = await token();
  const headers = { authorization: `Bearer ${admin}`, "gyre-restore": "a".repeat(32) };
  await cluster.fetch("/v1/namespaces/shop", {
    method: "PUT",
    headers,
    body: '{"restoring":true}',
  });
  expect((await run("namespace abandon-restore shop --delete-keys")).errText()).toContain(
    "ended 1 grant of access tokens. Once shop is back, `gyre token reinstate shop`",
  );
  await fill();
  await run("token reinstate shop");
  expect(await statuses([tenant])).toEqual([200]);
});
