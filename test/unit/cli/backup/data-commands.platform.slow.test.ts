import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { createDataWorld } from "../../../../runtimes/cli/data-world.ts";
import { cliFiles, named } from "../../../../runtimes/cli/platform-files.ts";
import { runCli } from "../../../../src/cli/main.ts";
import { SCRUBBED_AT_META } from "../../../../src/storage/contract/meta-names.ts";
import { IDENTITY_FILES } from "../../../../src/storage/directory/identity-file.ts";
import { createFakePlatform, type FakePlatform } from "../../../support/cli-platform.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { storeOver } from "../../../support/store-bench.ts";

const driver = await systemDriver();
const hasher = await createTestHasher();
let temporary: TemporaryDirectory;
let platform: FakePlatform;
let data: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  data = join(temporary.path, "data");
  platform = Object.assign(createFakePlatform(), { openDataWorld: () => createDataWorld(driver) });
  const directory = openTestDirectory(driver, data);
  const bench = storeOver(hasher, directory.disk);
  for (let i = 0; i < 30; i++) bench.write(`key-${i}`, `value ${i}`);
  bench.clock.endTurn();
  directory.ownSecret();
  bench.store.close();
  directory.close();
});
afterEach(() => temporary.remove());

function damageOneValue(directory = data): void {
  const file = join(directory, "gyre.db");
  const bytes = readFileSync(file);
  const at = bytes.indexOf("value 20");
  bytes[at] = (bytes[at] ?? 0) ^ 1;
  writeFileSync(file, bytes);
}

describe("gyre verify", () => {
  test("reports a sound directory with its contents, and exits with 0", async () => {
    expect(await platform.run("verify", data)).toBe(0);
    expect(platform.outText()).toContain(`${data}: sound`);
    expect(platform.outText()).toContain("30 rows with 30 values");
  });

  test("names every fault and ends with 1", async () => {
    damageOneValue();
    expect(await platform.run("verify", data)).toBe(1);
    expect(platform.outText()).toContain("1 fault found");
    expect(platform.outText()).toMatch(/DAMAGE {2}row 1\/[0-9a-f]{8}: a value is damaged/);
  });

  test("requests a repair only with --repair, and only for damage", async () => {
    const markers = () =>
      readdirSync(data)
        .filter((name) => name.startsWith("gyre.db."))
        .sort();
    expect([await platform.run("verify", data, "--repair"), markers()]).toEqual([0, []]);
    damageOneValue();
    expect([await platform.run("verify", data), markers()]).toEqual([1, []]);
    expect(platform.outText()).toContain("repeat the command with --repair");
    expect(await platform.run("verify", data, "--repair")).toBe(1);
    expect(markers()).toEqual(["gyre.db.scrub", "gyre.db.suspect"]);

    const directory = openTestDirectory(driver, data);
    expect(directory.logger.lines.map(({ event }) => event)).toContain("database-checked");
    expect([directory.disk.getMeta(SCRUBBED_AT_META), markers()]).toEqual([new Uint8Array(8), []]);
    directory.close();
  });

  test("refuses to repair a backup", async () => {
    const backup = join(temporary.path, "backup");
    expect(await platform.run("backup", "--data", data, "--to", backup)).toBe(0);
    expect(await platform.run("verify", backup, "--repair")).toBe(2);
    expect(platform.errText()).toContain("it is a backup");
  });

  test("checks a backup against its manifest, and writes nothing there", async () => {
    const backup = join(temporary.path, "backup");
    expect(await platform.run("backup", "--data", data, "--to", backup)).toBe(0);
    const state = () => [readdirSync(backup).sort(), statSync(backup).mtimeMs];
    const before = state();
    expect(await platform.run("verify", backup)).toBe(0);
    expect(platform.outText()).toMatch(/a node backup: sound\n {2}node .*: 30 rows\n/);
    expect(await platform.run("backup", "--data", backup, "--to", `${backup}-2`)).toBe(1);
    expect(platform.errText()).toContain("it is a backup");
    damageOneValue(backup);
    expect(await platform.run("verify", backup)).toBe(1);
    expect(platform.outText()).toContain("DAMAGE  gyre.db: its SHA-256 differs");
    expect(platform.outText()).not.toContain("--repair");
    writeFileSync(join(backup, "manifest.json"), "{");
    expect(await platform.run("verify", backup)).toBe(1);
    expect(platform.outText()).toContain("DAMAGE  manifest.json");
    expect(state()).toEqual(before);
  });

  test("calls a backup without a manifest incomplete, also as a machine's first member", async () => {
    const [backup, machine] = [join(temporary.path, "backup"), join(temporary.path, "machine")];
    expect(await platform.run("backup", "--data", data, "--to", backup)).toBe(0);
    rmSync(join(backup, "manifest.json"));
    const expectIncomplete = async (path: string): Promise<void> => {
      const before = readdirSync(path).sort();
      expect(await platform.run("verify", path)).toBe(1);
      expect(platform.outText()).toContain(
        `${path}, a node backup: 1 fault found\n  DAMAGE  manifest.json: it is missing, so the backup is incomplete`,
      );
      expect(await platform.run("verify", path, "--repair")).toBe(2);
      expect(readdirSync(path).sort()).toEqual(before);
    };
    await expectIncomplete(backup);
    mkdirSync(join(machine, "members"), { recursive: true });
    renameSync(backup, join(machine, "members/0"));
    await expectIncomplete(machine);
  });

  test("does not take a data directory that has lost its identity for a backup", async () => {
    for (const name of IDENTITY_FILES) rmSync(join(data, name));
    expect(await platform.run("verify", data)).toBe(1);
    expect(platform.outText()).toContain(`DAMAGE  ${IDENTITY_FILES[0]}: it is missing`);
  });

  test("takes a directory with an identity for a node's, even if it has a manifest", async () => {
    writeFileSync(join(data, "manifest.json"), "{}");
    expect(await platform.run("verify", data)).toBe(0);
  });

  test("gives machines the same as JSON", async () => {
    expect(await platform.run("verify", data, "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({
      sound: true,
      findings: [],
      database: { rows: 30, damagedRows: 0 },
    });
  });

  test("refuses a directory in use", async () => {
    const directory = openTestDirectory(driver, data);
    expect(await platform.run("verify", data)).toBe(1);
    expect(platform.errText()).toContain("a node is running on it. Stop the node first.");
    directory.close();
  });
});

describe("a path that is not quite a node's backup", () => {
  const at = (...names: string[]): string => join(temporary.path, ...names);
  const newest = (): string => join(data, "backups", "backup-2");
  beforeEach(async () => {
    Object.assign(platform, { files: cliFiles });
    mkdirSync(join(data, "backups", "backup-3"), { recursive: true });
    for (const name of ["backup-1", "backup-2"]) {
      expect(await platform.run("backup", "--data", data, "--to", at(name))).toBe(0);
      renameSync(at(name), join(data, "backups", name));
    }
  });

  test.each([
    ["verify", false, 1],
    ["restore", true, 1],
    ["restore", false, 2],
  ])(
    "%s (with --data: %j) of the directory of backups names the newest finished one",
    async (command, hasData, code) => {
      const flags = hasData ? ["--data", at("new")] : [];
      expect(await platform.run(command, `${data}/backups/`, ...flags)).toBe(code);
      expect(platform.errText()).toContain(
        `2 backups. Name one, such as the newest: ${newest()}\n`,
      );
    },
  );

  test("a data directory is verified, but a restore names the newest backup in it", async () => {
    expect(await platform.run("verify", data)).toBe(0);
    expect(await platform.run("restore", data, "--data", at("new"))).toBe(1);
    expect(platform.errText()).toContain(`not a backup. The newest backup in it is ${newest()}\n`);
  });

  test("a file of a backup is not taken for the backup", async () => {
    expect(await platform.run("restore", join(newest(), "gyre.db"), "--data", at("new"))).toBe(1);
    expect(platform.errText()).toContain("it is a file, and a backup is a directory");
  });

  test("a missing backup is not taken for an unfinished one", async () => {
    expect(await platform.run("restore", at("none"), "--data", at("new"))).toBe(1);
    expect(platform.errText()).toContain("there is no such directory");
    expect(existsSync(at("new"))).toBe(false);
  });

  test.each([
    ["verify", 1],
    ["restore", 2],
  ])("%s says that this user may not enter a backup", async (command, code) => {
    // No mode keeps root out.
    const denial = new Error("EACCES: permission denied, stat");
    const sizeBytes = (path: string) =>
      path === newest()
        ? cliFiles.sizeBytes(path)
        : named("access", path, () => Promise.reject(denial));
    Object.assign(platform, { files: { ...cliFiles, sizeBytes } });
    expect(await platform.run(command, newest())).toBe(code);
    expect(platform.errText()).toContain(`Cannot read ${newest()}: permission denied. Run`);
  });

  test("the backup itself needs only --data", async () => {
    expect(await platform.run("restore", newest())).toBe(2);
    expect(platform.errText()).toContain("Missing --data");
    expect(await platform.run("restore", newest(), "--data", at("new"))).toBe(0);
  });
});

describe("gyre backup and gyre restore", () => {
  test("a restore onto a full disk names the directory and the way out", async () => {
    const [backup, target] = [join(temporary.path, "backup"), join(temporary.path, "target")];
    expect(await platform.run("backup", "--data", data, "--to", backup)).toBe(0);
    const world = await createDataWorld(driver);
    const copy = () => Promise.reject(new Error("ENOSPC: no space left on device, copyfile"));
    const full = { ...world, files: { ...world.files, copy } };
    Object.assign(platform, { openDataWorld: () => Promise.resolve(full) });
    expect(await platform.run("restore", backup, "--data", target)).toBe(1);
    expect(platform.errText()).toContain(`Cannot restore into ${target}: ENOSPC`);
    expect(platform.errText()).toContain("another disk with --data");
  });

  test("bring a stopped node's data into a new directory, without its secret", async () => {
    const backup = join(temporary.path, "backup");
    const restored = join(temporary.path, "restored");
    expect(await platform.run("backup", "--data", data, "--to", backup)).toBe(0);
    expect(existsSync(join(backup, "secret"))).toBe(false);
    expect(await platform.run("restore", backup, "--data", restored)).toBe(0);
    expect(platform.outText()).toContain("30 rows");
    expect(await platform.run("verify", restored)).toBe(0);
  });

  test("say that a whole cluster needs --join again", async () => {
    const backup = join(temporary.path, "backup");
    await platform.run("backup", "--data", data, "--to", backup);
    const restored = join(temporary.path, "restored");
    expect(await platform.run("restore", backup, "--data", restored, "--whole-cluster")).toBe(0);
    expect(platform.outText()).toContain("Start it with --join");
  });

  test("make no new cluster without a name, nor of a node that was in none", async () => {
    const backup = join(temporary.path, "backup");
    await platform.run("backup", "--data", data, "--to", backup);
    const restored = join(temporary.path, "restored");
    const restore = ["restore", backup, "--data", restored];
    expect(await platform.run(...restore, "--new-cluster", "")).toBe(2);
    expect(platform.errText()).toContain("--new-cluster drill");
    expect(await platform.run(...restore, "--new-cluster", "drill")).toBe(1);
    expect(platform.errText()).toContain("never joined");
    expect(readdirSync(restored)).toEqual([]);
  });

  test("include the secret on request", async () => {
    const backup = join(temporary.path, "backup");
    const restored = join(temporary.path, "restored");
    await platform.run("backup", "--data", data, "--to", backup, "--with-secret");
    expect(await platform.run("restore", backup, "--data", restored)).toBe(0);
    expect(readFileSync(join(restored, "secret"))).toEqual(readFileSync(join(data, "secret")));
  });

  test("refuse a damaged database and a destination that is not empty", async () => {
    const backup = join(temporary.path, "backup");
    expect(await platform.run("backup", "--data", data, "--to", temporary.path)).toBe(1);
    expect(platform.errText()).toContain("it is not empty");
    damageOneValue();
    expect(await platform.run("backup", "--data", data, "--to", backup)).toBe(1);
    expect(platform.errText()).toContain("it is damaged (row 1/");
    expect(existsSync(backup)).toBe(false);
  });

  test("ask a running node, which says where it put the backup", async () => {
    platform.servers.set("http://127.0.0.1:7070", ({ method, target }) => {
      if (target === "/openapi.json") return Promise.resolve(new Response(null, { status: 404 }));
      expect(`${method} ${target}`).toBe("POST /v1/backups");
      const body = { path: "/there", nodeId: "a".repeat(32), rows: 7, files: [{ bytes: 1024 }] };
      return Promise.resolve(Response.json(body, { status: 201 }));
    });
    // Regression: the plain fetch gives up after 5 minutes, too early for a backup that takes an hour.
    const impatient = { ...platform, fetch: () => Promise.reject(new Error("no answer in 300 s")) };
    expect(await runCli(["backup"], impatient)).toBe(0);
    expect(platform.outText()).toContain("/there: 7 rows of node aaaaaaaa, 1.0 KiB");
  });

  test("want --data and --to together, and no secret of a running node", async () => {
    expect(await platform.run("backup", "--data", data)).toBe(2);
    expect(await platform.run("backup", "--with-secret")).toBe(2);
  });
});
