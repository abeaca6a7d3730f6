// Installs what the npm scripts need. It runs before anything is installed, on the machine's own Node.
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

/**
 * Each is a package of its own in this folder, so that installing Gyre as a dependency downloads none of their 400 MB,
 * and `npm start` only the one that it is asked for.
 */
export const RUNTIMES = ["node", "bun", "deno"];

/**
 * Installs Gyre's packages and these pinned runtimes if necessary, and checks that their programs run. Returns an
 * environment in which they come first on the PATH, and the pinned Node if it is among them, or else this one.
 * @param {readonly string[]} runtimes
 * @returns {Promise<{ root: string, bin: string, node: string, env: NodeJS.ProcessEnv }>}
 */
export async function ensureInstalled(runtimes = RUNTIMES) {
  // Side by side, because each npm keeps only one core busy. If one fails, the others still finish.
  const installs = [
    installProgram(ROOT, "esbuild"),
    ...runtimes.map((name) => installProgram(folderOf(name), name)),
  ];
  await Promise.allSettled(installs);
  await Promise.all(installs);
  // Only now, because `npm ci` empties the folder of the links.
  runtimes.forEach(link);
  const node = runtimes.includes("node") ? join(BIN, "node") : process.execPath;
  return { root: ROOT, bin: BIN, node, env: environment() };
}

/** @param {string} name */
function folderOf(name) {
  return join(ROOT, "scripts", "packages", name);
}

/** Installs workerd and edge-runtime, which only the step e2e-edge needs. They work without their install scripts. */
export function ensureEdgeRuntimes() {
  return install(folderOf("edge-runtimes"));
}

/** Installs the package `etcd3`, which only the benchmarks `application` and `wide` need. It works without install scripts. */
export function ensureEtcdClient() {
  return install(folderOf("etcd-client"));
}

/** Installs msw and undici, which only test/e2e/node-dispatcher.test.ts needs. */
export function ensureHttpLibraries() {
  return install(folderOf("http-libraries"));
}

/** Installs the clients and hosts of `npm run campaign -- conformance`. They work without their install scripts. */
export function ensureConformance() {
  return install(join(ROOT, "test", "campaigns", "conformance"));
}

/**
 * @param {string} folder
 * @param {string} name the one package there whose install script must run, as `allowScripts` there says
 */
async function installProgram(folder, name) {
  await install(folder);
  const bin = join(folder, "node_modules", ".bin");
  if (isProgram(join(bin, name)) && runs(bin, name)) return;
  await npm(folder, ["rebuild", "--ignore-scripts=false", name]);
  if (!runs(bin, name)) {
    throw new Error(
      `Cannot start ${name} from ${bin}: delete ${join(folder, "node_modules")} and try again with access to an npm registry`,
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
  const target = relative(BIN, join(folderOf(name), "node_modules", ".bin", name));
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
