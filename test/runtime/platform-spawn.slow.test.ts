/** How `gyre dev` spawns Gyre on a Node that, like 22.13 to 22.17, needs a flag to strip types. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

setDefaultTimeout(120_000);

const ROOT = resolve(import.meta.dirname, "../..");
const NODE = join(ROOT, "node_modules/.bin/node");

/** Starts `gyre --version` as a node of `gyre dev` would be started, and prints what a person would type. */
const SCRIPT = `
  const { describeProgram, shellCommand, spawnGyre } = await import("./runtimes/cli/platform-spawn.ts");
  const program = describeProgram("node", new URL("runtimes/node.ts", "file://" + process.cwd() + "/").href);
  const child = await spawnGyre(program, { runtime: "node", args: ["--version"], logPath: process.env.LOG });
  console.log(JSON.stringify({ ...(await child.exited), command: shellCommand(program) }));
`;

/**
 * Starts the program as bin/gyre.mjs does on such a Node. The environment turns off the default type stripping of Node
 * 24. On Deno a child inherits its parent's whole environment, so unwanted variables are set to empty.
 */
const OLDER = ["--experimental-strip-types"];
const STRIPS_NOTHING = "--no-experimental-strip-types";

test.each([
  [OLDER, { NODE_OPTIONS: STRIPS_NOTHING, npm_execpath: "" }, / bin\/gyre\.mjs$/],
  [[], { npm_execpath: "" }, / runtimes\/node\.ts$/],
  [[], { npm_execpath: "npm-cli.js" }, /^npx gyre$/],
])(
  "Node with %j and %j starts a child that runs, and tells a command that does",
  (flags, environment, command) => {
    const directory = mkdtempSync(join(tmpdir(), "gyre-spawn-"));
    try {
      const log = join(directory, "log");
      const parent = spawnSync(NODE, [...flags, "--input-type=module", "--eval", SCRIPT], {
        cwd: ROOT,
        env: { ...process.env, ...environment, LOG: log },
        encoding: "utf8",
      });
      expect(parent.stderr).toBe("");
      const told = JSON.parse(parent.stdout) as { code: number; command: string };
      expect(readFileSync(log, "utf8")).toMatch(/^\d+\.\d+\.\d+\n$/);
      expect(told.code).toBe(0);
      expect(told.command).toMatch(command);
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  },
);
