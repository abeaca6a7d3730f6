// Compiles the package into dist/ as JavaScript with declarations, because Node does not strip types under
// node_modules. The libraries stay modules, and the command's entry points become bundles. npm runs this as `prepare`:
// before packing, and when installing from a git URL. Must run on Node 18, like ensure.mjs.
import { spawnSync } from "node:child_process";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { bundledPackages, licenceText } from "./bundled-components.mjs";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const COMPILER = join(ROOT, "node_modules", "typescript", "bin", "tsc");

if (existsSync(COMPILER)) {
  for (const folder of ["src", "runtimes", "commonjs"])
    rmSync(join(ROOT, "dist", folder), { recursive: true, force: true });
  compile("tsconfig.package.json");
  // A second copy of the client and the adapters, for loaders such as Jest's whose `require` cannot load an ES module.
  compile("tsconfig.commonjs.json");
  writeFileSync(join(ROOT, "dist", "commonjs", "package.json"), '{ "type": "commonjs" }\n');
  // Imported late, because esbuild is installed only together with the compiler.
  const { writeEntryPoints } = await import("./bundle.mjs");
  writeEntryPoints(ROOT, ROOT);
  const introduction = "node.js, bun.js and deno.js in this folder contain the software below.";
  writeFileSync(
    join(ROOT, "dist", "runtimes", "LICENSES.txt"),
    licenceText(ROOT, introduction, bundledPackages(ROOT)),
  );
} else {
  // A checkout installed with `npm ci --omit=dev` runs from source.
  process.stderr.write("gyre: no compiler is installed, so dist/ is not built\n");
}

/** @param {string} project */
function compile(project) {
  const args = [COMPILER, "--project", join(ROOT, "scripts", project)];
  const { status } = spawnSync(process.execPath, args, { stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}
