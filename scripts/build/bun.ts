/** `npm run build:bun [-- FILE]`: dist/gyre-bun, one executable with Bun and its SQLite inside. */
import { spawnSync } from "node:child_process";
import { mkdirSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { generate } from "./generate.mjs";

const ROOT = resolve(import.meta.dirname, "../..");
const OUTPUT = resolve(process.argv[2] ?? join(ROOT, "dist", "gyre-bun"));

generate();
mkdirSync(dirname(OUTPUT), { recursive: true });
const built = spawnSync(
  join(ROOT, "node_modules", ".bin", "bun"),
  [
    ...["build", "--compile", "--minify-whitespace", "--minify-syntax"],
    // Bun would write this machine's path into a library that uses it.
    ...["--define", '__dirname="/"'],
    ...["runtimes/bun.ts", "--outfile", OUTPUT],
  ],
  { cwd: ROOT, stdio: ["ignore", "inherit", "inherit"] },
);
if (built.status !== 0)
  throw new Error(`Cannot build ${OUTPUT}: bun build exited with ${built.status}`);
console.log(`${OUTPUT}: ${Math.round(statSync(OUTPUT).size / 1e6)} MB`);
