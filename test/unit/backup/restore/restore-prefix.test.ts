/** Restores into a cluster that is in use, against whole nodes in this process. */
import { afterAll, describe, expect, test } from "bun:test";
import type { DataWorld } from "../../../../src/offline/data-tools.ts";
import type { FakePlatform, FakeServer } from "../../../support/cli-platform.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";
import { systemDriver } from "../../../support/sqlite-drivers.ts";
import { cli, ok, succeeds } from "../cluster/live-commands.ts";

const cluster = await LiveCluster.start(7150, ["eu", "us", "ap"]);
afterAll(() => cluster.stop());
const driver = await systemDriver();

const KINDS = {
  plain: { protected: true },
  atomic: { kind: "atomic" },
  counters: { kind: "counters", windowSeconds: 86_400 * 365 },
  parted: { partitionKey: { delimiter: ":", depth: 2 } },
};
const NAMES = Object.keys(KINDS);
const KEYS = ["é:1:a", "é:1:b", "é:10:a", "é:2:a"];
const PREFIX = "é:1:";

const pathOf = (name: string, key: string) => `/v1/kv/${name}/${encodeURIComponent(key)}`;
const configure = (name: string, settings: object) =>
  ok(cluster, "PUT", `/v1/namespaces/${name}`, { body: JSON.stringify(settings) });
const settingsOf = async (name: string) =>
  await (await ok(cluster, "GET", `/v1/namespaces/${name}`)).json();

/** Raises a number from `from` to `to`, in the way of the namespace's kind. */
function raise(name: string, key: string, from: number, to: number): Promise<Response> {
  if (name === "atomic" || name === "counters") {
    return ok(cluster, "POST", `${pathOf(name, key)}?add=${to - from}`);
  }
  return ok(cluster, "PUT", `${pathOf(name, key)}?consistency=all`, { body: `${to}` });
}

async function lose(name: string): Promise<void> {
  for (const key of KEYS.slice(0, 2)) await ok(cluster, "DELETE", pathOf(name, key));
}

function valuesIn(name: string): Promise<(string | null)[]> {
  return Promise.all(
    KEYS.map(async (key) => {
      const response = await cluster.fetch(pathOf(name, key));
      return response.status === 404 ? null : await response.text();
    }),
  );
}

const writer = cli(cluster);
for (const [name, settings] of Object.entries(KINDS)) {
  await configure(name, settings);
  for (const key of KEYS) await raise(name, key, 0, 1);
}
await succeeds(writer, "backup", "--cluster", "points", "--incremental");
for (const name of NAMES) await raise(name, "é:1:b", 1, 2);
await succeeds(writer, "backup", "--cluster", "points", "--incremental");
await succeeds(writer, "backup", "--cluster", "single");
for (const name of NAMES) await raise(name, "é:2:a", 1, 3);

function machine(server?: FakeServer, open = () => driver.open(":memory:")): FakePlatform {
  const world = { driver: { open } } as unknown as DataWorld;
  const platform = cli(cluster, writer.stored, server);
  return Object.assign(platform, { openDataWorld: () => Promise.resolve(world) });
}

async function refused(code: number, text: string, argv: readonly string[], run = machine()) {
  expect([await run.run(...argv), run.errText()]).toEqual([code, expect.stringContaining(text)]);
}

describe.each(["points", "single"])("a prefix of the backup %s", (place) => {
  const restore = (name: string) => ["restore", place, "-n", name, "--prefix", PREFIX];

  test.each(NAMES)("comes back into the %s namespace, and nothing else does", async (name) => {
    await refused(1, `holds keys that begin with "${PREFIX}"`, restore(name));
    await lose(name);
    const run = await succeeds(machine(), ...restore(name), "--json");
    expect(JSON.parse(run.outText())).toMatchObject({ keys: 2, bytes: 2, withSiblings: 0 });
    expect(await valuesIn(name)).toEqual(["1", "2", "1", "3"]);
  });

  test.each(NAMES)("goes --into a new namespace like the %s one", async (name) => {
    const into = `${name}-${place}`;
    await succeeds(machine(), ...restore(name), "--into", into);
    expect(await valuesIn(into)).toEqual(["1", "2", null, null]);
    expect(await settingsOf(into)).toMatchObject(KINDS[name as keyof typeof KINDS]);
  });

  test("that it does not have is refused before a namespace is created", async () => {
    const argv = [...restore("plain").with(5, "nobody:"), "--into", "never"];
    await refused(1, 'has no keys that begin with "nobody:"', argv);
    expect((await cluster.fetch("/v1/namespaces/never")).status).toBe(404);
  });

  test("resumes, and leaves the settings of a namespace in use alone", async () => {
    await configure("plain", { maxAgeSeconds: 77, protected: false });
    await lose("plain");
    const before = await settingsOf("plain");
    let isBroken = true;
    const run = machine(async (request) => {
      const response = await cluster.server(request);
      if (isBroken && request.target.includes("restore=")) throw new TypeError("fetch failed");
      return response;
    });
    expect(await run.run(...restore("plain"), "--retry-seconds", "0")).toBe(3);
    isBroken = false;
    const journal = [...run.stored.keys()].find((path) => path.endsWith(".journal")) ?? "";
    const other = [...restore("plain").with(5, "é:2:"), "--resume", journal];
    await refused(2, "belongs to a restore of another", other, run);
    expect((await succeeds(run, ...restore("plain"))).errText()).toContain("resuming after");
    expect(await valuesIn("plain")).toEqual(["1", "2", "1", "3"]);
    expect(await settingsOf("plain")).toEqual(before);
    expect(run.stored.has(journal)).toBe(false);
  });
});

describe("--only-missing", () => {
  const restore = (name: string) => ["restore", "points", "-n", name, "--only-missing"];

  test.each(NAMES)("brings back what the %s namespace lacks, and keeps the rest", async (name) => {
    await lose(name);
    await raise(name, "é:1:b", 0, 1);
    const before = await settingsOf(name);
    const run = await succeeds(machine(), ...restore(name), "--prefix", PREFIX, "--json");
    expect(JSON.parse(run.outText())).toMatchObject({ keys: 1, kept: 1, changed: 0, missing: 0 });
    expect(await valuesIn(name)).toEqual(["1", "1", "1", "3"]);
    const siblings = await cluster.fetch(`${pathOf(name, "é:1:b")}?conflict=siblings`);
    expect(siblings.status).toBe(200);
    const isNumber = name === "atomic" || name === "counters";
    expect(run.errText().includes("The backup has 2, and the key now 1")).toBe(isNumber);
    expect(await settingsOf(name)).toEqual(before);
  });

  test("without a prefix leaves the namespace open, with its settings", async () => {
    await configure("plain", { protected: false, bytesMax: 1e9 });
    await lose("plain");
    const before = await settingsOf("plain");
    const statuses = new Set<number>();
    const run = machine(async (request) => {
      statuses.add((await cluster.fetch(pathOf("plain", "é:2:a"))).status);
      return await cluster.server(request);
    });
    await succeeds(run, ...restore("plain"));
    expect(run.outText()).toContain("Kept as they are: 2 keys");
    expect(await valuesIn("plain")).toEqual(["1", "2", "1", "3"]);
    expect([...statuses]).toEqual([200]);
    expect(await settingsOf("plain")).toEqual(before);
  });

  test.each(["plain", "atomic"])("keeps a write to %s just before the load", async (name) => {
    await lose(name);
    const run = machine(async (request) => {
      if (request.target.includes("restore=")) await raise(name, "é:1:b", 0, 7);
      return await cluster.server(request);
    });
    await succeeds(run, ...restore(name));
    expect(await valuesIn(name)).toEqual(["1", "7", "1", "3"]);
  });

  test("needs a namespace that exists", async () => {
    await refused(2, "needs --namespace", ["restore", "points", "--only-missing"]);
    await refused(1, "leave out --only-missing", [...restore("plain"), "--into", "never"]);
  });
});

test.each([
  [["--prefix", "a:"], "--prefix needs --namespace"],
  [["-n", "plain", "--prefix", ""], "--prefix"],
  [["-n", "plain", "--prefix", "é:1"], "--allow-partial-prefix"],
  [["-n", "plain", "--prefix", "k:".repeat(2_500)], "longer than a key"],
])("wrong flags are refused: %#", (flags, text) =>
  refused(2, text, ["restore", "single", ...flags]),
);

test("a drill of a protected namespace says how it can be deleted", async () => {
  const run = await succeeds(machine(), "restore", "single", "-n", "plain", "--into", "drill");
  const [, command = ""] = /`gyre (.*)`/.exec(run.outText()) ?? [];
  expect((await cluster.fetch("/v1/namespaces/drill", { method: "DELETE" })).status).toBe(409);
  await succeeds(run, ...command.split(" "));
  await ok(cluster, "DELETE", "/v1/namespaces/drill");
});

test.each(["CREATE", "COMMIT"])("a disk that is full at %s is named", async (statement) => {
  const run = machine(undefined, () => {
    const database = driver.open(":memory:");
    const exec = database.exec.bind(database);
    return Object.assign(database, {
      exec: (sql: string) => {
        if (sql.includes(statement)) throw new Error("database or disk is full");
        exec(sql);
      },
    });
  });
  const argv = ["restore", "points", "-n", "plain", "--into", "never", "--resume", "j"];
  await refused(1, "j.keys on this machine: database or disk is full", argv, run);
  expect(run.errText()).toContain("--resume FILE");
  expect(run.stored.has("j.keys")).toBe(false);
});
