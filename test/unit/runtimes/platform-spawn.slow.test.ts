/** How Gyre spawns and names itself. */
import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dirname, "../../..");
const NODE = join(ROOT, "node_modules/.bin/node");

/** Starts `gyre --version` as a node of `gyre dev` would be started, and prints what a person would type. */
const SCRIPT = `
  const { describeProgram, shellCommand, spawnGyre } = await import("./runtimes/cli/platform-spawn.ts");
  const program = describeProgram("node", new URL("runtimes/node.ts", "file://" + process.cwd() + "/").href);
  const child = await spawnGyre(program, { runtime: "node", args: ["--version"], logPath: process.env.LOG });
  console.log(JSON.stringify({ ...(await child.exited), command: shellCommand(program) }));
`;

// On Deno a child inherits its parent's whole environment, so unwanted variables are set to empty.
test.each([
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

/** Prints what a person would type for the installed package whose entry point is the argument. */
const NAMING_SCRIPT = `
  const { describeProgram, shellCommand } = await import(${JSON.stringify(join(ROOT, "runtimes/cli/platform-spawn.ts"))});
  console.log(shellCommand(describeProgram("node", "file://" + process.argv[1])));
`;
const BY_PATH = /\/dist\/runtimes\/node\.js\n$/;

test.each([
  ["a global install", "bin", "gyre.mjs", /^gyre\n$/],
  ["npx in a project's subdirectory", "project/node_modules/.bin", "gyre.mjs", /^npx gyre\n$/],
  ["npx with its cache", "cache/node_modules/.bin", "gyre.mjs", BY_PATH],
  ["another program called gyre", "bin", "other.mjs", BY_PATH],
])("with %s on the PATH, a suggested command runs this program", (_, folder, target, command) => {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), "gyre-spawn-")));
  const at = (...names: string[]): string => join(directory, ...names);
  try {
    for (const name of [folder, "gyre/bin", "project/src"])
      mkdirSync(at(name), { recursive: true });
    for (const name of ["package.json", `bin/${target}`]) writeFileSync(at("gyre", name), "");
    symlinkSync(at("gyre/bin", target), at(folder, "gyre"));
    const args = ["--input-type=module", "--eval", NAMING_SCRIPT, at("gyre/dist/runtimes/node.js")];
    const { stdout } = spawnSync(NODE, args, {
      cwd: at("project/src"),
      env: { ...process.env, PATH: at(folder) },
      encoding: "utf8",
    });
    expect(stdout).toMatch(command);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});
