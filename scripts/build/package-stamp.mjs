// Tells whether dist/ has to be built. To install from a git URL, npm runs `prepare` twice in the same clone: after
// installing its dependencies, and before packing it.
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** npm's record of the installed versions. Other package managers do not write it. */
const INSTALLED = "node_modules/.package-lock.json";
const INPUTS = [
  "src",
  "runtimes",
  "scripts/build",
  "LICENSE",
  "package.json",
  "package-lock.json",
  "tsconfig.json",
  INSTALLED,
];
const OUTPUTS = ["dist/src", "dist/runtimes", "dist/commonjs"];
/** Outside the `files` of package.json, so it is not packed. */
const STAMP = "dist/package.stamp";

/**
 * Removes the outputs and calls `build`, unless neither they nor the inputs have changed since the last build. Contents
 * are compared rather than times, which a checkout or a copy does not keep.
 * @param {string} root
 * @param {() => Promise<void>} build
 */
export async function buildIfChanged(root, build) {
  const stamp = join(root, STAMP);
  // Hashed first, so that an edit during the build causes another one.
  const inputs = hashOf(root, INPUTS);
  const describe = () => `${inputs} ${hashOf(root, OUTPUTS)}\n`;
  const canCompare = existsSync(stamp) && existsSync(join(root, INSTALLED));
  if (canCompare && readFileSync(stamp, "utf8") === describe()) return;
  for (const path of [STAMP, ...OUTPUTS])
    rmSync(join(root, path), { recursive: true, force: true });
  await build();
  writeFileSync(stamp, describe());
}

/**
 * @param {string} root
 * @param {readonly string[]} paths files and folders, which need not exist
 */
function hashOf(root, paths) {
  const hash = createHash("sha256");
  for (const path of paths.flatMap((each) => filesAt(root, each))) {
    const bytes = readFileSync(join(root, path));
    hash.update(`${path}\n${bytes.length}\n`).update(bytes);
  }
  return hash.digest("hex");
}

/**
 * @param {string} root
 * @param {string} path
 * @returns {string[]}
 */
function filesAt(root, path) {
  const found = statSync(join(root, path), { throwIfNoEntry: false });
  if (found === undefined) return [];
  if (!found.isDirectory()) return [path];
  return readdirSync(join(root, path))
    .sort()
    .flatMap((name) => filesAt(root, `${path}/${name}`));
}
