/** After a failed fsync the next one succeeds, although the pages are lost. No writer may take that for success. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cliFiles } from "../../../runtimes/cli/platform-files.ts";
import { makeDirectory, syncDirectory, syncFile } from "../../../runtimes/system/make-directory.ts";
import { createDurably, replaceDurably } from "../../../runtimes/system/replace-file.ts";
import { openValueFiles } from "../../../runtimes/system/value-files.ts";
import { DiskFullError } from "../../../src/env/disk.ts";
import { diskError, type FailingFsync, failingFsync } from "../../support/failing-fsync.ts";
import { type TemporaryDirectory, temporaryDirectory } from "../../support/sqlite-drivers.ts";

let directory: TemporaryDirectory;
let fsync: FailingFsync;

beforeEach(async () => {
  directory = temporaryDirectory();
  writeFileSync(at("old"), "old");
  fsync = await failingFsync();
});
afterEach(() => {
  fsync.restore();
  directory.remove();
});

const at = (name: string): string => join(directory.path, name);
const names = (): string[] => readdirSync(directory.path).sort();
const fail = (): never => {
  throw diskError();
};

describe("a node's small file", () => {
  const write = (file: string): void => writeFileSync(file, "new");

  test("keeps its old content if the fsync of the new one fails", () => {
    const sync = { file: fail, directory: syncDirectory };
    expect(() => replaceDurably(at("old"), write, sync)).toThrow("injected");
    expect([names(), readFileSync(at("old"), "utf8")]).toEqual([["old"], "old"]);
  });

  test("is removed if the fsync of its new name fails, unless it has replaced another", () => {
    const sync = { file: syncFile, directory: fail };
    for (const name of ["secret", "old"])
      expect(() => replaceDurably(at(name), write, sync)).toThrow("injected");
    expect(names()).toEqual(["old"]);
  });
});

describe("a file that is created in the background", () => {
  test.each(["file", "directory"] as const)("is removed if the %s's fsync fails", async (kind) => {
    fsync.failNext(kind);
    const created = createDurably(at("new"), async (path) => writeFileSync(path, "new"));
    await expect(created).rejects.toThrow("injected");
    expect(names()).toEqual(["old"]);
  });
});

describe("a new directory", () => {
  test("is removed if the fsync of its name fails, so that the next attempt creates it again", async () => {
    expect(() => makeDirectory(at("a/b"), fail)).toThrow("injected");
    fsync.failNext("directory");
    await expect(cliFiles.makeDirectory(at("c/d"))).rejects.toThrow("injected");
    expect(names()).toEqual(["old"]);
    await cliFiles.makeDirectory(at("c/d"));
    expect(fsync.calls).toEqual(["directory", "directory", "directory"]);
  });

  test("that a killed process has left is synced by the next one, and never removed", () => {
    mkdirSync(at("a"));
    expect(() => makeDirectory(at("a"), fail)).toThrow("injected");
    expect(names()).toEqual(["a", "old"]);
    const synced: string[] = [];
    makeDirectory(at("a/b"), (path) => synced.push(path));
    expect(synced).toEqual([directory.path, at("a")]);
  });
});

describe("a value file", () => {
  const create = (files = openValueFiles(directory.path, true), digit = "a") =>
    files.create(digit.repeat(24));

  test("cannot be finished after a failed fsync, and gives its space back", async () => {
    const file = await create();
    fsync.failNext("file", diskError("ENOSPC"));
    await expect(file.append(new Uint8Array(1 << 20))).rejects.toThrow(DiskFullError);
    await expect(file.end()).rejects.toThrow(DiskFullError);
    await file.abandon();
    expect(names()).toEqual(["old"]);
  });

  test("fails if any fsync of the directory has failed since its creation", async () => {
    const files = openValueFiles(directory.path, true);
    const [first, second] = [await create(files, "a"), await create(files, "b")];
    fsync.failNext("directory");
    await expect(first.end()).rejects.toThrow("injected");
    await expect(second.end()).rejects.toThrow("injected");
    await (await create(files, "c")).end();
  });
});

describe("a command's file", () => {
  test.each(["file", "directory"] as const)(
    "does not appear if the fsync of the %s fails",
    async (target) => {
      fsync.failNext(target);
      await expect(cliFiles.writeText(at("manifest"), "new")).rejects.toThrow("injected");
      expect(names()).toEqual(["old"]);
    },
  );

  test("that replaces another stays, but the failed fsync of its name is reported", async () => {
    fsync.failNext("directory");
    await expect(cliFiles.writeText(at("old"), "new")).rejects.toThrow("injected");
    expect(names()).toEqual(["old"]);
  });

  test("is written where directories cannot be synced", async () => {
    fsync.failNext("directory", diskError("EINVAL"));
    await cliFiles.writeText(at("manifest"), "new");
    expect(names()).toEqual(["manifest", "old"]);
  });

  // A cluster backup saves a checkpoint after any error. That fsync succeeded, and --resume then kept the lost pages.
  test.each(["file", "directory"] as const)(
    "is never durable once an fsync of the %s has failed",
    async (target) => {
      const writer = await cliFiles.openWrite(at("records"), 0);
      await writer.write("lost");
      fsync.failNext(target);
      const overlapping = await Promise.allSettled([writer.sync(), writer.sync()]);
      expect(overlapping.map(({ status }) => status)).toEqual(["rejected", "rejected"]);
      await expect(writer.sync()).rejects.toThrow("injected");
      await writer.close();
    },
  );
});
