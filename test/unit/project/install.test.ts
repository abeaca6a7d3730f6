/** scripts/packages/ensure.mjs, in a clone without sources and with a stand-in for npm. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dirname, "../../..");
const NODE = join(ROOT, "node_modules/.bin/node");
const RUNTIMES = ["node", "bun", "deno"];
const LOCK = JSON.stringify({ packages: { "node_modules/a": { version: "2.0.0" } } });

/** Like npm, `ci` first deletes all packages. Every program that `rebuild` provides is Node. */
const NPM = `
  const fs = require("node:fs");
  const [command, ...args] = process.argv.slice(2);
  if (process.cwd() === process.env.FAILS_IN) process.exit(7);
  // The other installs are slower than the one that fails.
  if (process.env.FAILS_IN) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
  if (command === "ci") {
    fs.rmSync("node_modules", { recursive: true, force: true });
    fs.mkdirSync("node_modules/.bin", { recursive: true });
    fs.copyFileSync("package-lock.json", "node_modules/.package-lock.json");
  } else {
    for (const name of args.slice(1)) fs.symlinkSync(process.execPath, "node_modules/.bin/" + name);
  }`;

let clone: string;
const folderOf = (runtime: string): string => join(clone, "scripts/packages", runtime);

beforeEach(() => {
  clone = realpathSync(mkdtempSync(join(tmpdir(), "gyre-install-")));
  for (const path of ["scripts/packages/ensure.mjs", "scripts/start.mjs"])
    cpSync(join(ROOT, path), join(clone, path));
  for (const folder of [clone, ...RUNTIMES.map(folderOf)]) {
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, "package-lock.json"), LOCK);
  }
  writeFileSync(join(clone, "npm.js"), NPM);
});

afterEach(() => rmSync(clone, { recursive: true }));

/** As an npm script that was started by the Node at `execPath`. */
function install(execPath: string, failsIn = ""): { status: number | null; stderr: string } {
  const script = `
    process.execPath = process.argv[1];
    await (await import("./scripts/packages/ensure.mjs")).ensureInstalled();`;
  return spawnSync(NODE, ["--input-type=module", "--eval", script, execPath], {
    cwd: clone,
    env: { npm_execpath: join(clone, "npm.js"), npm_node_execpath: NODE, FAILS_IN: failsIn },
    encoding: "utf8",
  });
}

test("the pinned Node can replace itself when its lockfile has changed", () => {
  const pinned = join(folderOf("node"), "node_modules/old-node");
  mkdirSync(join(folderOf("node"), "node_modules"));
  symlinkSync(NODE, pinned);
  expect(install(pinned)).toMatchObject({ status: 0 });
  expect(existsSync(pinned)).toBe(false);
  for (const name of ["node", "bun", "deno", "esbuild"])
    expect(existsSync(join(clone, "node_modules/.bin", name))).toBe(true);
});

test("an install that fails is reported after the others have finished", () => {
  const { status, stderr } = install(NODE, clone);
  expect(status).toBe(1);
  expect(stderr).toContain("Cannot install: npm ci ended with 7");
  expect(existsSync(join(folderOf("deno"), "node_modules/.bin/deno"))).toBe(true);
});

test.each([
  ["--nodes 3", []],
  ["--runtime node", []],
  ["--nodes 3 --runtime bun", ["bun"]],
  ["--runtime=deno", ["deno"]],
])("npm start -- %s runs on the machine's Node, and installs %j", (flags, installed) => {
  mkdirSync(join(clone, "scripts/build"));
  writeFileSync(join(clone, "scripts/build/print-bundle.ts"), 'console.log("gyre.js");');
  writeFileSync(join(clone, "gyre.js"), "console.log(process.argv0, ...process.argv.slice(2));");
  const { stdout } = spawnSync(NODE, ["scripts/start.mjs", ...flags.split(" ")], {
    cwd: clone,
    env: { npm_execpath: join(clone, "npm.js"), npm_node_execpath: NODE },
    encoding: "utf8",
  });
  expect(stdout).toBe(`${realpathSync(NODE)} dev ${flags}\n`);
  const found = RUNTIMES.filter((name) => existsSync(join(folderOf(name), "node_modules")));
  expect(found).toEqual([...installed]);
});
