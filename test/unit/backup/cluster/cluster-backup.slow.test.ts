/** `gyre backup --cluster`, `gyre verify` and `gyre restore --url`, against whole nodes in this process. */
import { afterAll, describe, expect, test } from "bun:test";
import type { FakePlatform, FakeServer } from "../../../support/cli-platform.ts";
import { expectGolden } from "../../../support/golden.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { cli, contents, ok, succeeds } from "./live-commands.ts";

const KEYS = 100;
/** Fills one request of a restore, so that there are several. */
const LARGE = new Uint8Array(2_200_000).map((_, i) => i % 251);
const RECORDS = "/v1/cluster/backup/records";
const ODD_KEY = 'line\nbreak "é" \u0000';
const clusters: LiveCluster[] = [];

afterAll(() => Promise.all(clusters.map((cluster) => cluster.stop())));

async function start(...regions: string[]): Promise<LiveCluster> {
  const cluster = await LiveCluster.start(7000 + clusters.length, regions, {
    config: { runRows: 20 },
  });
  clusters.push(cluster);
  return cluster;
}

async function fill(cluster: LiveCluster): Promise<void> {
  const shop = { conflict: "siblings", defaultTtlSeconds: 86_400, maxAgeSeconds: 5 };
  await ok(cluster, "PUT", "/v1/namespaces/shop", { body: JSON.stringify(shop) });
  await ok(cluster, "PUT", "/v1/namespaces/pinned", {
    body: '{"policy":{"regions":{"eu":1,"us":1}}}',
  });
  await Promise.all(
    Array.from({ length: KEYS }, (_, i) =>
      ok(cluster, "PUT", `/v1/kv/default/k${i}`, { body: `v${i}` }),
    ),
  );
  await ok(cluster, "PUT", "/v1/kv/default/large", { body: LARGE });
  await ok(cluster, "PUT", "/v1/kv/default/empty");
  await ok(cluster, "PUT", `/v1/kv/default?key=${encodeURIComponent(ODD_KEY)}`, { body: "\n" });
  await ok(cluster, "DELETE", "/v1/kv/default/k0");
  await ok(cluster, "PUT", "/v1/kv/pinned/p", { body: "p" });
  const base = await ok(cluster, "PUT", "/v1/kv/shop/cart", { body: "base" });
  for (const body of ["a", "b"]) {
    const headers = {
      "gyre-context": base.headers.get("gyre-context") ?? "",
      "gyre-metadata": encodeURIComponent(`{"${body}":12345678901234567890.0}`),
      "content-type": `text/${body}`,
    };
    await ok(cluster, "PUT", "/v1/kv/shop/cart", { body, headers });
  }
}

/** Passes `count` requests for records on, and then fails them. */
function failingAfter(cluster: LiveCluster, count: number): FakeServer {
  let left = count;
  return (request) =>
    request.target.startsWith(RECORDS) && left-- <= 0
      ? Promise.reject(new TypeError("fetch failed"))
      : cluster.server(request);
}

const source = await start("eu", "us", "ap");
await fill(source);
const backup = (await succeeds(cli(source), "backup", "--cluster", "b")).stored;
const MAP = ["--map-policy", "eu=1,us=1:default"];

describe("a cluster backup", () => {
  test("restores onto one node with all keys, siblings, metadata, times and settings", async () => {
    const target = await start("home");
    const run = await succeeds(cli(target, backup), "restore", "b", ...MAP, "--json");
    expect(JSON.parse(run.outText()).keys).toBe(KEYS + 4);
    for (const namespace of ["default", "shop", "pinned"]) {
      expect(await contents(target, namespace)).toEqual(await contents(source, namespace));
    }
    expect((await target.fetch("/v1/kv/shop/cart")).headers.get("gyre-siblings")).toBe("2");
    expect([...run.stored.keys()].filter((path) => path.includes("journal"))).toEqual([]);
    const again = cli(target, backup);
    expect(await again.run("restore", "b", ...MAP)).toBe(1);
    expect(again.errText()).toContain("default of this cluster holds keys");
  });

  test("is refused, with nothing written, by a cluster that cannot place it", async () => {
    const target = await start("eu");
    for (const map of [[], ["--map-policy", "eu=1,us=1:ap=1"]]) {
      const run = cli(target, backup);
      expect(await run.run("restore", "b", ...map)).toBe(1);
      expect(run.errText()).toContain("--map-policy 'eu=1,us=1:default'");
    }
    expect(await cli(target, backup).run("restore", "b", "--map-policy", "n=7:default")).toBe(2);
    expect((await target.fetch("/v1/namespaces/shop")).status).toBe(404);
    expect((await target.fetch("/v1/kv/default/k1")).status).toBe(404);
  });

  test("restores one namespace beside the original, and again over its deleted keys", async () => {
    const argv = ["restore", "b", "--namespace", "shop", "--into", "copy"];
    await succeeds(cli(source, backup), ...argv);
    expect(await contents(source, "copy")).toEqual(await contents(source, "shop"));
    expect(await cli(source, backup).run(...argv)).toBe(1);
    await ok(source, "DELETE", "/v1/kv/copy/cart?consistency=all");
    await succeeds(cli(source, backup), ...argv);
    const newest = await ok(source, "GET", "/v1/kv/copy/cart?conflict=latest");
    expect([await newest.text(), newest.headers.get("gyre-siblings")]).toEqual(["b", "2"]);
    expect(newest.headers.get("gyre-deleted-siblings")).toBeNull();
    await ok(source, "DELETE", "/v1/namespaces/copy");
  });

  test("resumes after a failure, without reading a page twice", async () => {
    const first = cli(source, new Map(), failingAfter(source, 3));
    expect(await first.run("backup", "--cluster", "b", "--retry-seconds", "0")).toBe(3);
    expect(first.stored.get("b/records")?.length).toBeGreaterThan(0);
    const unfinished = cli(source, first.stored);
    expect(await unfinished.run("verify", "b")).toBe(1);
    expect(unfinished.errText()).toContain("unfinished");
    const second = await succeeds(
      cli(source, first.stored),
      "backup",
      "--cluster",
      "b",
      "--resume",
    );
    expect(second.errText()).toContain("resuming");
    expect(
      Buffer.compare(
        second.stored.get("b/records") as Uint8Array,
        backup.get("b/records") as Uint8Array,
      ),
    ).toBe(0);
    await succeeds(second, "verify", "b");
    expect(await cli(source, second.stored).run("backup", "--cluster", "b")).toBe(2);
  });

  test("fetches a page again that was cut off", async () => {
    let cuts = 0;
    const cutting: FakeServer = async (request) => {
      const response = await source.server(request);
      const body = new Uint8Array(await response.arrayBuffer());
      const isCut = request.target.startsWith(RECORDS) && body.length > 1000 && cuts++ % 2 === 0;
      return new Response(isCut ? body.subarray(0, body.lastIndexOf(0x0a, -200) + 1) : body);
    };
    const run = await succeeds(cli(source, new Map(), cutting), "backup", "--cluster", "b");
    expect(cuts).toBeGreaterThan(1);
    expect(run.stored.get("b/records")?.length).toBe(backup.get("b/records")?.length as number);
  });

  test("resumes a restore whose requests were executed but not answered, and stores no value twice", async () => {
    const target = await start("eu", "us");
    const losing: FakeServer = async (request) => {
      const response = await target.server(request);
      if (request.target.startsWith(RECORDS)) throw new TypeError("fetch failed");
      return response;
    };
    const first = cli(target, backup, losing);
    expect(await first.run("restore", "b", "--retry-seconds", "0")).toBe(3);
    const second = await succeeds(cli(target, first.stored), "restore", "b");
    expect(second.errText()).toContain("resuming");
    for (const namespace of ["default", "shop", "pinned"]) {
      expect(await contents(target, namespace)).toEqual(await contents(source, namespace));
    }
  });

  test("is found damaged wherever a byte changes or a file is missing, and is then not restored", async () => {
    const target = await start("home");
    for (const name of ["records", "cluster.json", "tokens.json", "SHA256SUMS"]) {
      const whole = backup.get(`b/${name}`) as Uint8Array;
      const flipped = (at: number) => whole.with(at, (whole[at] ?? 0) ^ 1);
      for (const bytes of [
        flipped(0),
        flipped(whole.length >> 1),
        whole.subarray(0, -2),
        undefined,
      ]) {
        const run = cli(target, backup);
        if (bytes === undefined) run.stored.delete(`b/${name}`);
        else run.stored.set(`b/${name}`, bytes);
        expect(await run.run("verify", "b", "--json")).toBe(1);
        expect(JSON.parse(run.outText()).sound).toBe(false);
        expect(await run.run("restore", "b", ...MAP)).toBe(1);
      }
    }
    expect((await target.fetch("/v1/namespaces/shop")).status).toBe(404);
  });

  test("succeeds with a minority away; with more it names them, and goes on only with --allow-gaps", async () => {
    const cluster = await start("eu", "us", "ap");
    await ok(cluster, "PUT", "/v1/kv/default/k?consistency=all", { body: "v" });
    cluster.away.add(1);
    const whole = await succeeds(cli(cluster), "backup", "--cluster", "b", "--json");
    expect(JSON.parse(whole.outText())).toMatchObject({ keys: 1, gaps: [] });
    cluster.away.add(2);
    const refused = cli(cluster);
    expect(await refused.run("backup", "--cluster", "b", "--retry-seconds", "0")).toBe(3);
    for (const { nodeId } of cluster.nodes.slice(1))
      expect(refused.errText()).toContain(nodeId.slice(0, 8));
    const partial = await succeeds(cli(cluster), "backup", "--cluster", "b", "--allow-gaps");
    const verified = await succeeds(cli(cluster, partial.stored), "verify", "b");
    expect(verified.outText()).toContain("Writes to the namespace default may be missing");
  });

  test("says so if it has more gaps than it lists", async () => {
    const gaps = Array.from({ length: 101 }, (_, i) => ({
      policy: "default",
      key: `k${i}`,
      nodes: [],
    }));
    const page = `${JSON.stringify({ entries: 0, cursor: null, progress: 1, gaps })}\n`;
    const run = cli(source, new Map(), (request) =>
      request.target.startsWith(RECORDS)
        ? Promise.resolve(new Response(page))
        : source.server(request),
    );
    await succeeds(run, "backup", "--cluster", "b", "--allow-gaps");
    expect(run.outText()).toMatch(/k99.*\n.*only the first 100 gaps are listed\n$/);
  });

  test("holds the access tokens, which only an administrator reads and only --with-tokens restores", async () => {
    const [cluster, target] = [await start("eu"), await start("eu")];
    await ok(cluster, "PUT", "/v1/kv/default/k", { body: "v" });
    const secret = ["--cluster-secret-file", "secret"];
    const create = async (...argv: string[]): Promise<{ id: string; token: string }> =>
      JSON.parse(
        (await succeeds(cli(cluster), "token", "create", ...argv, ...secret, "--json")).outText(),
      );
    const admin = await create("--allow", "admin");
    const reader = await create("--allow", "read", "--namespace", "default");
    const revoked = await create("--allow", "admin");
    await succeeds(cli(cluster), "token", "revoke", revoked.id, ...secret);
    const as = (token: string): FakePlatform => {
      const platform = cli(cluster);
      platform.environment["GYRE_TOKEN"] = token;
      return platform;
    };
    expect(await as(reader.token).run("backup", "--cluster", "b")).toBe(1);
    const { stored } = await succeeds(as(admin.token), "backup", "--cluster", "b");
    const status = async ({ token }: { token: string }) =>
      (await target.fetch("/v1/kv/default/k", { headers: { authorization: `Bearer ${token}` } }))
        .status;
    for (const method of ["GET", "POST"]) {
      expect((await target.fetch("/v1/cluster/backup/tokens", { method })).status).toBe(401);
    }
    expect(await cli(target, stored).run("restore", "b", "--with-tokens")).toBe(1);
    expect((await target.fetch("/v1/kv/default/k")).status).toBe(404);
    await succeeds(cli(target, stored), "restore", "b", "--insecure-allow-anonymous");
    expect([(await target.fetch("/v1/kv/default/k")).status, await status(admin)]).toEqual([
      200, 401,
    ]);
    await ok(target, "DELETE", "/v1/kv/default/k");
    const run = await succeeds(cli(target, stored), "restore", "b", "--with-tokens", ...secret);
    for (const { id } of [admin, reader, revoked]) expect(run.outText()).toContain(id);
    expect([await status(admin), await status(reader), await status(revoked)]).toEqual([
      200, 200, 401,
    ]);
    expect((await target.fetch("/v1/kv/default/k")).status).toBe(401);
  });

  test("gives its tokens alone to a cluster in use, and brings back no revoked one", async () => {
    const [cluster, target] = [await start("eu"), await start("eu")];
    await ok(cluster, "PUT", "/v1/kv/default/k", { body: "old" });
    const secret = ["--cluster-secret-file", "secret"];
    const create = async (): Promise<{ id: string; token: string }> => {
      const argv = [
        "token",
        "create",
        "--allow",
        "read",
        "--namespace",
        "default",
        "--prefix",
        "k",
        "--allow-partial-prefix",
        ...secret,
        "--json",
      ];
      return JSON.parse((await succeeds(cli(cluster), ...argv)).outText());
    };
    const tokens = [await create(), await create(), await create()] as const;
    const [, revokedThere, revokedHere] = tokens;
    const admin = await succeeds(cli(cluster), "token", "create", "--allow", "admin", ...secret);
    await succeeds(cli(cluster), "token", "revoke", revokedThere.id, ...secret);
    const source = cli(cluster);
    source.environment["GYRE_TOKEN"] = admin.outText().trim();
    const { stored } = await succeeds(source, "backup", "--cluster", "b");
    const reads = () =>
      Promise.all(
        tokens.map(async ({ token }) => {
          const headers = { authorization: `Bearer ${token}` };
          const response = await target.fetch("/v1/kv/default/k", { headers });
          return response.ok ? await response.text() : response.status;
        }),
      );
    const first = await succeeds(cli(target, stored), "restore", "b", "--insecure-allow-anonymous");
    expect(first.outText()).toContain("--only-tokens");
    await ok(target, "PUT", "/v1/kv/default/k", { body: "new" });
    const restore = ["restore", "b", "--only-tokens"];
    expect(await cli(target, stored).run(...restore)).toBe(1);
    expect(await cli(target, stored).run(...restore, ...secret, "--namespace", "default")).toBe(2);
    const restored = await succeeds(cli(target, stored), ...restore, ...secret);
    const listed = (await succeeds(cli(target), "token", "list", ...secret)).outText();
    expect(listed).toContain("keys k...");
    expect(restored.outText()).toContain(listed);
    expect(await reads()).toEqual(["new", 401, "new"]);
    await succeeds(cli(target), "token", "revoke", revokedHere.id, ...secret);
    const again = cli(target, stored);
    again.environment["GYRE_TOKEN"] = admin.outText().trim();
    await succeeds(again, ...restore, "--json");
    expect(JSON.parse(again.outText()).tokens).toContainEqual(
      expect.objectContaining({ id: revokedHere.id, revoked: true }),
    );
    expect(await reads()).toEqual(["new", 401, 401]);
  });

  test("moves on from a server that is cut off from its peers, and misses no revocation because of it", async () => {
    const cluster = await start("eu", "us", "ap");
    const second = "http://127.0.0.1:1";
    const via = (url: string): FakePlatform => {
      const platform = cli(cluster);
      platform.servers.set(second, ({ method, target, headers, body }) =>
        cluster.fetch(target, { method, headers, ...(body && { body: body.slice() }) }, 1),
      );
      platform.environment["GYRE_URL"] = url;
      return platform;
    };
    const secret = ["--cluster-secret-file", "secret"];
    const create = async (): Promise<{ id: string; token: string }> =>
      JSON.parse(
        (
          await succeeds(cli(cluster), "token", "create", "--allow", "admin", ...secret, "--json")
        ).outText(),
      );
    const [admin, revoked] = [await create(), await create()];
    cluster.away.add(0);
    await succeeds(via(second), "token", "revoke", revoked.id, ...secret);
    // The first server is down while the catalog is read, so only the request for the tokens reaches it.
    const tokensOnly: FakeServer = (request) =>
      request.target.endsWith("/tokens")
        ? cluster.server(request)
        : Promise.reject(new TypeError("fetch failed"));
    for (const first of [cluster.server, tokensOnly]) {
      const run = via(`${cluster.url},${second}`);
      run.servers.set(cluster.url, first);
      run.environment["GYRE_TOKEN"] = admin.token;
      await succeeds(run, "backup", "--cluster", "b", ...secret);
      const { tokens } = JSON.parse(new TextDecoder().decode(run.stored.get("b/tokens.json")));
      expect(tokens).toContainEqual(expect.objectContaining({ id: revoked.id, revoked: true }));
    }
  });

  test("fails if another run has written to its records", async () => {
    let catalogs = 0;
    const run: FakePlatform = cli(source, new Map(), (request) => {
      if (request.target === "/v1/cluster/backup" && catalogs++ > 0)
        run.stored.get("b/records")?.fill(0, 0, 8);
      return source.server(request);
    });
    expect(await run.run("backup", "--cluster", "b")).toBe(1);
    expect(run.errText()).toContain("does not hold what was written");
    expect(run.stored.has("b/SHA256SUMS")).toBe(false);
  });

  test("is restored under a valid name after an invalid one was refused", async () => {
    const target = await start("home");
    const argv = ["restore", "b", "--namespace", "shop", "--into"];
    const refused = cli(target, backup);
    expect(await refused.run(...argv, "Bad Name")).toBe(1);
    await succeeds(cli(target, refused.stored), ...argv, "good");
  });

  test("changes nothing if the restore is stopped before it has checked the records", async () => {
    const target = await start("home");
    const run: FakePlatform = cli(target, backup, (request) => {
      if (request.target === "/v1/cluster/backup")
        for (const stop of run.stopListeners) stop("SIGINT");
      return target.server(request);
    });
    expect(await run.run("restore", "b", ...MAP)).toBe(1);
    expect((await target.fetch("/v1/namespaces/shop")).status).toBe(404);
  });

  test("does not mix with the flags of a node's backup", async () => {
    for (const argv of [
      ["backup", "--cluster", "x", "--data", "d", "--to", "t"],
      ["backup", "--allow-gaps"],
      ["backup", "--resume"],
      ["backup", "--cluster", ""],
      ["restore", "b", "--data", "d"],
      ["restore", "b", "--into", "x"],
      ["restore", "b", "--namespace", "nowhere"],
      ["restore", "b", "--namespace", "shop", "--with-tokens"],
      ["restore", "other", "--url", source.url],
    ]) {
      expect([argv, await cli(source, backup).run(...argv)]).toEqual([argv, 2]);
    }
  });
});

describe(`POST ${RECORDS}`, () => {
  const target = `${RECORDS}?restore=${"0".repeat(32)}`;
  const entry = (sibling: object, fields: object = {}): string =>
    `${JSON.stringify({ namespace: 1, key: "k", siblings: [{ stamp: 1, bytes: 1, hash: "d24ec4f1a98c6e5b", ...sibling }], ...fields })}\n`;

  test("takes entries in the documented format, and a backup gives them back byte for byte", async () => {
    const cluster = await start("eu");
    const siblings = [
      { stamp: 1_767_225_600_000_000, deleted: true },
      {
        stamp: 1_767_225_600_000_001,
        bytes: 1,
        hash: "d24ec4f1a98c6e5b",
        type: "text/plain",
        metadata: '{"n":1.0}',
        expires: 4_102_444_800_000,
      },
    ];
    const body = `${entry({}, { key: "cart:7", siblings })}a`;
    await ok(cluster, "POST", target, { body });
    const { stored } = await succeeds(cli(cluster), "backup", "--cluster", "b");
    expect(new TextDecoder().decode(stored.get("b/records"))).toBe(body);
    expectGolden("backup-entry.txt", body);
  });

  test("refuses what no node could have stored, and stores nothing of it", async () => {
    const cluster = await start("eu");
    for (const body of [
      "{\n",
      "null\n",
      entry({}).trimEnd(),
      entry({}),
      `${entry({})}b`,
      `${entry({ bytes: 300_000 })}${"a".repeat(300_000)}`,
      ...[
        { stamp: -1 },
        { stamp: 1.5 },
        { bytes: 2 ** 30 },
        { hash: "x" },
        { type: "a\nb" },
        { metadata: "{" },
        { expires: "1" },
        { kind: 1 },
      ].map((one) => `${entry(one)}a`),
      ...[
        { namespace: 0 },
        { key: "" },
        { key: "\ud800" },
        { key: 1 },
        { siblings: [] },
        { siblings: [1] },
      ].map((one) => `${entry({}, one)}a`),
    ]) {
      const { status } = await cluster.fetch(target, { method: "POST", body });
      expect([body.slice(0, 200), status]).toEqual([body.slice(0, 200), 400]);
    }
    const post = async (path: string, body: string) =>
      (await cluster.fetch(path, { method: "POST", body })).status;
    expect(await post(target, `${entry({}, { namespace: 9 })}a`)).toBe(404);
    expect(await post(RECORDS, `${entry({})}a`)).toBe(400);
    expect((await cluster.fetch("/v1/kv/default/k")).status).toBe(404);
    expect(await post(target, `${entry({})}a`)).toBe(200);
  });
});
