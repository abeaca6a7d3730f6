import { expect, test } from "bun:test";
import { mkdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeDirectory } from "../../../runtimes/system/make-directory.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

test("a new directory is made durable with all those above it that are new", () => {
  const temporary = temporaryDirectory();
  const path = join(temporary.path, "a/b/c");
  const synced: string[] = [];
  writeFileSync(join(temporary.path, "file"), "");
  makeDirectory(path, (directory) => synced.push(directory));
  expect(synced).toEqual(["", "a", "a/b"].map((name) => join(temporary.path, name)));
  expect(statSync(path).mode & 0o777).toBe(0o700);
  writeFileSync(join(path, "file"), "");
  makeDirectory(path, (directory) => synced.push(directory));
  expect(synced).toHaveLength(3);
  temporary.remove();
});

test("a directory that is there keeps its rights, and one above that cannot be read is no fault", () => {
  const temporary = temporaryDirectory();
  const path = join(temporary.path, "shared");
  mkdirSync(path, { mode: 0o755 });
  const refuse = (): void => {
    throw Object.assign(new Error("permission denied"), { code: "EACCES" });
  };
  makeDirectory(path, refuse);
  makeDirectory(join(path, "data"), refuse);
  expect(statSync(path).mode & 0o777).toBe(0o755);
  temporary.remove();
});
