/** Checks that the machine has what a step needs, because many tests and commands would skip without it. */
import { spawnSync } from "node:child_process";
import { existsSync, statfsSync } from "node:fs";
import { delimiter, join } from "node:path";
import process from "node:process";
import { CHROMIUM } from "../../support/chromium.ts";
import { COMMITS } from "../../support/harness/versions.ts";

/** For the tests that must wait for real fsyncs. Many systems keep /tmp in memory. */
export const DISK_FOLDER = process.env["TMPDIR"] ?? "/var/tmp";
/** The type that statfs reports on Linux. */
const TMPFS = 0x01021994;

const succeeds = (program: string, ...args: string[]): boolean =>
  spawnSync(program, args).status === 0;

/** Returns what is missing in words, or null. */
export function lackOf(need: string): string | null {
  switch (need) {
    case "root":
      return succeeds("unshare", "--mount", "--net", "true") ? null : "root on Linux";
    case "history":
      return Object.values(COMMITS).every((commit) => succeeds("git", "cat-file", "-e", commit))
        ? null
        : "the git history";
    case "disk":
      return existsSync(DISK_FOLDER) && statfsSync(DISK_FOLDER).type !== TMPFS
        ? null
        : "a TMPDIR on a real disk";
    case "chromium":
      return CHROMIUM === undefined ? need : null;
    default: {
      const folders = (process.env["PATH"] ?? "").split(delimiter);
      return folders.some((folder) => existsSync(join(folder, need))) ? null : need;
    }
  }
}
