// Tells whether the generated code is up to date. It needs no installed package.
import { hash } from "node:crypto";
import { existsSync, globSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

/**
 * @typedef {object} Module a generated file. Paths are relative to the root of the checkout
 * @property {string} path
 * @property {string} code
 * @property {string[]} inputs the files that it was made from
 */

export const STAMP = ".cache/generated.json";
/** These decide what is generated, and how. The patterns also notice a new file. */
const RECIPE = [
  "package-lock.json",
  "scripts/build/generate.mjs",
  "scripts/build/generated/*.mjs",
  "runtimes/**/*-script.ts",
];

/**
 * True if neither the generated files nor their inputs have changed since they were written. Contents are compared
 * rather than times, which a checkout or a copy does not keep.
 * @param {string} root
 */
export function isCurrent(root) {
  if (!existsSync(join(root, STAMP))) return false;
  const { paths, digest } = JSON.parse(readFileSync(join(root, STAMP), "utf8"));
  return digest === digestOf(root, paths);
}

/**
 * Returns the text of STAMP for modules that have just been written.
 * @param {string} root
 * @param {readonly Module[]} modules
 * @param {number} startedMs when their inputs were first read
 */
export function stampOf(root, modules, startedMs) {
  const inputs = modules.flatMap((module) => module.inputs);
  const paths = [...new Set(inputs), ...modules.map(({ path }) => path)];
  const digest = digestOf(root, paths);
  // An edit during the build may be missing from the modules, so it must cause another build.
  const wasEdited = inputs.some((path) => {
    const { mtimeMs } = statSync(join(root, path));
    return Math.floor(mtimeMs) > startedMs && mtimeMs <= Date.now();
  });
  return JSON.stringify({ paths, digest: wasEdited ? null : digest });
}

/**
 * @param {string} root
 * @param {readonly string[]} paths
 */
function digestOf(root, paths) {
  const lines = [...globSync(RECIPE, { cwd: root }).sort(), ...paths].map((path) => {
    const file = join(root, path);
    return `${path} ${existsSync(file) ? hash("sha256", readFileSync(file)) : "missing"}`;
  });
  return hash("sha256", lines.join("\n"));
}
