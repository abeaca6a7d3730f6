/** Commands that root runs on another user's data directory. Only root can make one. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  chownSync,
  existsSync,
  lchownSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { createDataWorld } from "../../../runtimes/cli/data-world.ts";
import { cliFiles } from "../../../runtimes/cli/platform-files.ts";
import {
  isRootsOwn,
  keepOwnerOf,
  keepOwnerOfEntries,
} from "../../../runtimes/system/directory-owner.ts";
import type { Platform } from "../../../src/program/platform/platform.ts";
import { createFakePlatform } from "../../support/cli-platform.ts";
import { openTestDirectory } from "../../support/data-directories.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";

const [USER, GROUP] = [4321, 4322];
const driver = await systemDriver();
let temporary: TemporaryDirectory;
const at = (...names: string[]): string => join(temporary.path, ...names);

function gyre(...argv: string[]): Promise<number> {
  const openDataWorld = (directory?: string) => createDataWorld(driver, directory);
  return Object.assign(createFakePlatform(), { openDataWorld }).run(...argv);
}

function ownersIn(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  const found = names.map((name) => lstatSync(join(directory, name)));
  return [...new Set(found.map(({ uid, gid }) => `${uid}:${gid}`))].sort();
}

function plantLink(target: string, ...names: string[]): void {
  symlinkSync(target, at(...names));
  lchownSync(at(...names), USER, GROUP);
}

describe.skipIf(process.geteuid?.() !== 0)("in another user's data directory, root", () => {
  beforeEach(async () => {
    temporary = temporaryDirectory();
    openTestDirectory(driver, at("source")).close();
    expect(await gyre("backup", "--data", at("source"), "--to", at("backup"))).toBe(0);
    mkdirSync(at("data"));
    chownSync(at("data"), USER, GROUP);
  });
  afterEach(() => temporary.remove());

  test("restores, verifies and backs up, and leaves only that user's files there", async () => {
    expect(await gyre("restore", at("backup"), "--data", at("data"))).toBe(0);
    expect(await gyre("verify", at("data"))).toBe(0);
    expect(ownersIn(at("data"))).toEqual([`${USER}:${GROUP}`]);
    for (const name of ["", ...readdirSync(at("source"))])
      chownSync(at("source", name), USER, GROUP);
    plantLink(at("backup"), "source", "backups");
    plantLink(at("nowhere"), "source", "notes");
    expect(await gyre("backup", "--data", at("source"), "--to", at("second"))).toBe(0);
    expect([ownersIn(at("backup")), ownersIn(at("second"))]).toEqual([["0:0"], ["0:0"]]);
  });

  test.each([
    ["new", true],
    ["data", false],
  ])("restores into %s, and says whether the files are root's: %j", async (name, isTold) => {
    const openDataWorld = (directory?: string) => createDataWorld(driver, directory);
    const platform = Object.assign(createFakePlatform(), { openDataWorld, isRootsOwn });
    expect(await platform.run("restore", at("backup"), "--data", at(name))).toBe(0);
    expect(platform.outText().includes(`chown -R USER: ${at(name)}\n`)).toBe(isTold);
  });

  // A copy by root keeps the owner of its original.
  test("gives a third user's backup to the directory's owner, also if that is root", async () => {
    for (const name of readdirSync(at("backup"))) chownSync(at("backup", name), USER + 9, GROUP);
    for (const name of ["data", "new"]) {
      expect(await gyre("restore", at("backup"), "--data", at(name))).toBe(0);
      const { files } = await createDataWorld(driver, at(name));
      files.copySync(at("backup", "gyre.db"), at(name, "gyre.db.copy"));
    }
    expect([ownersIn(at("data")), ownersIn(at("new"))]).toEqual([[`${USER}:${GROUP}`], ["0:0"]]);
  });

  test("restores a member, or a node of gyre dev, into a directory that is missing or just made", async () => {
    writeFileSync(at("data", "dev.json"), "{}");
    chownSync(at("data", "dev.json"), USER, GROUP);
    for (const name of ["members/1", "1", "2", "3/members/1"]) {
      if (name === "2") mkdirSync(at("data", name));
      expect(await gyre("restore", at("backup"), "--data", at("data", name))).toBe(0);
      expect(ownersIn(at("data"))).toEqual([`${USER}:${GROUP}`]);
    }
  });

  test("restores no member through that user's link to a directory of root's", async () => {
    for (const path of [at("private"), at("data", "members")]) mkdirSync(path);
    plantLink(at("private"), "data", "members", "1");
    expect(await gyre("restore", at("backup"), "--data", at("data", "members", "1"))).toBe(1);
    expect(readdirSync(at("private"))).toEqual([]);
  });

  test("leaves a node that runs as root as it is, with its links", async () => {
    chownSync(at("source"), USER, GROUP);
    plantLink(at("backup"), "source", "members");
    const { files } = await createDataWorld(driver, at("source"));
    files.write(at("source", "reserve"), new Uint8Array(1));
    expect(lstatSync(at("source", "reserve")).uid).toBe(0);
    for (const link of [
      plantLink,
      (to: string, ...names: string[]) => linkSync(to, at(...names)),
    ]) {
      rmSync(at("data"), { recursive: true });
      mkdirSync(at("data"));
      chownSync(at("data"), USER, GROUP);
      link(at("source", "identity.json"), "data", "identity.json");
      plantLink(at("elsewhere"), "data", "lock");
      await expect(createDataWorld(driver, at("data"))).rejects.toThrow("Refusing to follow");
    }
  });

  test("leaves only that user's files after gyre dev", async () => {
    const spawnGyre: Platform["spawnGyre"] = ({ logPath }) => {
      writeFileSync(logPath, "");
      const exited = Promise.resolve({ code: 1, signal: null });
      return Promise.resolve({ pid: 1, exited, signal: () => undefined });
    };
    const platform = Object.assign(createFakePlatform(), {
      files: cliFiles,
      keepOwnerOf,
      spawnGyre,
    });
    expect(await platform.run("dev", "--nodes", "1", "--data", at("data"))).toBe(1);
    expect(readdirSync(at("data"), { recursive: true })).toHaveLength(4);
    expect(ownersIn(at("data"))).toEqual([`${USER}:${GROUP}`]);
  });

  test("gives each file away at once, so that an interrupted command leaves none", async () => {
    const world = await createDataWorld(driver, at("data"));
    const member = at("data", "members", "1");
    world.files.makeDirectory(member);
    const lock = world.files.lock(join(member, "lock"));
    const database = world.driver.open(join(member, "gyre.db"));
    database.exec("PRAGMA journal_mode=WAL; CREATE TABLE a (b)");
    const value = await world.files.valueFiles(join(member, "values"), true).create("a".repeat(24));
    mkdirSync(at("data", "supervisor", "m0"), { recursive: true });
    keepOwnerOfEntries(at("data"), at("data", "supervisor"));
    expect(ownersIn(at("data"))).toEqual([`${USER}:${GROUP}`]);
    await value.abandon();
    database.close();
    lock.release();
  });

  test.each(["lock", "identity.json.new", "members/1/lock"])(
    "follows no link of that user's at %s",
    async (name) => {
      if (name.includes("/")) mkdirSync(at("data", "members", "1"), { recursive: true });
      plantLink(at("elsewhere"), "data", name);
      expect(await gyre("restore", at("backup"), "--data", at("data"))).toBe(1);
      await expect(createDataWorld(driver, at("data"))).rejects.toThrow("Refusing to follow");
      expect(existsSync(at("elsewhere"))).toBe(false);
    },
  );

  test("follows a link to that user's own directory, and gives none of root's files away", async () => {
    for (const name of ["disk", "private"]) mkdirSync(at(name));
    chownSync(at("disk"), USER, GROUP);
    plantLink(at("disk"), "data", "values");
    const { files } = await createDataWorld(driver, at("data"));
    files.write(at("data", "values", "a"), new Uint8Array(1));
    expect(ownersIn(at("disk"))).toEqual([`${USER}:${GROUP}`]);
    // These appear after the check.
    writeFileSync(at("private", "file"), "");
    plantLink(at("private"), "data", "directory");
    plantLink(at("private", "file"), "data", "soft");
    for (const name of ["directory/file", "soft"]) files.append(at("data", name), new Uint8Array());
    linkSync(at("private", "file"), at("data", "hard"));
    files.append(at("data", "hard"), new Uint8Array());
    expect([lstatSync(at("private")).uid, ownersIn(at("private"))]).toEqual([0, ["0:0"]]);
  });
});
