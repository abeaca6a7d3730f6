/**
 * Bundles Gyre for tests that start many processes. Loading the sources one by one takes two thirds of the CPU time of
 * a node's start on Node.
 */
import { createHash } from "node:crypto";
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
/** scripts/test.mjs empties this folder before each run. */
const BUNDLES = join(ROOT, ".cache", "bundles");
/** Bundled CommonJS packages need `require` for the built-in modules. */
const REQUIRE =
  'const require = process.getBuiltinModule("node:module").createRequire(import.meta.url);';

const bundles = new Map<string, string>();

/**
 * Returns the directory of a bundle of the sources in `root`. It has the layout of an installed package, so that
 * `gyre dev` finds its entry points. Processes share a bundle as long as the sources are the same.
 */
export function bundleOf(root: string): string {
  const directory = bundles.get(root) ?? join(BUNDLES, digestOf(root));
  bundles.set(root, directory);
  if (!existsSync(directory)) build(root, directory);
  return directory;
}

function digestOf(root: string): string {
  const hash = createHash("sha256").update(readFileSync(join(ROOT, "package-lock.json")));
  for (const path of globSync(["package.json", "{src,runtimes}/**/*.ts"], { cwd: root }).sort())
    hash.update(`${path}\n`).update(readFileSync(join(root, path)));
  return hash.digest("hex").slice(0, 16);
}

function build(root: string, directory: string): void {
  mkdirSync(BUNDLES, { recursive: true });
  const draft = mkdtempSync(`${directory}-`);
  try {
    writeFileSync(join(draft, "package.json"), '{ "type": "module" }\n');
    symlinkSync(join(ROOT, "node_modules"), join(draft, "node_modules"));
    buildSync({
      entryPoints: ["node", "bun", "deno"].map((runtime) => join(root, `runtimes/${runtime}.ts`)),
      outdir: join(draft, "dist", "runtimes"),
      bundle: true,
      // Commands load their code on demand, as from the sources.
      splitting: true,
      platform: "node",
      format: "esm",
      external: ["better-sqlite3", "bun", "bun:*"],
      banner: { js: REQUIRE },
      logLevel: "error",
    });
    renameSync(draft, directory);
  } catch (error) {
    rmSync(draft, { recursive: true, force: true });
    // Another process may have finished the same bundle first.
    if (!existsSync(directory)) throw error;
  }
}
