/** Builds the files of the previous release, which the campaigns in the guest install first and then upgrade. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { takeReleased } from "../../support/harness/released-program.ts";
import { PREVIOUS_RELEASE } from "../../support/harness/versions.ts";

/** Its build script injects with postject, which is not installed. These edits let Node write the executable. */
const WITHOUT_POSTJECT = [
  ["output: blob", "output: OUTPUT"],
  [
    /run\("node", \["--experimental-sea-config".*FUSE\]\);/s,
    'run("node", ["--build-sea", config]);',
  ],
] as const;

/** Writes its executable, built on today's Node, to `program`, and its folder deploy/ into `folder`. */
export function buildPreviousRelease(folder: string, program: string): void {
  const old = takeReleased(PREVIOUS_RELEASE, "scripts", "deploy");
  assert.ok(old !== null);
  try {
    cpSync(`${old.root}deploy`, join(folder, "deploy"), { recursive: true, dereference: true });
    const script = `${old.root}scripts/build-node.ts`;
    let text = readFileSync(script, "utf8");
    for (const [before, after] of WITHOUT_POSTJECT) text = text.replace(before, after);
    writeFileSync(script, text);
    execFileSync(process.execPath, [script, program]);
  } finally {
    old.remove();
  }
}
