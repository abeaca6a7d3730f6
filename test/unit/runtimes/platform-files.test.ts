import { expect, test } from "bun:test";
import { mkdirSync, readdirSync } from "node:fs";
import { cliFiles } from "../../../runtimes/cli/platform-files.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

test("a file that cannot be read is named once, with the reason in words", async () => {
  const temporary = temporaryDirectory();
  const missing = `${temporary.path}/it's, not there.json`;
  await expect(cliFiles.openRead(missing)).rejects.toThrow(
    new Error(`Cannot read ${missing}: no such file or directory`),
  );
  await expect(cliFiles.openRead(temporary.path)).rejects.toThrow("it is a directory");
  temporary.remove();
});

test("a write that fails leaves no temporary file", async () => {
  const temporary = temporaryDirectory();
  mkdirSync(`${temporary.path}/taken`);
  await expect(cliFiles.writeText(`${temporary.path}/taken`, "text")).rejects.toThrow(
    "Cannot write",
  );
  expect(readdirSync(temporary.path)).toEqual(["taken"]);
  temporary.remove();
});
