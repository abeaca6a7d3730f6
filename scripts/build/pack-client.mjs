// `node scripts/build/pack-client.mjs DIR`: writes gyre-client-VERSION.tgz, the client and the adapters without the server
// (docs/internals/builds.md#the-clients-package). Its modules are those of the package gyre, at the same paths.
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** The exports of gyre that contain a node. */
const SERVER_EXPORTS = [".", "./testing"];

const [destination, ...others] = process.argv.slice(2);
if (!destination || others.length > 0) {
  console.error("Usage: node scripts/build/pack-client.mjs DIR");
  process.exit(2);
}

execFileSync(process.execPath, [join(ROOT, "scripts/build/package.mjs")], { stdio: "inherit" });
const staging = mkdtempSync(join(tmpdir(), "gyre-client-"));
try {
  for (const path of ["LICENSE", "dist/commonjs/package.json", ...modules()])
    cpSync(join(ROOT, path), join(staging, path));
  cpSync(join(ROOT, "scripts/build/client-readme.md"), join(staging, "README.md"));
  writeFileSync(join(staging, "package.json"), `${JSON.stringify(manifest(), null, 2)}\n`);
  execFileSync("npm", ["pack", "--loglevel=error", "--pack-destination", resolve(destination)], {
    cwd: staging,
    stdio: "inherit",
  });
} finally {
  rmSync(staging, { recursive: true, force: true });
}

/** Apart from gyre/testing, the CommonJS build has exactly the files that the client and the adapters import. */
function modules() {
  return readdirSync(join(ROOT, "dist", "commonjs"), { recursive: true, encoding: "utf8" })
    .filter((path) => /\.(?:js|d\.ts)$/.test(path) && !path.startsWith("testing"))
    .flatMap((path) => [`dist/commonjs/${path}`, `dist/src/${path}`]);
}

/** `gyre/client` becomes `gyre-client`, `gyre/client/lock` `gyre-client/lock`, and `gyre/keyv` `gyre-client/keyv`. */
function manifest() {
  const gyre = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  const exports = Object.fromEntries(
    Object.entries(gyre.exports)
      .filter(([path]) => !SERVER_EXPORTS.includes(path))
      .map(([path, target]) => [path.replace(/^\.\/client(?=\/|$)/, "."), target]),
  );
  const subpathTypes = Object.entries(exports)
    .filter(([path, target]) => path !== "." && target.types !== undefined)
    .map(([path, target]) => [path.slice("./".length), [target.types.require]]);
  return {
    name: "gyre-client",
    version: gyre.version,
    private: gyre.private,
    description: "The client and the adapters of the Gyre key-value store, without the server.",
    keywords: gyre.keywords,
    license: gyre.license,
    type: "module",
    sideEffects: false,
    engines: gyre.engines,
    exports,
    // These three are for tools that do not read `exports`.
    main: exports["."].require,
    types: exports["."].types.require,
    typesVersions: { "*": Object.fromEntries(subpathTypes) },
  };
}
