// Builds the CommonJS copy of gyre/testing, for loaders such as Jest's whose `require` cannot load an ES module. The
// compiler cannot do it, because the node's sources use `import.meta` and `import()`.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";

/** Hono is only an ES module, and its server requires it. The other dependencies can be required. */
const INSIDE = ["hono", "@hono/node-server"];

/**
 * The client stays outside the bundle, so that a store's clients share their state with those of `require("gyre/client")`.
 * @type {import("esbuild").Plugin}
 */
const SHARED_CLIENT = {
  name: "shared-client",
  setup: (bundler) =>
    bundler.onResolve({ filter: /\/src\/client\// }, ({ path }) => ({
      path: path.replace(/^.*\/src\//, "./").replace(/\.ts$/, ".js"),
      external: true,
    })),
};

/**
 * REQUIRES: the compiler has written dist/runtimes and dist/commonjs.
 * @param {string} root
 */
export async function writeCommonJsTesting(root) {
  const into = join(root, "dist", "commonjs");
  const { dependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  await build({
    absWorkingDir: root,
    entryPoints: ["runtimes/testing.ts"],
    outfile: join(into, "testing.js"),
    bundle: true,
    format: "cjs",
    platform: "node",
    target: "node26",
    external: Object.keys(dependencies).filter((name) => !INSIDE.includes(name)),
    // Jest refuses `import()` unless Node runs with an experimental flag.
    supported: { "dynamic-import": false },
    define: { "import.meta.url": "BUNDLE_URL" },
    banner: {
      js: '"use strict";\nconst BUNDLE_URL = require("node:url").pathToFileURL(__filename).href;',
    },
    plugins: [SHARED_CLIENT],
  });
  mkdirSync(join(into, "testing"), { recursive: true });
  for (const file of ["testing.d.ts", "testing/types.d.ts"]) {
    const types = readFileSync(join(root, "dist", "runtimes", file), "utf8");
    // An import for its side effects names a file that is inside the bundle here.
    const standalone = types.replaceAll(/^import ".*\n/gm, "");
    writeFileSync(join(into, file), standalone.replaceAll("../../src/client/", "../client/"));
  }
}
