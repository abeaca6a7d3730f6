import { realpathSync } from "node:fs";
import { createRequire } from "node:module";

/**
 * Bundles one entry point into a string, and lists the files that it read.
 * @param {string} root
 * @param {string} entry
 * @param {import("esbuild").BuildOptions} options
 */
export function bundleText(root, entry, options) {
  // Loaded late: most runs find nothing to do.
  /** @type {typeof import("esbuild")} */
  const { buildSync } = createRequire(import.meta.url)("esbuild");
  const { outputFiles, metafile } = buildSync({
    ...options,
    absWorkingDir: realpathSync(root),
    entryPoints: [entry],
    bundle: true,
    write: false,
    metafile: true,
    // The image is built without any tsconfig.json, and must get the same code.
    tsconfigRaw: { compilerOptions: { strict: true, verbatimModuleSyntax: true } },
  });
  return {
    text: outputFiles.map((file) => file.text).join(""),
    inputs: Object.keys(metafile.inputs),
  };
}
