/** Where the package's command keeps its compiled code, and where it refuses to. */
import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import process from "node:process";

const ROOT = resolve(import.meta.dirname, "../../..");
const IS_ROOT = process.getuid?.() === 0;
const NOBODY = 65_534;

const folder = realpathSync(mkdtempSync(join(tmpdir(), "gyre-compile-cache-")));
afterAll(() => rmSync(folder, { recursive: true }));

// An installed package, whose bundle prints the folder that Node uses.
cpSync(join(ROOT, "bin"), join(folder, "bin"), { recursive: true });
mkdirSync(join(folder, "dist/runtimes"), { recursive: true });
writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
writeFileSync(
  join(folder, "dist/runtimes/node.js"),
  'process.stdout.write(process.getBuiltinModule("node:module").getCompileCacheDir() ?? "")',
);

/** Runs the command, which must succeed in silence. */
function cacheOf(env: Record<string, string>): string | null {
  const node = join(ROOT, "node_modules/.bin/node");
  // Deno's spawnSync adds this process's variables to those of its option `env`.
  const variables = Object.entries(env).map((entry) => entry.join("="));
  const args = ["-i", ...variables, node, "bin/gyre.mjs"];
  const { status, stdout, stderr } = spawnSync("env", args, { cwd: folder, encoding: "utf8" });
  expect([status, stderr]).toEqual([0, ""]);
  // Node adds a folder for its version.
  return stdout === "" ? null : dirname(stdout);
}

function newHome(...inside: string[]): string {
  const home = mkdtempSync(join(folder, "home-"));
  for (const path of inside) mkdirSync(join(home, path), { mode: 0o700 });
  return home;
}

test("the command keeps its compiled code in a folder that only its user can enter", () => {
  const HOME = newHome();
  const cache = join(HOME, ".cache/gyre");
  expect(cacheOf({ HOME })).toBe(cache);
  expect(statSync(cache).mode & 0o777).toBe(0o700);
  expect(globSync("*/*", { cwd: cache })).toHaveLength(1);
  expect(cacheOf({ HOME })).toBe(cache);
});

test("XDG_CACHE_HOME moves the cache, unless it is relative", () => {
  const [HOME, other] = [newHome(), newHome()];
  expect(cacheOf({ HOME, XDG_CACHE_HOME: other })).toBe(join(other, "gyre"));
  expect(cacheOf({ HOME, XDG_CACHE_HOME: "here" })).toBe(join(HOME, ".cache/gyre"));
});

test("Node's own variables choose another folder or none", () => {
  const [HOME, other] = [newHome(), newHome()];
  expect(cacheOf({ HOME, NODE_COMPILE_CACHE: other })).toBe(other);
  expect(cacheOf({ HOME, NODE_DISABLE_COMPILE_CACHE: "1" })).toBeNull();
  expect(readdirSync(HOME)).toEqual([]);
});

test("without a usable home the command runs without a cache, and creates no home", () => {
  const missing = join(folder, "missing");
  expect(cacheOf({ HOME: missing })).toBeNull();
  expect(existsSync(missing)).toBe(false);
  expect(cacheOf({ HOME: "" })).toBeNull();
  expect(cacheOf({ HOME: "/dev/null" })).toBeNull();
});

test.skipIf(IS_ROOT)("with a read-only home the command runs without a cache", () => {
  const HOME = newHome();
  chmodSync(HOME, 0o500);
  expect(cacheOf({ HOME })).toBeNull();
});

test.each([
  [".cache/gyre", 0o755],
  [".cache", 0o770],
  [".", 0o707],
])("the cache is not used if others can get at it through %s", (path, mode) => {
  const HOME = newHome(".cache", ".cache/gyre");
  chmodSync(join(HOME, path), mode);
  expect(cacheOf({ HOME })).toBeNull();
});

test("a sticky folder above the cache is safe", () => {
  const HOME = newHome();
  chmodSync(HOME, 0o1777);
  expect(cacheOf({ HOME })).toBe(join(HOME, ".cache/gyre"));
});

test("a symbolic link is judged by where it leads", () => {
  const [HOME, target] = [newHome(), newHome()];
  symlinkSync(target, join(HOME, ".cache"));
  expect(cacheOf({ HOME })).toBe(join(target, "gyre"));
  chmodSync(target, 0o777);
  expect(cacheOf({ HOME })).toBeNull();
});

test.skipIf(!IS_ROOT)(
  "root neither creates a cache in another user's home, nor uses theirs",
  () => {
    const HOME = newHome();
    chownSync(HOME, NOBODY, NOBODY);
    expect(cacheOf({ HOME })).toBeNull();
    expect(readdirSync(HOME)).toEqual([]);
    const XDG_CACHE_HOME = newHome("gyre");
    chownSync(join(XDG_CACHE_HOME, "gyre"), NOBODY, NOBODY);
    expect(cacheOf({ HOME, XDG_CACHE_HOME })).toBeNull();
  },
);
