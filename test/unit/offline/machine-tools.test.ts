/** `gyre verify`, `gyre backup` and `gyre restore` on the directory of a machine with three members. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "bun:test";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createDataWorld } from "../../../runtimes/cli/data-world.ts";
import { encodeLayout } from "../../../src/cluster/layout/layout-codec.ts";
import { DOCUMENT } from "../../../src/cluster/layout/layout-store.ts";
import { memberDirectory } from "../../../src/config/config-members.ts";
import {
  parseClusterId,
  parseNamespaceId,
  parseNodeId,
  parseRegionId,
  parseZoneId,
} from "../../../src/core/base/ids.ts";
import { firstLayout } from "../../../src/core/layout/layout-rules.ts";
import { backupMachine } from "../../../src/offline/machine-backup.ts";
import {
  readMachine,
  refuseSeveralMembers,
  writeMachine,
} from "../../../src/offline/machine-directory.ts";
import { decodeMachineManifest } from "../../../src/offline/machine-manifest.ts";
import { decodeManifest, type Manifest } from "../../../src/storage/directory/manifest.ts";
import { createFakePlatform } from "../../support/cli-platform.ts";
import { openTestDirectory } from "../../support/data-directories.ts";
import { createTestHasher } from "../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";
import { storeOver } from "../../support/store-bench.ts";

const driver = await systemDriver();
const hasher = await createTestHasher();
const world = await createDataWorld(driver);
const MACHINE = { label: "m-1", cores: 3 };
let template: TemporaryDirectory;
let temporary: TemporaryDirectory;
let data: string;
let backup: string;
let restored: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  data = join(temporary.path, "data");
  backup = join(temporary.path, "backup");
  restored = join(temporary.path, "restored");
  cpSync(template.path, data, { recursive: true });
});
beforeAll(() => {
  template = temporaryDirectory();
  for (let index = 0; index < MACHINE.cores; index++) {
    const directory = openTestDirectory(driver, memberDirectory(template.path, index));
    const bench = storeOver(hasher, directory.disk);
    for (let i = 0; i <= index; i++) bench.write(`key-${i}`, `value of member ${index}`);
    bench.clock.endTurn();
    bench.store.close();
    directory.close();
  }
  writeMachine(world.files, template.path, MACHINE);
});
afterEach(() => temporary.remove());
afterAll(() => template.remove());

async function gyre(...args: string[]) {
  return await gyreIn(world, ...args);
}

async function gyreIn(given: typeof world, ...args: string[]) {
  const platform = Object.assign(createFakePlatform(), { openDataWorld: async () => given });
  const code = await platform.run(...args);
  return { code, out: platform.outText(), err: platform.errText() };
}

function damage(file: string): void {
  const bytes = readFileSync(file);
  const at = bytes.lastIndexOf("value of member");
  bytes[at] = (bytes[at] ?? 0) ^ 1;
  writeFileSync(file, bytes);
}

test("verify gives one verdict, which a damaged or missing member spoils", async () => {
  expect(await gyre("verify", data)).toMatchObject({
    code: 0,
    out: expect.stringMatching(/a machine of 3 members: sound\n[\s\S]*Member 2 in .*: sound/),
  });
  damage(`${data}/members/2/gyre.db`);
  const damaged = await gyre("verify", data, "--json");
  expect(damaged.code).toBe(1);
  expect(JSON.parse(damaged.out)).toMatchObject({
    sound: false,
    findings: [{ kind: "damage", stripe: 2 }],
    members: [{ verdict: "sound" }, { verdict: "sound" }, { verdict: "damaged" }],
  });
  rmSync(`${data}/members/2`, { recursive: true });
  expect(await gyre("verify", data)).toMatchObject({
    code: 1,
    out: expect.stringContaining("the data of member 2 is missing"),
  });
  expect((await gyre("backup", "--data", data, "--to", backup)).code).toBe(1);
});

test("verify checks every member of a backup, and leaves it as it was", async () => {
  await gyre("backup", "--data", data, "--to", backup);
  const verified = async (given = world) =>
    JSON.parse((await gyreIn(given, "verify", backup, "--json")).out);
  const names = () => readdirSync(backup, { recursive: true }).sort();
  const before = names();
  expect(await verified()).toMatchObject({
    sound: true,
    manifests: [0, 1, 2].map((stripe) => ({ stripe, rows: stripe + 1 })),
  });
  expect(names()).toEqual(before);
  const sha256 = () => Promise.reject(new Error("EIO"));
  const unreadable = await verified({ ...world, files: { ...world.files, sha256 } });
  expect(unreadable).toMatchObject({ sound: false, verdict: "unknown" });

  cpSync(`${backup}/members/1`, `${backup}/members/0`, { recursive: true });
  rmSync(`${backup}/members/1`, { recursive: true });
  damage(`${backup}/members/2/gyre.db`);
  const places = ["members/0/manifest.json", "members/1/manifest.json", "members/2/gyre.db"];
  expect(await verified()).toMatchObject({
    verdict: "damaged",
    findings: places.map((where) => ({ kind: "damage", where })),
  });
  rmSync(`${backup}/manifest.json`);
  expect((await verified()).findings).toMatchObject([{ kind: "damage", where: "manifest.json" }]);
});

test("a restore warns of partial transactions if any member's layout has them", async () => {
  const first = firstLayout({
    clusterId: parseClusterId("c".repeat(32)),
    member: {
      id: parseNodeId("1".repeat(32)),
      region: parseRegionId("eu"),
      zone: parseZoneId("a"),
      weight: 1,
      role: "storage",
    },
    expect: 1,
    partitions: 16,
    policy: { n: 1 },
  });
  const app = {
    id: parseNamespaceId(2),
    name: "app",
    policy: "default",
    kind: "atomic",
    transactions: true,
  } as const;
  const layout = { ...first, namespaces: [...first.namespaces, app], nextNamespaceId: 3 };
  const directory = openTestDirectory(driver, memberDirectory(data, 2));
  const { store } = storeOver(hasher, directory.disk);
  store.meta.set(DOCUMENT, encodeLayout(layout));
  store.close();
  directory.close();
  await gyre("backup", "--data", data, "--to", backup);
  const { out, err } = await gyre(
    "restore",
    backup,
    "--data",
    restored,
    "--whole-cluster",
    "--json",
  );
  expect(JSON.parse(out).namespacesWithTransactions).toEqual(["app"]);
  expect(err).toContain("app may hold part of a transaction");
});

test("a backup holds every member, and a restore brings back the whole machine", async () => {
  const made = JSON.parse((await gyre("backup", "--data", data, "--to", backup, "--json")).out);
  expect(made).toMatchObject({ machine: "m-1", rows: 6, members: [{ rows: 1 }, {}, { rows: 3 }] });
  // It cannot be mistaken for the backup of a single node.
  expect(() => decodeManifest(readFileSync(`${backup}/manifest.json`))).toThrow("format is 3");
  const text = readFileSync(`${backup}/manifest.json`, "utf8");
  const altered = Buffer.from(text.replace('"label": "', '"label": "x'));
  expect(() => decodeMachineManifest(altered)).toThrow("checksum");
  const ofRelease8 = Buffer.from(text.replace(/.*"check".*\n/, ""));
  expect(decodeMachineManifest(ofRelease8)).toEqual(decodeMachineManifest(Buffer.from(text)));
  expect(await gyre("restore", backup, "--data", restored)).toMatchObject({
    code: 0,
    out: expect.stringMatching(/machine m-1 as of .*, 6 rows[\s\S]*--cores 3/),
  });
  expect(readMachine(world.files, restored)).toEqual(MACHINE);
  const { members } = JSON.parse((await gyre("verify", restored, "--json")).out);
  expect(members).toMatchObject(
    made.members.map(({ nodeId, rows }: Manifest) => ({
      identity: { nodeId },
      database: { rows },
    })),
  );
});

test("a backup that fails for its last member leaves nothing, and none begins while a member runs", async () => {
  const running = openTestDirectory(driver, `${data}/members/1`);
  expect((await gyre("backup", "--data", data, "--to", backup)).err).toContain("a node is running");
  running.close();
  expect(existsSync(backup)).toBe(false);
  damage(`${data}/members/2/gyre.db`);
  expect((await gyre("backup", "--data", data, "--to", backup)).code).toBe(1);
  expect(readdirSync(backup)).toEqual([]);
});

test("what a member has written before it died is removed", async () => {
  const backupTo = (target: string): Promise<never> => {
    cpSync(`${data}/members/1`, target, { recursive: true });
    return Promise.reject(new Error("it has disconnected"));
  };
  await expect(
    backupMachine(world.files, backup, MACHINE, [{ index: 0, backupTo }]),
  ).rejects.toThrow("Cannot back up member 0: it has disconnected");
  expect(readdirSync(backup)).toEqual([]);
});

test("a backup with a damaged, missing or foreign member restores nothing", async () => {
  await gyre("backup", "--data", data, "--to", backup);
  const refusal = async (): Promise<string> => {
    const { code, err } = await gyre("restore", backup, "--data", restored);
    expect(code).toBe(1);
    expect(world.files.list(restored).filter((name) => name !== "lock")).toEqual([]);
    return err;
  };
  damage(`${backup}/members/2/gyre.db`);
  expect(await refusal()).toContain("does not match the manifest");
  rmSync(`${backup}/members/2`, { recursive: true });
  expect(await refusal()).toContain("is missing");
  cpSync(`${backup}/members/1`, `${backup}/members/2`, { recursive: true });
  expect(await refusal()).toContain("belongs to another backup");
  rmSync(`${backup}/manifest.json`);
  expect(await refusal()).toContain("an unfinished one");
});

test("a restore that is cut off at any copy leaves a directory that is refused", async () => {
  await gyre("backup", "--data", data, "--to", backup);
  const seen: unknown[] = [];
  const copy: typeof world.files.copy = (from, to) => {
    seen.push(readFileSync(`${restored}/machine.json`, "utf8"));
    expect(() => readMachine(world.files, restored)).toThrow("has not finished");
    expect(() => refuseSeveralMembers(world.files, restored)).toThrow("has not finished");
    return world.files.copy(from, to);
  };
  const watched = { ...world, files: { ...world.files, copy } };
  expect((await gyreIn(watched, "restore", backup, "--data", restored)).code).toBe(0);
  expect(seen.length).toBe(3);
});

test("a single node's backup restores as member 0 beside the other members, and a machine's does not", async () => {
  await gyre("backup", "--data", data, "--to", backup);
  for (const name of readdirSync(data)) {
    if (name !== "members" && name !== "machine.json")
      rmSync(join(data, name), { recursive: true });
  }
  world.files.makeDirectory(`${data}/drained/member-3-1`);
  expect((await gyre("restore", backup, "--data", data)).err).toContain("it is not empty");
  expect((await gyre("restore", `${backup}/members/0`, "--data", data)).code).toBe(0);
  expect((await gyre("verify", data)).out).toContain("a machine of 3 members: sound");
});

test("a machine's members are not made a new cluster each", async () => {
  await gyre("backup", "--data", data, "--to", backup);
  const { err } = await gyre("restore", backup, "--data", restored, "--new-cluster", "drill");
  expect(err).toContain("--whole-cluster");
  expect(existsSync(restored)).toBe(false);
});
