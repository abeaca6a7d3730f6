/**
 * Runs `npm test` as the user `nobody`, and then the end-to-end tests that root must skip, because no file is forbidden
 * to root. It uses a copy of the installed working tree, without the git history, in a path with a space.
 * The last line is the total, `N passed, N failed`.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import process from "node:process";

const NOBODY = 65_534;
const INSTALLED = ["node_modules", ...globSync("scripts/packages/{node,bun,deno}/node_modules")];

function copyWorkingTree(copy: string): void {
  const listing = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const files = execFileSync("git", listing, { encoding: "utf8" }).split("\0").filter(Boolean);
  mkdirSync(copy);
  execFileSync("cp", ["-a", "--parents", ...files, ...INSTALLED, copy]);
}

const home = mkdtempSync(join(tmpdir(), "gyre-user-"));
const copy = join(home, "my gyre");

/** Prints the command's output, and returns it. Sets the exit code if it fails. */
function runAsNobody(program: string, ...args: string[]): string {
  const { status, stdout, error } = spawnSync(program, args, {
    cwd: copy,
    uid: NOBODY,
    gid: NOBODY,
    env: {
      HOME: home,
      PATH: [join(copy, "node_modules/.bin"), process.env["PATH"]].join(delimiter),
    },
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
  });
  if (error) throw new Error(`Cannot run ${program} as nobody`, { cause: error });
  if (status !== 0) process.exitCode = 1;
  process.stdout.write(stdout);
  return stdout;
}

try {
  chmodSync(home, 0o755);
  copyWorkingTree(copy);
  execFileSync("chown", ["-hR", `${NOBODY}:${NOBODY}`, home]);
  const quick = /^(\d+) passed, (\d+) failed$/m.exec(runAsNobody("npm", "test"));
  const skippedByRoot = globSync("test/e2e/**/*.test.ts").filter((path) =>
    /skipIf\(.*getuid/.test(readFileSync(path, "utf8")),
  );
  const flags = ["--project=e2e", "--reporter=default", "--reporter=json", "--outputFile=e2e.json"];
  runAsNobody("node", "node_modules/vitest/vitest.mjs", "run", ...flags, ...skippedByRoot);
  const e2e = JSON.parse(readFileSync(join(copy, "e2e.json"), "utf8"));
  const passed = Number(quick?.[1] ?? 0) + e2e.numPassedTests;
  const failed = Number(quick?.[2] ?? 1) + e2e.numFailedTests;
  console.log(`${passed} passed, ${failed} failed`);
} finally {
  rmSync(home, { recursive: true, force: true });
}
