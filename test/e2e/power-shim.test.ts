/** The harness of the power cuts knows files by their inode numbers, which the file system reuses. */
import { expect, test } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { buildShim } from "../support/harness/power-files.ts";

const HAS_COMPILER = spawnSync("cc", ["--version"]).status === 0;

const WRITES_AND_REMOVES = `
  const fs = require("node:fs");
  const data = process.env.GYRE_POWER_DATA;
  for (const name of ["kept", "unlinked", "removed", "removed-later", "open"]) {
    fs.mkdirSync(data + "/" + name);
    fs.writeFileSync(data + "/" + name + "/file", "not synced");
  }
  const open = fs.openSync(data + "/open/file", "a");
  fs.unlinkSync(data + "/open/file");
  fs.writeSync(open, "written after its removal");
  fs.unlinkSync(data + "/unlinked/file");
  fs.rmSync(data + "/removed", { recursive: true });
  fs.promises.rm(data + "/removed-later", { recursive: true });
`;

// A cut would otherwise undo the writes of a removed file in whatever has its number now.
test.skipIf(!HAS_COMPILER)("only files that still exist have a record of unsynced writes", () => {
  const root = mkdtempSync(join(tmpdir(), "gyre-power-"));
  const [data, log] = [join(root, "data"), join(root, "log")];
  try {
    mkdirSync(data);
    const shim = { LD_PRELOAD: buildShim(root), GYRE_POWER_DATA: data, GYRE_POWER_LOG: log };
    execFileSync(gyreCommand("node")[0], ["-e", WRITES_AND_REMOVES], {
      env: { ...process.env, ...shim },
    });
    expect(readdirSync(log)).toEqual([String(statSync(join(data, "kept/file")).ino)]);
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
});
