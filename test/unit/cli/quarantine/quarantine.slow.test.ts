/** `gyre quarantine` on whole nodes in virtual time. test/e2e/quarantine.test.ts runs it against a machine. */
import { beforeAll, beforeEach, describe, expect, spyOn, test } from "bun:test";
import { LARGE_VALUE_BYTES, QUARANTINE_ROWS_MAX } from "../../../../src/core/base/limits.ts";
import { QUARANTINE_SIDE_TABLE } from "../../../../src/storage/contract/side-tables.ts";
import { Store } from "../../../../src/storage/store.ts";
import { createFakePlatform, type FakePlatform } from "../../../support/cli-platform.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";
import { holding, keyIn, quarantine } from "../../../support/quarantined-rows.ts";

const urlOf = (index: number): string => `http://10.0.0.${index + 1}:7070`;
const NODES = [0, 1, 2];
const DEFAULT = 1;
const TOMBSTONE = holding("", { deleted: true, contentType: "" });

let cluster: DistantCluster;
let stores: [Store, Store, Store];
const ids = { exact: 0, hits: 0, brief: 0 };
/** Runs before a node gets a request of the command, and may respond in its place. */
let intercept: (index: number, method: string, target: string) => Promise<Response | undefined>;

const call = (target: string, init: RequestInit = {}, at = 0) =>
  cluster.settle(cluster.live.fetch(target, init, at));
const textOf = async (key: string) => await (await call(`/v1/kv/${key}`)).text();
const idOf = (index: number): string => cluster.live.nodes[index]?.nodeId ?? "";
const held = () =>
  stores.map((store) => store.sideTableUsage().get(QUARANTINE_SIDE_TABLE)?.rows ?? 0);

async function run(argv: readonly string[], changes: Partial<FakePlatform> = {}) {
  const { clock } = cluster;
  const platform = Object.assign(createFakePlatform(), { clock }, changes);
  platform.environment["GYRE_URL"] = urlOf(0);
  Object.assign(platform.random, {
    bytes: (n: number) => crypto.getRandomValues(new Uint8Array(n)),
  });
  for (const index of NODES) {
    platform.servers.set(urlOf(index), async ({ method, target, headers, body }) => {
      const init = { method, headers, ...(body && { body: body.slice() }) };
      return (
        (await intercept(index, method, target)) ?? (await cluster.live.fetch(target, init, index))
      );
    });
  }
  const code = await cluster.settle(platform.run("quarantine", ...argv));
  const [out, err] = [platform.outText(), platform.errText()];
  const lines = () =>
    out
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  return { code, out, err, lines };
}

beforeAll(async () => {
  const open = spyOn(Store, "open");
  cluster = await DistantCluster.start(["eu", "eu", "eu"], 2, { open: true }, (options, index) => ({
    ...options,
    config: { ...options.config, url: urlOf(index) },
  }));
  stores = open.mock.results.map(({ value }) => value) as typeof stores;
  open.mockRestore();
  for (const [name, settings] of [
    ["exact", { kind: "atomic" }],
    ["hits", { kind: "counters", windowSeconds: 60 }],
    ["brief", { defaultTtlSeconds: 60 }],
  ] as const) {
    const headers = { "content-type": "application/json" };
    const made = await call(`/v1/namespaces/${name}`, {
      method: "PUT",
      headers,
      body: JSON.stringify(settings),
    });
    ids[name] = ((await made.json()) as { id: number }).id;
  }
});

beforeEach(async () => {
  intercept = () => Promise.resolve(undefined);
  await run(["drop", "--all", "--yes"]);
  expect(held()).toEqual([0, 0, 0]);
});

describe("list", () => {
  test("shows every kind of row of all nodes, and escapes keys", async () => {
    expect((await run(["list"])).err).toBe("Found no quarantined rows\n");
    quarantine(stores[0], keyIn(DEFAULT, "a\n\u001b[2J\u202e"), holding("one\u009b"));
    quarantine(stores[1], keyIn(DEFAULT, "two"), holding("old", { expiresAtMs: 1 }), TOMBSTONE);
    quarantine(stores[2], keyIn(DEFAULT, "bad"), holding("x", { valueHash: { hi: 0, lo: 0 } }));
    const { code, out, err } = await run(["list", "--values"]);
    const [a, b, c] = NODES.map((index) => idOf(index).slice(0, 8));
    const cells = out
      .trimEnd()
      .split("\n")
      .map((line) => line.trim().split(/ {2,}/).join("|"));
    expect([code, cells.toSorted()]).toEqual([
      0,
      [
        "NODE|NAMESPACE|KEY|HOLDS|SIZE|WRITTEN|VALUE",
        `${a}|default|"a\\n\\u001b[2J\\u202e"|value|5 B|2023-11-14T22:13:20Z|"one\\u009b"`,
        `${b}|default|"two"|deleted|2023-11-14T22:13:20Z`,
        'expired|3 B|2023-11-14T22:13:20Z|"old"',
        `${c}|default|"bad"|damaged`,
      ].toSorted(),
    ]);
    expect(err).toContain("3 quarantined rows");
  });

  test("pages through many rows, and finds one key without a scan", async () => {
    const keys = Array.from({ length: QUARANTINE_ROWS_MAX + 5 }, (_, i) => `many/${i}`);
    for (const key of keys) quarantine(stores[1], keyIn(DEFAULT, key), holding("v"));
    quarantine(stores[1], keyIn(ids.brief, "many/7"), holding("v"));
    const keysOf = async (...argv: string[]) =>
      (await run(["list", "--json", ...argv]))
        .lines()
        .map(({ key }) => key)
        .toSorted();
    expect(await keysOf("-n", "default")).toEqual(keys.toSorted());
    expect(await keysOf("--prefix", "many/1004")).toEqual(["many/1004"]);
    expect(await keysOf("--node", idOf(0).slice(0, 8))).toEqual([]);
    expect(await keysOf("--limit", "3")).toHaveLength(3);
    const scan = spyOn(stores[1], "scanSideTable");
    expect((await run(["list", "many/7", "--json", "--values"])).lines()).toMatchObject([
      { node: idOf(1), namespace: "default", key: "many/7", siblings: [{ value: btoa("v") }] },
    ]);
    expect(scan.mock.calls.filter(([table]) => table === QUARANTINE_SIDE_TABLE)).toEqual([]);
    scan.mockRestore();
  });

  test("ends with the reader of its output", async () => {
    for (const store of stores) quarantine(store, keyIn(DEFAULT, "k"), holding("v"));
    let writes = 0;
    const write = (): Promise<void> => {
      writes++;
      return Promise.reject(Object.assign(new Error("write EPIPE"), { code: "EPIPE" }));
    };
    const { code } = await run(["list", "--json"], { stdout: { isTerminal: false, write } });
    expect([code, writes]).toEqual([0, 1]);
  });

  test("names a node that it cannot ask, shows the others' rows, and exits with 3", async () => {
    quarantine(stores[0], keyIn(DEFAULT, "seen"), holding("v"));
    intercept = (index) =>
      index === 2 ? Promise.reject(new Error("reset")) : Promise.resolve(undefined);
    const { code, out, err } = await run(["list"]);
    expect([code, out.includes('"seen"')]).toEqual([3, true]);
    expect(err).toContain(`Node ${idOf(2).slice(0, 8)} may have more quarantined rows`);
  });

  test("goes on after a node that responds with 503", async () => {
    for (const store of stores) quarantine(store, keyIn(DEFAULT, "k"), holding("v"));
    for (const stopping of NODES) {
      intercept = (index, _, target) => {
        const isRefused = index === stopping && target.includes("/rows");
        return Promise.resolve(isRefused ? new Response(null, { status: 503 }) : undefined);
      };
      const { code, err, lines } = await run(["list", "--json"]);
      expect([code, lines().length]).toEqual([3, 2]);
      expect(err).toContain(`Node ${idOf(stopping).slice(0, 8)} may have more quarantined rows`);
    }
  });

  test("refuses the page of another node, and ends if a page repeats", async () => {
    for (const [node, message] of [
      [idOf(1), "another node responds"],
      [idOf(0), "a page repeats"],
    ]) {
      const page = { node, rows: [], cursor: "1.1.aw" };
      intercept = (index, _, target) =>
        Promise.resolve(index === 0 && target.includes("/rows") ? Response.json(page) : undefined);
      expect(await run(["list"])).toMatchObject({
        code: 1,
        err: expect.stringContaining(message as string),
      });
    }
  });
});

describe("restore", () => {
  test("writes back values with their fields, siblings, large values and atomic keys", async () => {
    const expiresAtMs = Math.floor(cluster.clock.wallMs() / 1000) * 1000 + 3_600_000;
    const metadata = '{"id":12345678901234567890}';
    quarantine(stores[0], keyIn(DEFAULT, "a/../b c"), holding("v", { metadata, expiresAtMs }));
    quarantine(stores[1], keyIn(DEFAULT, "pair"), holding("old"), TOMBSTONE, holding("new"));
    quarantine(stores[2], keyIn(DEFAULT, "pair"), holding("old"), holding("new"));
    quarantine(stores[1], keyIn(ids.exact, "k"), holding("atomic"));
    quarantine(stores[1], keyIn(ids.brief, "k"), holding("lasting"));
    const large = "L".repeat(LARGE_VALUE_BYTES + 1);
    const writer = stores[2].values.begin(keyIn(DEFAULT, "large"), "transfer-values");
    await cluster.settle(Promise.resolve(writer.write(new TextEncoder().encode(large))));
    const { value, valueBytes, valueHash, release } = await cluster.settle(writer.end());
    quarantine(stores[2], keyIn(DEFAULT, "large"), { value, valueBytes, valueHash });
    release();

    expect(await run(["restore", "--all"])).toMatchObject({
      code: 0,
      err: "Restored 5 rows, and found 1 already present\n",
    });
    expect(held()).toEqual([0, 0, 0]);
    const { headers } = await call(`/v1/kv/default?key=${encodeURIComponent("a/../b c")}`);
    expect(decodeURIComponent(headers.get("gyre-metadata") ?? "")).toBe(metadata);
    expect(headers.get("gyre-expires")).toBe(String(expiresAtMs / 1000));
    expect(headers.get("content-type")).toContain("text/plain");
    const asJson = { headers: { accept: "application/json" } };
    const pair = await call("/v1/kv/default/pair?conflict=siblings", asJson);
    const { siblings } = JSON.parse(await pair.text());
    expect(siblings).toMatchObject([{ value: btoa("old") }, { value: btoa("new") }]);
    expect(await textOf("default/pair?conflict=latest")).toBe("new");
    expect([await textOf("exact/k"), await textOf("default/large")]).toEqual(["atomic", large]);
    const lasting = await call("/v1/kv/brief/k");
    expect([lasting.status, lasting.headers.get("gyre-expires")]).toEqual([200, null]);
  });

  test.each(["default", "exact"])(
    "keeps a newer value or delete in %s, unless told to overwrite it",
    async (name) => {
      for (const key of ["written", "deleted"]) {
        quarantine(stores[1], keyIn(name === "exact" ? ids.exact : DEFAULT, key), holding("old"));
        await call(`/v1/kv/${name}/${key}`, { method: "PUT", body: "newer" });
      }
      await call(`/v1/kv/${name}/deleted`, { method: "DELETE" });
      const kept = await run(["restore", "--all", "--json"]);
      expect([kept.code, ...kept.lines().map(({ outcome }) => outcome)]).toEqual([
        1,
        "conflict",
        "conflict",
      ]);
      expect((await run(["restore", "--all", "--overwrite"])).code).toBe(2);
      expect([
        await textOf(`${name}/written`),
        (await call(`/v1/kv/${name}/deleted`)).status,
      ]).toEqual(["newer", 404]);
      expect(held()).toEqual([0, 2, 0]);

      expect((await run(["restore", "--all", "--overwrite", "--yes"])).code).toBe(0);
      for (const key of ["written", "deleted"])
        expect(await textOf(`${name}/${key}?conflict=siblings`)).toBe("old");
    },
  );

  test.each(["default", "exact"])(
    "loses to a write in %s that comes after its check",
    async (name) => {
      quarantine(stores[1], keyIn(name === "exact" ? ids.exact : DEFAULT, "raced"), holding("old"));
      intercept = async (_, method) => {
        if (method === "PUT")
          await cluster.live.fetch(`/v1/kv/${name}/raced`, { method, body: "newer" }, 2);
        return undefined;
      };
      const { code, out } = await run(["restore", "raced", "-n", name]);
      expect([code, out]).toEqual([1, expect.stringContaining("written during the restore")]);
      expect([await textOf(`${name}/raced`), held()]).toEqual(["newer", [0, 1, 0]]);
    },
  );

  test("keeps what cannot be written back, and says why", async () => {
    quarantine(stores[0], keyIn(DEFAULT, "ended"), holding("v", { expiresAtMs: 1 }), TOMBSTONE);
    quarantine(stores[0], keyIn(DEFAULT, "bad"), holding("x", { valueHash: { hi: 0, lo: 0 } }));
    quarantine(stores[0], keyIn(ids.hits, "counter"), holding("1"));
    quarantine(stores[0], keyIn(99, "homeless"), holding("v"));
    const { code, lines } = await run(["restore", "--all", "--json"]);
    expect([code, Object.fromEntries(lines().map(({ key, reason }) => [key, reason]))]).toEqual([
      1,
      {
        ended: "its values are deleted or have expired",
        bad: "the row is damaged",
        counter: "a counter cannot be written back",
        homeless: "its namespace was deleted",
      },
    ]);
    expect((await run(["drop", "--all", "-n", "#99", "--yes"])).err).toContain("Dropped 1 ");
    expect((await run(["restore", "nothing"])).code).toBe(1);
  });

  test("waits for an owner that does not respond, which may have a newer write", async () => {
    quarantine(stores[0], keyIn(ids.exact, "unsure"), holding("old"));
    cluster.live.away.add(2);
    const { code, out } = await run(["restore", "unsure", "-n", "exact", "--node", idOf(0)]);
    cluster.live.away.clear();
    await cluster.pass(10_000);
    expect([code, out]).toEqual([1, expect.stringContaining("does not respond")]);
    expect((await call("/v1/kv/exact/unsure")).status).toBe(404);
  });
});

describe("drop", () => {
  test("needs a choice of rows and a confirmation, and leaves the served value", async () => {
    await call("/v1/kv/default/gone", { method: "PUT", body: "served" });
    for (const key of ["gone", "stays"]) quarantine(stores[1], keyIn(DEFAULT, key), holding("v"));
    for (const argv of [
      ["--yes"],
      ["--prefix", "", "--yes"],
      ["gone", "--all", "--yes"],
      ["gone"],
      ["--all", "--node", "", "--yes"],
    ])
      expect([argv, (await run(["drop", ...argv])).code]).toEqual([argv, 2]);
    expect((await run(["drop", "gone"], { stdinIsTerminal: true, confirms: false })).code).toBe(1);
    expect(held()).toEqual([0, 2, 0]);
    const { code, out } = await run(["drop", "gone", "--json"], {
      stdinIsTerminal: true,
      confirms: true,
    });
    expect([code, JSON.parse(out)]).toEqual([0, { dropped: 1, kept: 0 }]);
    expect([held(), await textOf("default/gone")]).toEqual([[0, 1, 0], "served"]);
  });

  test("spares rows that were quarantined after the question", async () => {
    for (const key of ["a", "b"]) quarantine(stores[1], keyIn(DEFAULT, key), holding("v"));
    const confirm = (): Promise<boolean> => {
      for (const key of ["b", "c"]) quarantine(stores[1], keyIn(DEFAULT, key), holding("later"));
      return Promise.resolve(true);
    };
    const { code, err } = await run(["drop", "--all"], { stdinIsTerminal: true, confirm });
    expect([code, held()]).toEqual([1, [0, 2, 0]]);
    expect(err).toContain("1 of 2 changed meanwhile");
  });
});
