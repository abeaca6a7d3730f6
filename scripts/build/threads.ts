/**
 * `npm run build:threads`: bundles each `NAME-script.ts` in runtimes/ into a string in `NAME-script.generated.ts`,
 * which is committed. With `--check` it only fails if one is stale. See docs/decisions/0007-single-executables.md.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { buildSync } from "esbuild";

const ROOT = resolve(import.meta.dirname, "../..");

function bundle(entry: string): string {
  const { outputFiles } = buildSync({
    absWorkingDir: ROOT,
    entryPoints: [entry],
    bundle: true,
    write: false,
    // What every runtime's `new Worker(text, { eval: true })` can run.
    format: "cjs",
    platform: "node",
    target: "node26",
    // This drops the comments, and keeps the names of functions for stack traces.
    minifyWhitespace: true,
    // A runtime prints the whole line at which a script fails.
    lineLimit: 500,
  });
  return outputFiles.map((file) => file.text).join("");
}

function moduleOf(entry: string): string {
  const constant = basename(entry, ".ts").replaceAll("-", "_").toUpperCase();
  return [
    `// Generated from ${basename(entry)} by \`npm run build:threads\`. Do not edit.`,
    `export const ${constant}: string = ${JSON.stringify(bundle(entry))};\n`,
  ].join("\n");
}

const { values } = parseArgs({ options: { check: { type: "boolean" } } });
for (const path of readdirSync(join(ROOT, "runtimes"), { recursive: true, encoding: "utf8" })) {
  if (!path.endsWith("-script.ts")) continue;
  const entry = join("runtimes", path);
  const output = entry.replace(/\.ts$/, ".generated.ts");
  const file = join(ROOT, output);
  const source = moduleOf(entry);
  if (!values.check) writeFileSync(file, source);
  else if (!existsSync(file) || readFileSync(file, "utf8") !== source) {
    console.error(`${output} is stale: run \`npm run build:threads\``);
    process.exitCode = 1;
  }
}
