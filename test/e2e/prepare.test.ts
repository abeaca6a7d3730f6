/**
 * When npm makes the script `prepare` build. The real npm runs the real script in a small repository, whose compiler
 * and bundler only write a file. package.test.ts tests what the real ones produce.
 */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const SCRIPTS = ["package.mjs", "package-stamp.mjs", "bundled-components.mjs"];
const FILES = {
  "package.json": JSON.stringify({
    name: "gyre",
    version: "1.0.0",
    bin: { gyre: "bin/gyre.mjs" },
    files: ["bin", "dist"],
    scripts: { prepare: "node scripts/build/package.mjs" },
    devDependencies: { typescript: "file:compiler" },
  }),
  "package-lock.json": '{ "lockfileVersion": 3, "packages": {} }',
  LICENSE: "",
  "src/main.ts": "",
  "bin/gyre.mjs": `#!/usr/bin/env node
import { existsSync } from "node:fs";
console.log(existsSync(new URL("../dist/runtimes", import.meta.url)) ? "built" : "not built");`,
  "compiler/package.json": '{ "name": "typescript", "version": "1.0.0" }',
  "compiler/LICENSE": "",
  "compiler/bin/tsc": `const { mkdirSync } = require("node:fs");
mkdirSync("dist/commonjs", { recursive: true });`,
  "scripts/build/bundle.mjs": `import { appendFileSync, mkdirSync } from "node:fs";
export function writeEntryPoints() {
  if (process.env.FAIL) throw new Error("cannot bundle");
  mkdirSync("dist/runtimes");
  appendFileSync(process.env.BUILDS, "x");
}`,
  "scripts/build/generate.mjs": `import { writeFileSync } from "node:fs";
export function generate() {
  writeFileSync("src/main.generated.ts", "");
}`,
  "scripts/build/bundle-testing.mjs": "export function writeCommonJsTesting() {}",
};

let folder: string;
let clone: string;
let app: string;

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

/** Without the variables of an npm that runs these tests. */
function run(cwd: string, [program = "", ...args]: string[], more: NodeJS.ProcessEnv = {}): string {
  const env = {
    PATH: process.env["PATH"],
    HOME: folder,
    BUILDS: join(folder, "builds"),
    npm_config_offline: "true",
    npm_config_audit: "false",
    npm_config_update_notifier: "false",
    ...more,
  };
  return execFileSync(program, args, { cwd, env, encoding: "utf8", stdio: "pipe" });
}

function builds(): number {
  const log = join(folder, "builds");
  return existsSync(log) ? readFileSync(log).length : 0;
}

function prepare(env: NodeJS.ProcessEnv = {}): void {
  run(clone, ["node", "scripts/build/package.mjs"], env);
}

/** As `npm ci --ignore-scripts` leaves it. */
function installCompiler(): void {
  cpSync(join(clone, "compiler"), join(clone, "node_modules/typescript"), { recursive: true });
  write(join(clone, "node_modules/.package-lock.json"), "{}");
}

function commit(): string {
  run(clone, ["git", "init"]);
  run(clone, ["git", "add", "."]);
  run(clone, ["git", "-c", "user.name=a", "-c", "user.email=a@a.test", "commit", "-m", "a"]);
  return `git+file://${clone}`;
}

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "gyre-prepare-"));
  clone = join(folder, "clone");
  app = join(folder, "app");
  write(join(app, "package.json"), "{}");
  for (const [path, text] of Object.entries(FILES)) write(join(clone, path), text);
  for (const name of SCRIPTS)
    cpSync(join(ROOT, "scripts/build", name), join(clone, "scripts/build", name));
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

test("the first npx gyre in a clone only generates code", () => {
  installCompiler();
  expect(run(clone, ["npx", "gyre"])).toBe("not built\n");
  expect(existsSync(join(clone, "src/main.generated.ts"))).toBe(true);
});

test("npx of a git URL builds the package, and only once", () => {
  expect(run(app, ["npx", "--yes", commit()])).toBe("built\n");
  expect(builds()).toBe(1);
});

test("another package manager that npx has started gets its build", () => {
  installCompiler();
  const npx = { npm_command: "exec", npm_config_user_agent: "npm/11.0.0" };
  prepare({ ...npx, npm_config_local_prefix: app });
  expect(builds()).toBe(1);
  rmSync(join(clone, "dist"), { recursive: true });
  prepare({ ...npx, npm_config_local_prefix: clone, npm_config_user_agent: "yarn/1.22.0" });
  expect(builds()).toBe(2);
});

test("a build is repeated after any change to its inputs or outputs, and after a failure", () => {
  installCompiler();
  prepare();
  prepare();
  expect(builds()).toBe(1);
  const changed = [
    "src/main.ts",
    "runtimes/new/file.ts",
    "scripts/build/tsconfig.package.json",
    "node_modules/.package-lock.json",
    "dist/commonjs/package.json",
  ];
  for (const [index, path] of changed.entries()) {
    write(join(clone, path), "changed");
    prepare();
    expect([path, builds()]).toEqual([path, index + 2]);
  }
  rmSync(join(clone, "src/main.ts"));
  expect(() => prepare({ FAIL: "1" })).toThrow();
  prepare();
  expect(builds()).toBe(changed.length + 2);
});

test("a clone runs its sources, whatever its dist/ holds", () => {
  cpSync(join(ROOT, "bin"), join(clone, "bin"), { recursive: true });
  write(join(clone, "runtimes/node.ts"), 'console.log("sources");');
  write(join(clone, "dist/runtimes/node.js"), 'console.log("stale");');
  expect(run(clone, ["node", "bin/gyre.mjs"])).toBe("sources\n");
});
