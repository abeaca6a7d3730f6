// Compiles the package into dist/ as JavaScript with declarations, because Node does not strip types under
// node_modules. The libraries stay modules, and the command's entry points become bundles. npm runs this as `prepare`:
// before packing, and when installing from a git URL.
import { spawnSync } from "node:child_process";
import { existsSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { bundledPackages, licenceText } from "./bundled-components.mjs";
import { generate } from "./generate.mjs";
import { buildIfChanged } from "./package-stamp.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const COMPILER = join(ROOT, "node_modules", "typescript", "bin", "tsc");

if (existsSync(COMPILER)) {
  generate();
  // bin/gyre.mjs runs the sources of a clone, and never its dist/.
  if (!isNpxInThisClone(process.env)) await buildIfChanged(ROOT, build);
} else {
  process.stderr.write(
    "gyre: nothing is built, because the development dependencies are not installed: run `npm ci`\n",
  );
}

/**
 * The first `npx gyre` links the clone into npm's cache, which runs `prepare`. The command alone does not identify
 * that case: `npx GIT_URL` packs a temporary clone, and another package manager that npx started inherits its variables.
 * @param {NodeJS.ProcessEnv} env
 */
function isNpxInThisClone(env) {
  const project = env["npm_config_local_prefix"];
  if (env["npm_command"] !== "exec" || !env["npm_config_user_agent"]?.startsWith("npm/"))
    return false;
  return project !== undefined && realpathSync(project) === realpathSync(ROOT);
}

async function build() {
  process.stderr.write("gyre: building the package in dist/\n");
  // Only what the exports of package.json import: the command is in the bundles. `npm run types` checks these sources,
  // and checking takes most of the compiler's time.
  compile("tsconfig.package.json", "--noCheck");
  // A second copy of the client and the adapters, for loaders such as Jest's whose `require` cannot load an ES module.
  // This one is checked, because nothing else notices what CommonJS cannot express.
  compile("tsconfig.commonjs.json");
  writeFileSync(join(ROOT, "dist", "commonjs", "package.json"), '{ "type": "commonjs" }\n');
  // Imported late, because esbuild is installed only together with the compiler.
  const { writeEntryPoints } = await import("./bundle.mjs");
  writeEntryPoints(ROOT, ROOT);
  const { writeCommonJsTesting } = await import("./bundle-testing.mjs");
  await writeCommonJsTesting(ROOT);
  const introduction =
    "node.js, bun.js and deno.js in this folder contain the software below, and ../commonjs/testing.js some of it.";
  writeFileSync(
    join(ROOT, "dist", "runtimes", "LICENSES.txt"),
    licenceText(ROOT, introduction, bundledPackages(ROOT)),
  );
}

/**
 * @param {string} project
 * @param {string[]} flags
 */
function compile(project, ...flags) {
  // By default there are four checkers, which repeat much of each other's work.
  const options = ["--checkers", "1", ...flags];
  const args = [COMPILER, "--project", join(ROOT, "scripts/build", project), ...options];
  const { status } = spawnSync(process.execPath, args, { stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}
