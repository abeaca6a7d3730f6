// Runs before anything is installed, on the machine's own Node.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  existsSync,
  openSync,
  readFileSync,
  readlinkSync,
  readSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { delimiter, join, relative } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const BIN = join(ROOT, "node_modules", ".bin");

/** The runtimes are a separate package, so that installing Gyre as a dependency does not download 400 MB. */
const RUNTIMES = join(ROOT, "scripts", "packages", "runtimes");
const RUNTIME_NAMES = ["node", "bun", "deno"];

/** The packages whose install scripts fetch or link a program, by folder; `allowScripts` there names the same. */
const PROGRAMS = /** @type {const} */ ([
  [ROOT, ["esbuild"]],
  [RUNTIMES, RUNTIME_NAMES],
]);

/**
 * Installs the packages of both lockfiles if necessary, and checks that the programs run. Returns an environment in
 * which they come first on the PATH.
 * @returns {Promise<{ root: string, bin: string, node: string, env: NodeJS.ProcessEnv }>}
 */
export async function ensureInstalled() {
  // Side by side, because each npm keeps only one core busy. If one fails, the other still finishes.
  const installs = PROGRAMS.map(([folder, programs]) => installPrograms(folder, programs));
  await Promise.allSettled(installs);
  await Promise.all(installs);
  // Only now, because `npm ci` empties the folder of the links.
  RUNTIME_NAMES.forEach(link);
  return { root: ROOT, bin: BIN, node: join(BIN, "node"), env: environment() };
}

/** Installs only what Gyre needs on the machine's own Node. */
export async function ensurePackages() {
  await installPrograms(ROOT, ["esbuild"]);
  // In a clone that an earlier version has installed, this script runs on a link to Node 24.
  const node = process.env["npm_node_execpath"] ?? process.execPath;
  return { root: ROOT, node, env: environment() };
}

/** Installs workerd and edge-runtime, which only the step e2e-edge needs. They work without their install scripts. */
export function ensureEdgeRuntimes() {
  return install(join(ROOT, "scripts", "packages", "edge-runtimes"));
}

/** Installs the package `etcd3`, which only `npm run bench -- application` needs. It works without install scripts. */
export function ensureEtcdClient() {
  return install(join(ROOT, "scripts", "packages", "etcd-client"));
}

/** Installs msw and undici, which only test/e2e/node-dispatcher.test.ts needs. */
export function ensureHttpLibraries() {
  return install(join(ROOT, "scripts", "packages", "http-libraries"));
}

/** Installs the clients and hosts of `npm run campaign -- conformance`. They work without their install scripts. */
export function ensureConformance() {
  return install(join(ROOT, "test", "campaigns", "conformance"));
}

/**
 * @param {string} folder
 * @param {readonly string[]} programs
 */
async function installPrograms(folder, programs) {
  await install(folder);
  const bin = join(folder, "node_modules", ".bin");
  const missing = programs.filter((name) => !isProgram(join(bin, name)) || !runs(bin, name));
  if (missing.length > 0) await npm(folder, ["rebuild", "--ignore-scripts=false", ...missing]);
  const broken = missing.filter((name) => !runs(bin, name));
  if (broken.length > 0) {
    throw new Error(
      `Cannot start ${broken.join(", ")} from ${bin}: delete ${join(folder, "node_modules")} and try again with access to an npm registry`,
    );
  }
}

/** @param {string} folder */
async function install(folder) {
  if (!packagesMatchLock(folder))
    await npm(folder, ["ci", "--ignore-scripts", "--no-audit", "--no-fund"]);
}

/**
 * Links a runtime into node_modules/.bin, so that `npx gyre` and the npm scripts use the pinned Node.
 * @param {string} name
 */
function link(name) {
  const path = join(BIN, name);
  const target = relative(BIN, join(RUNTIMES, "node_modules", ".bin", name));
  try {
    if (readlinkSync(path) === target) return;
  } catch {
    // Not there yet.
  }
  rmSync(path, { force: true });
  symlinkSync(target, path);
}

/** Node's compile cache, which speeds up later starts. Node never evicts from it. */
export const COMPILED = join(ROOT, ".cache", "compile");

/** The current environment, with the pinned programs first on the PATH. */
function environment() {
  return {
    NODE_COMPILE_CACHE: COMPILED,
    ...process.env,
    PATH: `${BIN}${delimiter}${process.env["PATH"] ?? ""}`,
  };
}

/**
 * True if every non-optional package of the lockfile is installed at the locked version.
 * @param {string} folder
 */
function packagesMatchLock(folder) {
  const installedFile = join(folder, "node_modules", ".package-lock.json");
  if (!existsSync(installedFile)) return false;
  const installed = JSON.parse(readFileSync(installedFile, "utf8")).packages;
  const wanted = JSON.parse(readFileSync(join(folder, "package-lock.json"), "utf8")).packages;
  return Object.entries(wanted).every(
    ([path, entry]) =>
      path === "" || entry.optional === true || installed[path]?.version === entry.version,
  );
}

/**
 * False for the JavaScript wrappers that deno and esbuild ship before their install scripts run. The wrappers work, but
 * a signal kills only the wrapper and leaves the real program running.
 * @param {string} path
 */
function isProgram(path) {
  if (process.platform === "win32") return true;
  if (!existsSync(path)) return false;
  const start = Buffer.alloc(2);
  const file = openSync(path, "r");
  readSync(file, start);
  closeSync(file);
  return start.toString() !== "#!";
}

/**
 * @param {string} bin
 * @param {string} name
 */
function runs(bin, name) {
  return spawnSync(join(bin, name), ["--version"], { env: environment() }).status === 0;
}

/**
 * @param {string} folder
 * @param {string[]} args
 */
async function npm(folder, args) {
  const npmScript = process.env["npm_execpath"];
  // The Node that runs npm. This script may run on the pinned one, which `npm ci` deletes.
  const node = process.env["npm_node_execpath"] ?? process.execPath;
  const [command, first] = npmScript?.endsWith(".js") ? [node, [npmScript]] : ["npm", []];
  process.stderr.write(
    `installing in ${join(relative(ROOT, folder), "node_modules")}: npm ${args.join(" ")}\n`,
  );
  // Send npm's output to stderr: stdout is reserved for the caller.
  const child = spawn(command, [...first, ...args], { cwd: folder, stdio: ["ignore", 2, 2] });
  const [status, signal] = await once(child, "exit");
  if (status !== 0)
    throw new Error(`Cannot install: npm ${args[0]} ended with ${status ?? signal}`);
}
