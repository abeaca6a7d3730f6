/**
 * `npm run build:dashboard`: bundles src/dashboard/app/ into src/dashboard/bundle.ts, which is committed. With
 * `--check` it only fails if that file is stale. See docs/decisions/0065-dashboard-bundle.md.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { build } from "esbuild";

const ROOT = resolve(import.meta.dirname, "../..");
const OUTPUT = join(ROOT, "src/dashboard/bundle.ts");

async function bundle(entry: string): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [join(ROOT, "src/dashboard/app", entry)],
    bundle: true,
    minify: true,
    write: false,
    target: "es2023",
  });
  const text = outputFiles.map((file) => file.text).join("");
  const markup = /<!--|<\/?(?:script|style)/i.exec(text);
  if (markup !== null) throw new Error(`Cannot inline ${entry} in HTML: it contains ${markup[0]}`);
  return text;
}

const { values } = parseArgs({ options: { check: { type: "boolean" } } });
const licence = readFileSync(join(ROOT, "node_modules/preact/LICENSE"), "utf8");
const script = `${await bundle("main.tsx")}/* Includes Preact. ${licence}*/`;
const source = [
  "// Generated from app/ by `npm run build:dashboard`. Do not edit; after a merge conflict, generate it again.",
  `export const SCRIPT: string = ${JSON.stringify(script)};`,
  `export const STYLE: string = ${JSON.stringify(await bundle("styles/main.css"))};\n`,
].join("\n");

if (!values.check) writeFileSync(OUTPUT, source);
else if (readFileSync(OUTPUT, "utf8") !== source) {
  console.error("src/dashboard/bundle.ts is stale: run `npm run build:dashboard`");
  process.exitCode = 1;
}
