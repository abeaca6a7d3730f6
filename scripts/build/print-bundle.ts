/** `node scripts/build/print-bundle.ts [CHECKOUT]`: prints the path of the Node bundle of this checkout, or of another one. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { bundleOf } from "./cached-bundle.ts";

const [given = join(import.meta.dirname, "../.."), ...rest] = process.argv.slice(2);
// npm runs its scripts in the package's folder.
const root = resolve(process.env["INIT_CWD"] ?? ".", given);

if (rest.length > 0 || !existsSync(join(root, "runtimes", "node.ts"))) {
  console.error(`Cannot bundle ${[root, ...rest].join(" ")}: want one checkout of Gyre`);
  process.exit(2);
}
try {
  console.log(bundleOf("node", root));
} catch (error) {
  // esbuild has already shown the faulty code.
  console.error(`Cannot bundle ${root}: ${String(error).split("\n")[0]}`);
  process.exit(1);
}
