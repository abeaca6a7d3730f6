// Bundles the program into one file for a runtime. The package, the image, `npm start` and the Node executable all run
// such a file. See docs/internals/builds.md#one-bundle.
import { mkdirSync, realpathSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { buildSync } from "esbuild";
import { positionsOf } from "./bundle-positions.mjs";

/** The first line of a bundle. It gets its value after the build, which moves no other line. */
const POSITIONS = "const BUNDLE_POSITIONS = undefined;";
/** Bundled CommonJS packages need `require` for the built-in modules. */
const REQUIRE =
  'const require = process.getBuiltinModule("node:module").createRequire(import.meta.url);';

/** better-sqlite3 finds its addon relative to its own files. The tests also bundle 0.1.0, which imports bun:sqlite. */
const EXTERNAL = ["better-sqlite3", "bun:sqlite"];

/**
 * Bundles the sources in `root` into the entry points of a package in `folder`. There, bin/gyre.mjs and `gyre dev`
 * find them.
 * @param {string} root
 * @param {string} folder
 * @param {readonly string[]} runtimes
 */
export function writeEntryPoints(root, folder, runtimes = ["node", "bun", "deno"]) {
  const into = join(folder, "dist", "runtimes");
  mkdirSync(into, { recursive: true });
  for (const { name, code } of bundle(root, runtimes, EXTERNAL))
    writeFileSync(join(into, name), code);
}

/**
 * Bundles the sources in `root` into the module that the Node executable embeds, with better-sqlite3 inside.
 * @param {string} root
 * @param {string} file
 */
export function writeEmbeddedScript(root, file) {
  for (const { code } of bundle(root, ["node"], [])) writeFileSync(file, code);
}

/**
 * Bundles better-sqlite3's JavaScript for the checkpoint thread of the Node executable, which cannot reach the copy in
 * the main script.
 * @param {string} root
 * @param {string} file
 */
export function writeSqliteScript(root, file) {
  buildSync({
    absWorkingDir: realpathSync(root),
    entryPoints: ["better-sqlite3"],
    outfile: file,
    bundle: true,
    format: "cjs",
    platform: "node",
    target: "node26",
    minifyWhitespace: true,
    logLevel: "warning",
  });
}

/**
 * Returns a bundle for each runtime. A module that is imported on demand still runs only on demand.
 * @param {string} root
 * @param {readonly string[]} runtimes
 * @param {string[]} external
 */
function bundle(root, runtimes, external) {
  const { outputFiles } = buildSync({
    absWorkingDir: realpathSync(root),
    entryPoints: runtimes.map((runtime) => `runtimes/${runtime}.ts`),
    // Nothing is written there, but the source maps name the sources relative to it.
    outdir: ".",
    write: false,
    bundle: true,
    external,
    format: "esm",
    banner: { js: `${POSITIONS}\nconst BUNDLE_URL = import.meta.url;\n${REQUIRE}` },
    platform: "node",
    target: "node26",
    // The image and older checkouts have no tsconfig.json, and all must get the same code.
    tsconfigRaw: {},
    // Without comments the file is ASCII, which takes half the memory. Functions keep their names.
    minifyWhitespace: true,
    // A runtime prints the whole line at which a module fails to load.
    lineLimit: 500,
    sourcemap: "external",
    sourcesContent: false,
    logLevel: "warning",
  });
  const texts = new Map(outputFiles.map(({ path, text }) => [basename(path), text]));
  return runtimes.map((runtime) => {
    const name = `${runtime}.js`;
    const positions = JSON.stringify(positionsOf(JSON.parse(texts.get(`${name}.map`) ?? "")));
    const declaration = POSITIONS.replace("undefined", () => positions);
    return { name, code: (texts.get(name) ?? "").replace(POSITIONS, () => declaration) };
  });
}
