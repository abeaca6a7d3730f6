/** The entry point on every version of Node, including those that can load neither TypeScript nor our dependencies. */

import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { gyreCommand } from "../../support/harness/dev-cluster.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const NODE = `${ROOT}node_modules/.bin/node`;

/** Fakes the version of Node, so that the test does not depend on which ones are installed. */
function runAs(version: string, script: string, ...args: string[]) {
  const pretend = `Object.defineProperty(process.versions, "node", { value: "${version}" })`;
  const preload = `--import=data:text/javascript,${encodeURIComponent(pretend)}`;
  return spawnSync(NODE, [preload, `${ROOT}${script}`, ...args], { encoding: "utf8" });
}

test.each(["runtimes/embedded.ts", "runtimes/testing.ts"])(
  "an import of %s on an old Node says what is wanted",
  (entry) => {
    expect(runAs("24.24.0", entry).stderr).toContain(
      "Error: Cannot run Gyre on Node 24.24.0, want Node 26 or newer\n",
    );
    expect(runAs("26.0.0", entry)).toMatchObject({ status: 0, stderr: "" });
  },
);

test.each(["prepare", "start", "test", "test:full", "generate", "bench", "campaign"])(
  "npm run %s checks the version of Node before it loads anything else",
  (name) => {
    const { scripts } = JSON.parse(readFileSync(`${ROOT}package.json`, "utf8"));
    expect(scripts[name]).toContain(" -r ./bin/require-node.cjs ");
  },
);

test.each(["bin/gyre.mjs", "runtimes/node.ts"])(
  "%s on an old Node says what is wanted and exits with 2",
  (script) => {
    for (const version of ["18.20.0", "20.20.2", "22.12.0", "24.24.0", "25.9.0"]) {
      const { status, stdout, stderr } = runAs(version, script, "status");
      expect([status, stdout]).toEqual([2, ""]);
      expect(stderr).toContain(`Cannot run on Node ${version}, want Node 26 or newer`);
      expect(stderr.trimEnd().split("\n").length).toBe(1);
    }
  },
);

test.each(["bin/gyre.mjs", "runtimes/node.ts"])(
  "%s on a current Node runs the command and passes its exit code",
  (script) => {
    const version = "26.0.0";
    expect(runAs(version, script, "--version").stdout).toMatch(/^\d+\.\d+\.\d+\n$/);
    expect(runAs(version, script, "get").status).toBe(2);
  },
);

test.each(["node", "bun"] as const)(
  "on %s stdin continues at the shell's read offset",
  (runtime) => {
    const [command, ...args] = gyreCommand(runtime);
    const file = fileURLToPath(new URL("../../fixtures/header-and-item.ndjson", import.meta.url));
    const script = '{ read -r header; "$@" import - --dry-run --json; } < "$0"';
    const run = spawnSync("bash", ["-c", script, file, command, ...args], { encoding: "utf8" });
    expect(JSON.parse(run.stdout)).toMatchObject({ items: 1, failed: 0 });
  },
);
